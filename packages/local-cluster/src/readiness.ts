import { setTimeout as delay } from 'node:timers/promises';

import { LocalClusterError } from './errors.ts';

/** Options of `waitUntilReady`. */
export interface PollOptions {
  /** Returns the remaining problems. An empty list ends the wait. */
  readonly check: () => Promise<readonly string[]>;
  readonly deadline: Deadline;
  readonly intervalMs?: number;
}

/** When to stop waiting. */
export interface Deadline {
  /** A `Date.now()` timestamp. */
  readonly at: number;
  /** The length of the wait, for the error message. */
  readonly limitMs: number;
  readonly signal: AbortSignal;
}

const INTERVAL_MS = 40;
const PROBLEMS_SHOWN_MAX = 10;

/**
 * Polls until `check` finds no problem.
 * @throws LocalClusterError NOT_READY with the problems at the deadline, or INTERRUPTED
 */
export async function waitUntilReady({ check, deadline, intervalMs }: PollOptions): Promise<void> {
  for (;;) {
    if (deadline.signal.aborted) throw new LocalClusterError('INTERRUPTED', 'interrupted');
    const problems = await check();
    if (problems.length === 0) return;
    if (Date.now() >= deadline.at) throw notReady(problems, deadline.limitMs);
    await delay(intervalMs ?? INTERVAL_MS);
  }
}

function notReady(problems: readonly string[], limitMs: number): LocalClusterError {
  const shown = problems.slice(0, PROBLEMS_SHOWN_MAX).map((text) => `  ${text}`);
  if (problems.length > shown.length) shown.push(`  and ${problems.length - shown.length} more`);
  return new LocalClusterError(
    'NOT_READY',
    `not ready after ${Math.round(limitMs / 1000)} s:\n${shown.join('\n')}`,
  );
}
