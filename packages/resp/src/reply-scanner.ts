import { checkSpan } from './arguments.ts';
import { LENGTH_GROWS_MAX } from './length-line.ts';
import { LENGTH_CEILING } from './limits.ts';
import {
  COLON,
  CR,
  hasNullForm,
  KINDS,
  LF,
  MAP,
  NUMBER_ENDS,
  NUMBER_LINE,
  NUMBER_STARTS,
  NUMBER_STEPS,
  numberBytesMax,
  SEQUENCE,
  TEXT_LINE,
  UNKNOWN,
  VERBATIM,
  VERBATIM_PREFIX,
} from './reply-grammar.ts';
import { INCOMPLETE, MALFORMED } from './scan-result.ts';

/** The shortest element is `_\r\n`. */
const ELEMENT_BYTES_MIN = 3;

/**
 * Finds the end of the RESP2 or RESP3 reply that starts at `pos`, including any leading attributes. It allocates
 * nothing, keeps no state and never reads at or after `end`. Nesting is tracked by counting the remaining elements,
 * so there is no depth limit.
 * @returns The end offset, INCOMPLETE or MALFORMED. More input never makes a MALFORMED reply valid.
 * @throws TypeError INVALID_ARGUMENT if `buf` is a string or an offset is missing.
 */
export function scanReply(buf: Uint8Array, pos: number, end: number): number {
  let at = pos;
  let remaining = 1;
  do {
    // The comparisons are negated so that arguments of the wrong type reach `checkSpan`, at no cost to valid ones.
    if (!(at + ELEMENT_BYTES_MIN <= end)) return scanShortPrefix(buf, at, end);
    const kind = KINDS[buf[at]!]!;
    let length = buf[at + 1]! - 48;
    if (!(kind > NUMBER_LINE && length >= 0 && length <= 9)) {
      at = scanLine(buf, at, end);
      if (at < 0) return at;
      remaining--;
      continue;
    }
    let q = at + 3;
    let c = buf[at + 2]!;
    while (c !== CR) {
      const digit = c - 48;
      if (digit < 0 || digit > 9 || length === 0 || length > LENGTH_GROWS_MAX) return MALFORMED;
      if (q >= end) return INCOMPLETE;
      length = length * 10 + digit;
      c = buf[q++]!;
    }
    if (q >= end) return INCOMPLETE;
    if (buf[q++] !== LF) return MALFORMED;
    if (kind <= VERBATIM) {
      if (kind === VERBATIM && !isVerbatim(buf, q, end, length)) return MALFORMED;
      at = q + length + 2;
      if (at > end) return at - 1 === end && buf[end - 1] !== CR ? MALFORMED : INCOMPLETE;
      if (buf[at - 2] !== CR || buf[at - 1] !== LF) return MALFORMED;
      remaining--;
    } else {
      at = q;
      // An attribute does not count as an element: the value it describes is still to come.
      remaining += kind === SEQUENCE ? length - 1 : kind === MAP ? 2 * length - 1 : 2 * length;
      if (remaining > LENGTH_CEILING) return MALFORMED;
    }
  } while (remaining > 0);
  return at;
}

/** Scans a single-line element: text, a number or a RESP2 null. */
function scanLine(buf: Uint8Array, at: number, end: number): number {
  const type = buf[at]!;
  if (type === COLON) return scanInteger(buf, at, end);
  const kind = KINDS[type]!;
  if (kind === TEXT_LINE) return scanText(buf, at, end);
  if (kind === NUMBER_LINE) return scanNumber(buf, at, end);
  return kind === UNKNOWN ? MALFORMED : scanNull(buf, at, end);
}

function scanText(buf: Uint8Array, at: number, end: number): number {
  let q = at + 1;
  let c = buf[q]!;
  while (c !== CR) {
    if (c === LF) return MALFORMED;
    if (++q >= end) return INCOMPLETE;
    c = buf[q]!;
  }
  return lineEnd(buf, q, end);
}

/** Fast path for unsigned integers; all others go through the automaton. */
function scanInteger(buf: Uint8Array, at: number, end: number): number {
  let q = at + 1;
  while (q < end && buf[q]! >= 48 && buf[q]! <= 57) q++;
  const digits = q - at - 1;
  if (q + 1 < end && digits > 0 && digits < 20 && buf[q] === CR && buf[q + 1] === LF) return q + 2;
  return scanNumber(buf, at, end);
}

function scanNumber(buf: Uint8Array, at: number, end: number): number {
  const type = buf[at]!;
  const bytesMax = numberBytesMax(type);
  let state = NUMBER_STARTS[type]!;
  let q = at + 1;
  while (q < end && buf[q] !== CR) {
    state = NUMBER_STEPS[(state << 8) | buf[q]!]!;
    if (state === 0 || q - at > bytesMax) return MALFORMED;
    q++;
  }
  if (q >= end) return INCOMPLETE;
  return NUMBER_ENDS[state] === 1 ? lineEnd(buf, q, end) : MALFORMED;
}

/** The offset after the CR LF whose CR is at `q`. */
function lineEnd(buf: Uint8Array, q: number, end: number): number {
  if (q + 1 >= end) return INCOMPLETE;
  return buf[q + 1] === LF ? q + 2 : MALFORMED;
}

function scanNull(buf: Uint8Array, at: number, end: number): number {
  if (!hasNullForm(buf[at]!) || buf[at + 1] !== 45 || buf[at + 2] !== 49) {
    checkSpan(buf, at, end);
    return MALFORMED;
  }
  if (at + 3 >= end) return INCOMPLETE;
  return buf[at + 3] === CR ? lineEnd(buf, at + 3, end) : MALFORMED;
}

function isVerbatim(buf: Uint8Array, start: number, end: number, length: number): boolean {
  if (length < VERBATIM_PREFIX) return false;
  const colon = start + VERBATIM_PREFIX - 1;
  return colon >= end || buf[colon] === COLON;
}

/** Checks whether input shorter than the shortest element is a valid prefix of one. */
function scanShortPrefix(buf: Uint8Array, at: number, end: number): number {
  checkSpan(buf, at, end);
  if (at >= end) return INCOMPLETE;
  const type = buf[at]!;
  const kind = KINDS[type]!;
  if (kind === UNKNOWN) return MALFORMED;
  if (at + 1 >= end) return INCOMPLETE;
  if (kind <= NUMBER_LINE) return scanLine(buf, at, end);
  const c = buf[at + 1]!;
  if (c >= 48 && c <= 57) return INCOMPLETE;
  return c === 45 && hasNullForm(type) ? INCOMPLETE : MALFORMED;
}
