import { byteAt } from './byte-at.ts';
import { LENGTH_CEILING } from './limits.ts';
import { CR, LF } from './reply-grammar.ts';
import { INCOMPLETE, MALFORMED } from './scan-result.ts';

/** The largest length to which another digit can be appended without exceeding `LENGTH_CEILING`. */
export const LENGTH_GROWS_MAX: number = (LENGTH_CEILING - 9) / 10;

/**
 * Parses the digits and CRLF of a header line; `from` is the offset after the type byte. Leading zeros are
 * rejected, as in Redis' `string2ll`.
 * @returns The length, INCOMPLETE or MALFORMED.
 */
export function readLength(buf: Uint8Array, from: number, end: number): number {
  let length = 0;
  let q = from;
  while (q < end && buf[q] !== CR) {
    const digit = byteAt(buf, q) - 48;
    if (digit < 0 || digit > 9 || length > LENGTH_GROWS_MAX) return MALFORMED;
    if (length === 0 && q > from) return MALFORMED;
    length = length * 10 + digit;
    q++;
  }
  if (q >= end) return INCOMPLETE;
  if (q === from) return MALFORMED;
  if (q + 1 >= end) return INCOMPLETE;
  return buf[q + 1] === LF ? length : MALFORMED;
}

/** Returns the number of bytes that `readLength` consumed for this length: its digits and CRLF. */
export function lengthLineBytes(length: number): number {
  let bytes = 3;
  for (let rest = length; rest > 9; rest = Math.floor(rest / 10)) bytes++;
  return bytes;
}
