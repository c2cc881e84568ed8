// A cluster's prefix rules, which keep the keys of a job queue in one slot, and their text form: `bull:* rq:*`.
import { getOrCreate } from '@undermoon/runtime';
import { isKeyPrefix, KeyPlacement } from '@undermoon/slots';
import type { ClusterConfig, PrefixChange } from './cluster-config.ts';
import { quote } from './quote.ts';
import { RESERVED_KEY_PREFIX } from './reserved-names.ts';

/** The rules of a new cluster: those of BullMQ and Bull, Docket, dramatiq, Laravel and RQ, with their default names. */
export const DEFAULT_KEY_PREFIXES: readonly string[] = [
  'bull:',
  'docket:',
  'dramatiq:',
  'laravel-database-queues:',
  'laravel_database_queues:',
  'rq:',
];

const PREFIXES_MAX = 64;
const PHASES = ['pausing', 'copying', 'deleting', 'undoing'] as const;

const NO_RULES = new KeyPlacement([]);
const PLACEMENTS = new WeakMap<readonly string[], KeyPlacement>();

/** Returns the slots of a cluster's keys. During a `prefixChange`, these are the ones from before it. */
export function getKeyPlacement({ keyPrefixes }: Pick<ClusterConfig, 'keyPrefixes'>): KeyPlacement {
  if (keyPrefixes === undefined) return NO_RULES;
  return getOrCreate(PLACEMENTS, keyPrefixes, () => new KeyPlacement(keyPrefixes));
}

/** Lists the prefixes that only one of two sets of rules has. By default, the second is that of the change in progress. */
export function listMovingPrefixes(
  { keyPrefixes = [], prefixChange }: Pick<ClusterConfig, 'keyPrefixes' | 'prefixChange'>,
  other: readonly string[] = prefixChange?.prefixes ?? keyPrefixes,
): string[] {
  return [...new Set(keyPrefixes).symmetricDifference(new Set(other))].toSorted();
}

/** Says why these prefixes cannot be the rules of a cluster, or returns `null` if they can. */
export function findPrefixProblem(prefixes: readonly string[]): string | null {
  if (prefixes.length > PREFIXES_MAX) return `a cluster can have at most ${PREFIXES_MAX} prefixes`;
  for (const prefix of prefixes) {
    if (!isKeyPrefix(prefix))
      return `${quote(prefix)} is not a prefix: use 1 to 128 printable ASCII characters other than spaces and {}*?[]\\`;
    if (prefix.startsWith(RESERVED_KEY_PREFIX) || RESERVED_KEY_PREFIX.startsWith(prefix))
      return `${quote(prefix)} overlaps the reserved prefix ${RESERVED_KEY_PREFIX}`;
    const longer = prefixes.find((other) => other !== prefix && other.startsWith(prefix));
    if (longer !== undefined)
      return `${quote(longer)} starts with ${quote(prefix)}, and a key can have only one prefix`;
  }
  return null;
}

/** Each prefix ends with `*`, so that no text is taken for a number or a boolean. */
export function formatPrefixes(prefixes: readonly string[] = []): string {
  return prefixes.map((prefix) => `${prefix}*`).join(' ');
}

/** Reverses `formatPrefixes`, and sorts the result. Returns `null` if the rules are invalid. */
export function parsePrefixes(text: unknown): string[] | null {
  if (typeof text !== 'string') return null;
  const words = text === '' ? [] : text.split(' ');
  const prefixes = [...new Set(words.map((word) => word.slice(0, -1)))].toSorted();
  const isValid = words.every((word) => word.endsWith('*')) && findPrefixProblem(prefixes) === null;
  return isValid ? prefixes : null;
}

/** Returns the value of the setting `key_prefix_change`. */
export function formatPrefixChange(change: PrefixChange | undefined): string {
  return change === undefined
    ? ''
    : `${change.id}:${change.phase}:${formatPrefixes(change.prefixes)}`;
}

/** Reverses `formatPrefixChange` for a change. Returns `null` for any other text. */
export function parsePrefixChange(text: unknown): PrefixChange | null {
  const [, id, name, list] =
    (typeof text === 'string' && /^(\d{1,15}):(\w+):(.*)$/.exec(text)) || [];
  const phase = PHASES.find((each) => each === name);
  const prefixes = parsePrefixes(list);
  return prefixes && phase ? { id: Number(id), prefixes, phase } : null;
}
