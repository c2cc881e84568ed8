import { setTimeout as delay } from 'node:timers/promises';

import { BrokerClientError } from '@undermoon/broker-api/client';

import type { Deadline } from './deadline.ts';
import { LocalClusterError } from './errors.ts';

/** Options of `waitUntilReady`. */
export interface PollOptions {
  /** Returns the remaining problems. An empty list ends the wait. */
  readonly check: () => Promise<readonly string[]>;
  readonly deadline: Deadline;
  readonly intervalMs?: number;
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
    if (deadline.isExpired()) throw notReady(problems, deadline);
    await delay(intervalMs ?? INTERVAL_MS);
  }
}

/** Returns a timeout as a problem to wait out: the broker shares its CPU and disk with all the servers that are starting. */
export async function tryBroker(
  problem: string,
  request: () => Promise<unknown>,
): Promise<string[]> {
  try {
    await request();
    return [];
  } catch (error) {
    if (!(error instanceof BrokerClientError && error.code === 'BROKER_TIMEOUT')) throw error;
    return [`${problem}: ${error.message}`];
  }
}

function notReady(problems: readonly string[], deadline: Deadline): LocalClusterError {
  const shown = problems.slice(0, PROBLEMS_SHOWN_MAX).map((text) => `  ${text}`);
  if (problems.length > shown.length) shown.push(`  and ${problems.length - shown.length} more`);
  return new LocalClusterError(
    'NOT_READY',
    `not ready ${deadline.describe()}:\n${shown.join('\n')}`,
  );
}
