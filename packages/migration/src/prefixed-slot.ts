import type { Buffer } from 'node:buffer';
import { keySlot, latin1KeySlot } from '@undermoon/slots';

/** Returns the slot that the key at `bytes[start, end)` has once `prefix` is prepended. */
export function getPrefixedSlot(prefix: string, bytes: Buffer, start: number, end: number): number {
  if (prefix === '') return keySlot(bytes, start, end);
  return latin1KeySlot(prefix + bytes.toString('latin1', start, end));
}
