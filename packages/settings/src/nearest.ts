import { distance } from 'fastest-levenshtein';

/** Returns the candidate with the smallest edit distance to `word`, or `null` if none is close. */
export function findNearest(word: string, candidates: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = Math.max(2, Math.floor(word.length / 3)) + 1;
  for (const candidate of candidates) {
    const steps = distance(word.toLowerCase(), candidate.toLowerCase());
    if (steps < bestDistance) {
      best = candidate;
      bestDistance = steps;
    }
  }
  return best;
}

/** Formats a `, did you mean x?` hint, or returns an empty string if no candidate is close. */
export function suggestion(word: string, candidates: Iterable<string>, quote: string): string {
  const near = findNearest(word, candidates);
  return near === null ? '' : `, did you mean ${quote}${near}${quote}?`;
}
