import { type ClientLoad, isCrowded, isPipelined } from './client-load.ts';

/**
 * How many connections to each Redis server the clients of an event loop share. Redis reads 16 KiB of a connection
 * per turn, so large requests need more connections than small ones, above all in pipelines. Each connection costs
 * system calls on both sides. Many clients that wait for single replies are served best by one connection.
 */
export interface LaneOptions {
  /** The number for small requests. */
  readonly usual: number;
  /** The number for large requests, if clients send several at a time. It is also the most for single requests. */
  readonly large: number;
}

/** Requests are large if they have so many bytes on average. They count as small again a quarter below that. */
export const LARGE_REQUEST_BYTES = 512;
const SMALL_REQUEST_BYTES = 384;
/** After fewer requests than these, a period says nothing about the next one. */
const REQUESTS_MIN = 100;

/** Chooses the number of connections for the next period from the load of the last one. */
export function nextLaneCount(
  count: number,
  load: ClientLoad,
  { usual, large }: LaneOptions,
): number {
  // An idle moment says nothing about what comes after it.
  if (load.requests < REQUESTS_MIN) return count;
  const meanBytes = load.bytes / load.requests;
  if (meanBytes >= LARGE_REQUEST_BYTES) {
    return Math.max(usual, isPipelined(load) ? large : Math.min(large, 2 * usual));
  }
  if (meanBytes >= SMALL_REQUEST_BYTES) return count;
  return isCrowded(load) ? 1 : usual;
}
