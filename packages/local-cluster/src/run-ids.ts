// The run IDs of the processes that have used a Redis server's data directory.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

const RUN_IDS_FILE = 'run-ids';
/** The broker may not have heard of the latest processes, if their starts were interrupted. */
const RUN_IDS_MAX = 10;

/** Notes the run ID of a Redis server in its data directory, for `formatCleanRunArgs`. */
export function recordRunId(directory: string, runId: string): void {
  const ids = [...new Set([runId, ...readRunIds(directory)])].slice(0, RUN_IDS_MAX);
  writeFileSync(path.join(directory, RUN_IDS_FILE), ids.join('\n'), { flush: true });
}

/**
 * Returns the arguments that tell a proxy that its server has all data of the earlier processes, as `REDIS_WRAPPER`
 * does. With `appendfsync always`, that holds however they ended.
 */
export function formatCleanRunArgs(directory: string): string[] {
  if (!readdirSync(directory).some((name) => name.startsWith('appendonly'))) return [];
  return readRunIds(directory).flatMap((id) => ['--user', `undermoon-clean-${id}`, 'off']);
}

/** Checks whether a server has run in a directory with `keepData`. */
export function hasRunIds(directory: string): boolean {
  return existsSync(path.join(directory, RUN_IDS_FILE));
}

function readRunIds(directory: string): string[] {
  const file = path.join(directory, RUN_IDS_FILE);
  return existsSync(file) ? (readFileSync(file, 'utf8').match(/\w{40}/g) ?? []) : [];
}
