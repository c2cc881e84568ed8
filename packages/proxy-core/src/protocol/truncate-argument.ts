import { Buffer } from 'node:buffer';

/**
 * Copies an argument for a log entry, shortened as in the slow log of Redis. The copy has its own memory,
 * because a view of a larger buffer would be retained, and cloned between threads, in full.
 */
export function truncateArgument(bytes: Uint8Array, lengthMax: number): Uint8Array {
  const over = bytes.length - lengthMax;
  if (over <= 0) return new Uint8Array(bytes);
  const note = Buffer.from(`... (${over} more bytes)`);
  return new Uint8Array(Buffer.concat([bytes.subarray(0, lengthMax), note]));
}
