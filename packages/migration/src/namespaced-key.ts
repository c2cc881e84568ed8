/** The common prefix of the keys that proxies store for databases other than 0. */
export const NAMESPACE_PREFIX = 'undermoon:db:';

/** Proxies have at most 10,000 databases. */
const NUMBER = String.raw`([1-9]\d{0,3})`;
const DATABASE_PREFIX = new RegExp(String.raw`^${NAMESPACE_PREFIX}(?:${NUMBER}|\{${NUMBER}\}):`);

/** Splits a stored key into its database and the name that clients use. Returns `null` if it has no database prefix. */
export function parseNamespacedKey(stored: string): { database: number; key: string } | null {
  const found = DATABASE_PREFIX.exec(stored);
  return found && { database: Number(found[1] ?? found[2]), key: stored.slice(found[0].length) };
}
