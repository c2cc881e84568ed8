import { byteAt } from './byte-at.ts';

/** Up to this size, a loop is faster than the view that a native copy needs. */
const LOOP_BYTES_MAX = 64;

/** Returns a copy of `bytes[start, end)`. */
export function copyBytes(bytes: Buffer, start: number, end: number): Buffer {
  const length = end - start;
  const copy = Buffer.allocUnsafe(length);
  if (length > LOOP_BYTES_MAX) bytes.copy(copy, 0, start, end);
  else for (let i = 0; i < length; i++) copy[i] = byteAt(bytes, start + i);
  return copy;
}
