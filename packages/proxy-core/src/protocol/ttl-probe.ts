// The PTTL that accompanies a read, to show whether its key is about to expire.
import { Buffer } from 'node:buffer';

const CR = 0x0d;
const INTEGER_MARKER = 0x3a;
const MINUS = 0x2d;

/** The command up to its key. */
export const PTTL: Buffer = Buffer.from('*2\r\n$4\r\nPTTL\r\n');

/** Returns the value of the complete reply at `start`. An error counts as 0, as if the key were expiring. */
export function readTtlMs(bytes: Buffer, start: number): number {
  if (bytes[start] !== INTEGER_MARKER) return 0;
  const isNegative = bytes[start + 1] === MINUS;
  let value = 0;
  for (let at = start + (isNegative ? 2 : 1); bytes[at] !== CR; at++)
    value = 10 * value + (bytes[at] ?? 0) - 0x30;
  return isNegative ? -value : value;
}
