import { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';
import { BULK_MARKER, LINE_END } from './resp-bytes.ts';

const CARRIAGE_RETURN = 0x0d;
const ZERO = 0x30;

/** Tests the key `bytes[start, end)`. */
export type KeyFilter = (bytes: Buffer, start: number, end: number) => boolean;

/**
 * Filters an array reply of key names. It allocates nothing per key, because KEYS can return millions.
 * @param prefixLength The number of bytes to remove from the start of each key that is kept.
 */
export function filterKeyList(reply: Buffer, isKept: KeyFilter, prefixLength = 0): Buffer {
  // The result is never longer, so a copy is compacted in place.
  const list = Buffer.from(reply);
  const first = list.indexOf(LINE_END) + 1;
  let length = first;
  let count = 0;
  for (let at = first, end = 0; at < list.length; at = end) {
    end = scanReply(list, at, list.length);
    if (end < 0) break;
    const start = findLineEnd(list, at);
    if (!isKept(list, start, end - 2)) continue;
    count++;
    length = moveBulk(list, length, start + prefixLength, end);
  }
  // The new header may be shorter than the old one, so it is written to end where the elements begin.
  const head = `*${count}\r\n`;
  list.write(head, first - head.length, 'latin1');
  const kept = list.subarray(first - head.length, length);
  // Output limits count the length of a reply, so a short one must not retain much more.
  return kept.length < list.length / 2 ? Buffer.from(kept) : kept;
}

/** Returns the offset after the line at `at`. For a short line, this is much faster than `indexOf`. */
export function findLineEnd(bytes: Buffer, at: number): number {
  while (at < bytes.length && bytes[at] !== LINE_END) at++;
  return at + 1;
}

/** Writes a bulk string at `at`, and returns its end. Its payload and CRLF are further on, at `bytes[start, end)`. */
export function moveBulk(bytes: Buffer, at: number, start: number, end: number): number {
  const length = end - 2 - start;
  // Find the position of the length's last digit, then write the digits backwards.
  let last = at + 1;
  for (let limit = 10; length >= limit; limit *= 10) last++;
  bytes[at] = BULK_MARKER;
  for (let i = last, rest = length; i > at; i--, rest = Math.trunc(rest / 10))
    bytes[i] = ZERO + (rest % 10);
  bytes[last + 1] = CARRIAGE_RETURN;
  bytes[last + 2] = LINE_END;
  const to = last + 3;
  if (to !== start) bytes.copyWithin(to, start, end);
  return to + end - start;
}
