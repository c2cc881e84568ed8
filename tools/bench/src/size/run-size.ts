import { rmSync } from 'node:fs';
import { totalmem } from 'node:os';
import { findValkey, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import type { BenchCommand } from '../command-line.ts';
import { note } from '../failover/run-failover.ts';
import { buildCluster } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import { selectNamed } from '../stalls/plan.ts';
import { runLargeData } from './large-data.ts';
import { runManyShards } from './many-shards.ts';
import { runShortSessions } from './short-sessions.ts';
import { DIRECTORY } from './trial.ts';

const TRIALS = ['data', 'shards', 'sessions'] as const;
/** Six servers, their buffers and their forks. */
const MEMORY_FACTOR = 9;

/** Runs `bench size` and returns its exit code: 1 when a goal is missed. */
export async function runSize(command: Extract<BenchCommand, { kind: 'size' }>): Promise<number> {
  const { only, megabytes, rounds, minutes } = command;
  const names: readonly string[] = [...TRIALS, 'undermoon'];
  if (only.some((name) => !names.includes(name)))
    throw new Error(`--only must be one of ${names.join(', ')}`);
  const valkey = findValkey();
  if (valkey === null) {
    note('skipped: Valkey not found; set UNDERMOON_VALKEY');
    return SKIPPED_EXIT_CODE;
  }
  if (command.isBuilt) buildCluster();
  const trials = {
    data: () => runLargeData(megabytes),
    shards: () => runManyShards(valkey, rounds, !only.includes('undermoon')),
    sessions: () => runShortSessions(minutes),
  };
  note(`logs, which are kept after a failure: ${DIRECTORY}`);
  let exitCode = 0;
  for (const name of selectNamed(TRIALS, only)) {
    if (name === 'data' && totalmem() < MEMORY_FACTOR * megabytes * 1e6) {
      note(`skipped data: it needs ${MEMORY_FACTOR * megabytes} MB of memory; lower --megabytes`);
      exitCode ||= SKIPPED_EXIT_CODE;
      continue;
    }
    const { section, missedGoals } = await trials[name]();
    process.stdout.write(
      renderMarkdown([section]) + missedGoals.map((text) => `missed: ${text}\n`).join(''),
    );
    if (missedGoals.length > 0) exitCode = 1;
  }
  if (exitCode !== 1) rmSync(DIRECTORY, { recursive: true, force: true });
  return exitCode;
}
