// A small Buffer is a view of Node's shared pool, and a substring is a view of its parent. Each keeps all of that
// memory alive, so whatever a cache, log or queue holds for an unlimited time gets memory of its own here.
import { Buffer } from 'node:buffer';

/** What a buffer with its own memory takes beyond its length, on the heap and in the allocator. */
export const BUFFER_OVERHEAD_BYTES = 256;
const VIEW_OVERHEAD_BYTES = 104;

/** The number of former peers or servers to remember, far more than commands can still be waiting on. */
export const FORMER_ADDRESSES_MAX = 1024;

/** Copies bytes into memory of their own. */
export function copyToRetain(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Shortens a Latin-1 string for a log entry. The result does not keep the rest alive. */
export function truncateToRetain(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const note = `... (${text.length - lengthMax} more bytes)`;
  return Buffer.from(text.slice(0, lengthMax) + note, 'latin1').toString('latin1');
}

/** Joins buffers into one if they keep more than twice their length alive. Otherwise they can stay shared. */
export function packToRetain(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  let retainedBytes = parts.length * VIEW_OVERHEAD_BYTES;
  for (const memory of new Set(parts.map(({ buffer }) => buffer)))
    retainedBytes += memory.byteLength;
  return retainedBytes > 2 * length ? [copyToRetain(Buffer.concat(parts, length))] : parts;
}
