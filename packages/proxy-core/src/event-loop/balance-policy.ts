/** The policy for moving clients to other event loops. See `ProxyServerOptions.balanceClients`. */
export type BalanceKind = 'when-needed' | 'at-once';

/** The load of an event loop and of the machine during the last period. */
export interface LoopLoad {
  /** Fraction of the time that the loop was busy, from 0 to 1. */
  readonly utilization: number;
  /** Idle CPU capacity of the machine, in cores. */
  readonly idleCores: number;
}

/** A client with at least this many pending replies is considered to be pipelining. */
export const PIPELINED_REPLIES = 8;

const BUSY_UTILIZATION = 0.9;
const MAX_CLIENTS_PER_STEP = 256;

/**
 * Checks whether this loop is saturated while a core is idle. Without an idle core, a second loop reduces
 * throughput, because batches get smaller.
 */
export function needsAnotherLoop({ utilization, idleCores }: LoopLoad): boolean {
  return utilization >= BUSY_UTILIZATION && idleCores >= 1;
}

/**
 * Returns how many clients to move to the least loaded event loop. They move in steps, so that the effect can be
 * measured in between.
 */
export function clientsToMove(own: number, fewest: number): number {
  return Math.max(0, Math.min(MAX_CLIENTS_PER_STEP, Math.floor((own - fewest) / 4)));
}
