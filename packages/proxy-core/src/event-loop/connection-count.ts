import { type ClientLoad, isCrowded, isPipelined } from './client-load.ts';

/**
 * The number of shared connections from one event loop to each Redis server. Redis reads 16 KiB per connection and
 * iteration, so large requests need more connections, especially when pipelined. Each connection costs system calls
 * on both sides, so many clients without pipelining are best served by one.
 */
export interface ConnectionCountOptions {
  /** Number of connections for small requests. */
  readonly usual: number;
  /** Number of connections for large pipelined requests, and the upper bound for large unpipelined ones. */
  readonly large: number;
}

/** Mean size from which requests count as large. For hysteresis, they count as small again only 25% below it. */
export const LARGE_REQUEST_BYTES = 512;
const SMALL_REQUEST_BYTES = 384;
/** A period with fewer requests is too small a sample. */
const REQUESTS_MIN = 100;

/** Chooses the number of connections for the next period, based on the load of the last one. */
export function chooseConnectionCount(
  count: number,
  load: ClientLoad,
  { usual, large }: ConnectionCountOptions,
): number {
  // An idle period does not predict the next one.
  if (load.requests < REQUESTS_MIN) return count;
  const meanBytes = load.bytes / load.requests;
  if (meanBytes >= LARGE_REQUEST_BYTES) {
    return Math.max(usual, isPipelined(load) ? large : Math.min(large, 2 * usual));
  }
  if (meanBytes >= SMALL_REQUEST_BYTES) return count;
  return isCrowded(load) ? 1 : usual;
}
