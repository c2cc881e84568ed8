/** The work for one match is limited to a fixed number of steps, plus some for each character of the text. */
const STEPS_BASE = 10_000;
const STEPS_PER_CHARACTER = 32;

/**
 * Matches text against a Redis glob pattern: `*`, `?`, `[abc]`, `[^a-z]` and `\x`. Each character represents one
 * byte. Clients choose both, and a blocked event loop loses its leases, so a match that takes too many steps fails.
 */
export function matchesGlob(pattern: string, text: string): boolean {
  let at = 0;
  let starAt = -1;
  let starText = 0;
  let i = 0;
  let stepsLeft = STEPS_BASE + STEPS_PER_CHARACTER * text.length;
  if (pattern.length > stepsLeft) return false;
  while (i < text.length) {
    if (stepsLeft-- <= 0) return false;
    if (pattern[at] === '*') {
      starAt = at++;
      starText = i;
      continue;
    }
    const next = matchOne(pattern, at, text[i] ?? '');
    stepsLeft -= Math.abs(next) - at - 1;
    if (next > 0) {
      at = next;
      i++;
    } else if (starAt >= 0) {
      at = starAt + 1;
      i = ++starText;
    } else {
      return false;
    }
  }
  while (pattern[at] === '*') at++;
  return at >= pattern.length;
}

/** Matches one character. Returns the next index in the pattern, which is negated on a mismatch. */
function matchOne(pattern: string, at: number, char: string): number {
  const c = pattern[at];
  if (c === undefined) return -(at + 1);
  if (c === '?') return at + 1;
  if (c === '[') return matchClass(pattern, at + 1, char);
  if (c === '\\' && at + 1 < pattern.length) return pattern[at + 1] === char ? at + 2 : -(at + 2);
  return c === char ? at + 1 : -(at + 1);
}

/** As in Redis, an unterminated class extends to the end of the pattern. */
function matchClass(pattern: string, start: number, char: string): number {
  let at = start;
  const isNegated = pattern[at] === '^';
  if (isNegated) at++;
  let isIn = false;
  while (at < pattern.length && pattern[at] !== ']') {
    if (pattern[at] === '\\' && at + 1 < pattern.length) at++;
    const low = pattern[at] ?? '';
    if (pattern[at + 1] === '-' && at + 2 < pattern.length) {
      const high = pattern[at + 2] ?? '';
      if ((char >= low && char <= high) || (char >= high && char <= low)) isIn = true;
      at += 3;
    } else {
      if (low === char) isIn = true;
      at++;
    }
  }
  const next = Math.min(at + 1, pattern.length);
  return isIn === isNegated ? -next : next;
}
