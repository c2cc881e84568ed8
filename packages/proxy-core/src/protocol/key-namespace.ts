import type { Buffer } from 'node:buffer';
import { type CommandFrame, isScript } from '@undermoon/commands';
import { NAMESPACE_PREFIX, parseNamespacedKey } from '@undermoon/migration';
import { RESERVED_KEY_PREFIX, startsWith } from './reserved-names.ts';
import type { Tenant } from './tenant.ts';

// Clients use only database 0 of the servers. Other databases are emulated as namespaces within it: a prefix is
// added to the keys of each command and stripped from the keys in its reply. A tenant's prefix follows that of the
// database.

export { NAMESPACE_PREFIX, parseNamespacedKey } from '@undermoon/migration';

/** The options that configure the emulated databases. */
export interface DatabaseOptions {
  readonly databases: number;
  /** A comma-separated list of databases whose keys all hash to one slot, such as "1, 2". `null` or empty for none. */
  readonly databasesInOneSlot: string | null;
}

export function isDatabase(index: number, { databases }: DatabaseOptions): boolean {
  return index >= 0 && index < databases;
}

/** Returns the key prefix of a database. For a single-slot database, the prefix contains a hash tag. */
export function getDatabasePrefix(database: number, options: DatabaseOptions): string {
  if (database === 0) return '';
  const isInOneSlot = parseDatabaseList(options.databasesInOneSlot ?? '').includes(database);
  return `${NAMESPACE_PREFIX}${isInOneSlot ? `{${database}}` : database}:`;
}

/** Returns what precedes a client's key on the servers: the prefix of the database, then that of the tenant. */
export function getKeyPrefix(
  database: number,
  tenant: Tenant | null,
  options: DatabaseOptions,
): string {
  return getDatabasePrefix(database, options) + (tenant?.keyPrefix ?? '');
}

/**
 * Reverses `getKeyPrefix`: splits a stored key into its database and the name that a client uses.
 * @returns `null` if the key is internal or does not belong to the tenant.
 */
export function toClientKey(
  stored: string,
  tenant: Tenant | null,
): { database: number; key: string } | null {
  const { database, key } = parseNamespacedKey(stored) ?? { database: 0, key: stored };
  if (database === 0 && stored.startsWith(RESERVED_KEY_PREFIX)) return null;
  const prefix = tenant?.keyPrefix ?? '';
  return key.startsWith(prefix) ? { database, key: key.slice(prefix.length) } : null;
}

/** Parses a comma-separated list of database numbers, such as "1, 2". */
export function parseDatabaseList(list: string): readonly number[] {
  return list.trim() === '' ? [] : list.split(',').map((item) => Number(item.trim() || Number.NaN));
}

/** Returns the last argument of a namespaced script. It always starts with `NAMESPACE_PREFIX`. */
export function encodeNamespaceArgument(keyPrefix: string, tenant: Tenant | null): string {
  return tenant === null ? keyPrefix : `${NAMESPACE_PREFIX} ${keyPrefix} ${tenant.channelPrefix}`;
}

/**
 * Checks whether a command passes a namespace as the last argument of a script, or before the argument of a
 * guard. That gives a wrapped script access to the namespace, whether it is called by source or by digest, here or on
 * another proxy.
 */
export function hasNamespaceArgument(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  if (id < 0 || !isScript(id)) return false;
  const { argc, argStart, argEnd } = frame;
  for (let i = Math.max(1, argc - 2); i < argc; i++) {
    if (startsWith(NAMESPACE_PREFIX, bytes, argStart[i] ?? 0, argEnd[i] ?? 0)) return true;
  }
  return false;
}

/** Checks whether a stored key belongs to the database with this prefix. */
export function isInNamespace(key: Buffer, prefix: string): boolean {
  const isInOtherDatabase = prefix === '' && key.indexOf(NAMESPACE_PREFIX, 0, 'latin1') === 0;
  return !isInOtherDatabase && key.toString('latin1', 0, prefix.length) === prefix;
}
