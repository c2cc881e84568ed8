import { distance } from 'fastest-levenshtein';

/** Returns the candidate with the smallest edit distance to `word`, or `null` if none is close. */
export function findNearest(
  word: string,
  candidates: Iterable<string>,
  stepsMax: number = Math.max(2, Math.floor(word.length / 3)),
): string | null {
  let best: string | null = null;
  let bestDistance = stepsMax + 1;
  for (const candidate of candidates) {
    if (Math.abs(word.length - candidate.length) >= bestDistance) continue;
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

/** Names that other libraries use, and the options that replace them here. */
const ALIASES: ReadonlyMap<string, readonly string[]> = new Map([
  ['host', ['address']],
  ['port', ['address']],
  ['url', ['upstream', 'brokers']],
  ['authenticate', ['authorize']],
  ['authorize', ['authenticate']],
]);

/**
 * Looks for a misspelled option. Properties whose value is `undefined` count as not set. It also reports `options`
 * itself if it is not an object.
 * @param known The valid option names.
 * @param path The name of the enclosing option, if `options` is nested.
 * @returns A message such as `unknown option "pasword", did you mean "password"?`, or `null` if all names are valid.
 */
export function findUnknownOption(
  options: unknown,
  known: Iterable<string>,
  path?: string,
): string | null {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    return `${path ?? 'options'}: expected an object`;
  }
  const names = new Set(known);
  const prefix = path === undefined ? '' : `${path}.`;
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || names.has(name)) continue;
    const nearest =
      ALIASES.get(name)?.find((alias) => names.has(alias)) ?? findNearest(name, names);
    const hint = nearest === null ? '' : `, did you mean "${prefix}${nearest}"?`;
    return `unknown option ${JSON.stringify(prefix + name)}${hint}`;
  }
  return null;
}

/**
 * Throws the message of {@link findUnknownOption} as a RangeError with the code `INVALID_OPTION`.
 * @param known An object whose keys are the valid option names.
 */
export function rejectUnknownOptions(options: object, known: object, path?: string): void {
  const message = findUnknownOption(options, Object.keys(known), path);
  if (message !== null) throw Object.assign(new RangeError(message), { code: 'INVALID_OPTION' });
}
