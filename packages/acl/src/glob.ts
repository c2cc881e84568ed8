export const STAR = 42;
export const QUESTION_MARK = 63;
export const OPEN_BRACKET = 91;
export const BACKSLASH = 92;
const CLOSE_BRACKET = 93;
const CARET = 94;
const DASH = 45;

/**
 * Matches `bytes[start, end)` against a Redis glob pattern: `*`, `?`, `[abc]`, `[^a-z]` and `\x`. It backtracks only
 * to the last `*`, so the time is bounded by the product of the two lengths.
 * @param stepsMax Reports a mismatch after examining about this many bytes of the pattern. Default: no limit.
 */
export function matchesGlob(
  pattern: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
  stepsMax: number = Infinity,
): boolean {
  if (pattern.length > stepsMax) return false;
  let steps = 0;
  let at = 0;
  let afterStar = -1;
  let retryFrom = start;
  let i = start;
  while (i < end) {
    if (steps++ >= stepsMax) return false;
    if (at < pattern.length && pattern[at] === STAR) {
      afterStar = ++at;
      if (at === pattern.length) return true;
      retryFrom = i;
      continue;
    }
    const next = at < pattern.length ? matchByte(pattern, at, bytes[i]!) : -(at + 1);
    steps += Math.abs(next) - at - 1;
    if (next > 0) {
      at = next;
      i++;
    } else if (afterStar >= 0) {
      at = afterStar;
      i = ++retryFrom;
    } else return false;
  }
  while (at < pattern.length && pattern[at] === STAR) at++;
  return at === pattern.length;
}

/** Returns the next index in the pattern, which is negated on a mismatch. */
function matchByte(pattern: Uint8Array, at: number, byte: number): number {
  const token = pattern[at];
  if (token === QUESTION_MARK) return at + 1;
  if (token === OPEN_BRACKET) return matchClass(pattern, at + 1, byte);
  const literal = token === BACKSLASH && at + 1 < pattern.length ? at + 1 : at;
  return pattern[literal] === byte ? literal + 1 : -(literal + 1);
}

/** As in Redis, an unterminated class extends to the end of the pattern, and an escaped byte never starts a range. */
function matchClass(pattern: Uint8Array, start: number, byte: number): number {
  const { length } = pattern;
  const isNegated = start < length && pattern[start] === CARET;
  let isMember = false;
  let at = isNegated ? start + 1 : start;
  for (; at < length && pattern[at] !== CLOSE_BRACKET; at++) {
    let low = pattern[at]!;
    let high = low;
    if (low === BACKSLASH && at + 1 < length) low = high = pattern[++at]!;
    else if (at + 2 < length && pattern[at + 1] === DASH) high = pattern[(at += 2)]!;
    if (byte >= Math.min(low, high) && byte <= Math.max(low, high)) isMember = true;
  }
  const next = Math.min(at + 1, length);
  return isMember === isNegated ? -next : next;
}
