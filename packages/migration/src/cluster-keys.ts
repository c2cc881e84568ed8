/** A set of the running sources whose import into the cluster has started but not finished. */
export const UNFINISHED_IMPORTS_KEY = 'undermoon:imports';

/** Checks whether a key is one of the hashes that list unfinished moves between slots, which proxies roll back. */
export function isJournalKey(key: string): boolean {
  return /^undermoon:journal:\{\d+\}$/.test(key);
}

/** Checks whether a key has the same name in every cluster and describes that cluster, so an import must not copy it. */
export function isClusterKey(key: string): boolean {
  return key === UNFINISHED_IMPORTS_KEY || isJournalKey(key);
}

/** Checks whether a key has the prefix that proxies reserve for themselves. */
export function isInternalKey(key: string): boolean {
  return key.startsWith('undermoon:');
}
