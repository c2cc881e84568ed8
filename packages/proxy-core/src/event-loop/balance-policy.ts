/** When clients move to other event loops: see `ProxyServerOptions.balanceClients`. */
export type BalanceKind = 'when-needed' | 'at-once';

/** How busy an event loop and the machine were in the last period. */
export interface LoopLoad {
  /** The share of the time in which the loop was busy, from 0 to 1. */
  readonly utilization: number;
  /** How many cores of the machine were idle, as a sum of shares. */
  readonly idleCores: number;
}

/** A client that waits for so many replies at once counts as one that pipelines. */
export const PIPELINED_REPLIES = 8;

const BUSY_UTILIZATION = 0.9;
const MOVES_MAX = 256;

/**
 * Whether another event loop would help: this one has no time left, and a core is idle. Without an idle core a second
 * loop makes everything slower, because requests and replies gather in smaller batches.
 */
export function needsAnotherLoop({ utilization, idleCores }: LoopLoad): boolean {
  return utilization >= BUSY_UTILIZATION && idleCores >= 1;
}

/**
 * How many clients move to the event loop with the fewest. They move in steps, so that the effect on the load can be
 * seen.
 */
export function clientsToMove(own: number, fewest: number): number {
  return Math.max(0, Math.min(MOVES_MAX, Math.floor((own - fewest) / 4)));
}
