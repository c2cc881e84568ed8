import { formatPrefixes } from '@undermoon/cluster-meta';

/** Anything that has the prefix rules of a cluster: its configuration, a mark, a source server. */
export interface PrefixRules {
  readonly keyPrefixes?: readonly string[];
}

/** Checks whether every key has the same slot under both. Prefixes are always sorted. */
export function hasSamePrefixes(a: PrefixRules, b: PrefixRules): boolean {
  return formatPrefixes(a.keyPrefixes) === formatPrefixes(b.keyPrefixes);
}

/** Returns only the rules, to spread them into another object. */
export function pickPrefixes({ keyPrefixes }: PrefixRules): PrefixRules {
  return keyPrefixes === undefined ? {} : { keyPrefixes };
}
