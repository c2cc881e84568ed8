import { getErrorMessage } from '@undermoon/runtime';
import { checkOut } from '../base-checkout.ts';
import { compareRows, type Comparison } from '../comparison.ts';
import { findBenchmark, findInPath, findSequenceBenchmark } from '../find-program.ts';
import { assignCores } from '../machine.ts';
import { MIX_KEY_COUNT } from '../mix/mix-rows.ts';
import { printFailure } from '../progress.ts';
import { REPOSITORY } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import { measureRounds } from '../rounds.ts';
import { buildCompared, comparedWorkloads, comparisonSection } from '../run-compare.ts';
import type { Workload } from '../workloads.ts';
import { findBase } from './guard-base.ts';
import {
  EXIT_CODES,
  FIRST_STAGE,
  GUARDED,
  judgeStages,
  SECOND_STAGE,
  findSuspects,
  type GuardResult,
  type Stage,
} from './guard-stages.ts';

/** Runs `bench guard` and returns its exit code: 0 for no regression, 1 for a regression, 77 if it could not judge. */
export async function runGuard(only: readonly string[]): Promise<number> {
  const { outcome, reason } = await compareWithBaseline(only.length > 0 ? only : GUARDED);
  process.stdout.write(`speed guard ${outcome.toUpperCase()}: ${reason}\n`);
  return EXIT_CODES[outcome];
}

async function compareWithBaseline(names: readonly string[]): Promise<GuardResult> {
  const base = findBase(REPOSITORY, process.env['UNDERMOON_BENCH_BASE']);
  if (base.kind === 'unavailable') return { outcome: 'skipped', reason: base.reason };
  const name = `baseline ${base.ref.slice(0, 10)}`;
  if (!base.hasChanges) return { outcome: 'passed', reason: `the proxy is identical to ${name}` };
  const skipReason = findSkipReason();
  if (skipReason !== null) return { outcome: 'skipped', reason: skipReason };
  const builds = build(base.ref, comparedWorkloads(names));
  if (builds === null) return { outcome: 'skipped', reason: `${name} could not be built` };
  try {
    const first = await runStage(FIRST_STAGE, names, builds);
    print(name, first);
    const again = findSuspects(first);
    const second = again.length === 0 ? [] : await runStage(SECOND_STAGE, again, builds);
    if (again.length > 0) print(`${name}, second stage`, second);
    return judgeStages(first, second);
  } finally {
    builds.remove();
  }
}

interface Builds {
  readonly head: string;
  readonly base: string;
  remove(): void;
}

/** Returns the reason this machine cannot run the guard, or `null` if it can. */
function findSkipReason(): string | null {
  if (process.platform !== 'linux') return 'it needs Linux';
  if (findInPath('taskset') === null) return 'taskset is not in PATH (Debian: util-linux)';
  try {
    findBenchmark();
    findSequenceBenchmark();
    assignCores('pinned');
    return null;
  } catch (error) {
    return getErrorMessage(error);
  }
}

/**
 * Builds head and base. Returns `null` if base fails to build, for example because its dependencies cannot be
 * fetched.
 */
function build(ref: string, selected: readonly Workload[]): Builds | null {
  const head = buildCompared(REPOSITORY, selected);
  try {
    const checkout = checkOut(ref);
    try {
      const base = buildCompared(checkout.folder, selected);
      return { head, base, remove: () => checkout.remove() };
    } catch (error) {
      checkout.remove();
      throw error;
    }
  } catch (error) {
    process.stderr.write(`${getErrorMessage(error)}\n`);
    return null;
  }
}

async function runStage(
  { rounds, extraRounds, pace, errorProbability }: Stage,
  names: readonly string[],
  { head, base }: Builds,
): Promise<readonly Comparison[]> {
  const rows = await measureRounds({
    workloads: comparedWorkloads(names).map(limitKeyCount),
    rounds,
    extraRounds,
    pace,
    programs: { undermoon: head, base },
    keyCount: MIX_KEY_COUNT,
    onProgress: () => undefined,
    onFailure: printFailure,
  });
  return compareRows(rows, errorProbability);
}

/** Every round preloads four new servers, which would take seconds with the usual number of keys. */
function limitKeyCount(workload: Workload): Workload {
  if (workload.load.kind !== 'flood') return workload;
  const parts = workload.load.parts.map((part) => ({ ...part, keyCount: MIX_KEY_COUNT }));
  return { ...workload, load: { kind: 'flood', parts } };
}

function print(base: string, comparisons: readonly Comparison[]): void {
  process.stdout.write(renderMarkdown([comparisonSection(base, comparisons)]));
}
