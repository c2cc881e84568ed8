import type { Buffer } from 'node:buffer';
import { RESERVED_KEY_PREFIX } from './reserved-names.ts';

// The servers have one database for clients. The others are key spaces in it: each of their keys has a prefix, which
// is put before the keys of a command and taken off the keys in its reply.

/** The names of all keys of the databases from 1 on begin with this. */
export const SPACES_PREFIX: string = `${RESERVED_KEY_PREFIX}db:`;

/** The options that say which databases there are. */
export interface DatabaseOptions {
  readonly databases: number;
  /** Their numbers, such as "1, 2"; null or empty: none. */
  readonly databasesInOneSlot: string | null;
}

export function isDatabase(index: number, { databases }: DatabaseOptions): boolean {
  return index >= 0 && index < databases;
}

/** What a database puts before its keys. The keys of one with a hash tag here are all in one slot. */
export function prefixOf(database: number, options: DatabaseOptions): string {
  if (database === 0) return '';
  const isInOneSlot = databasesIn(options.databasesInOneSlot ?? '').includes(database);
  return `${SPACES_PREFIX}${isInOneSlot ? `{${database}}` : database}:`;
}

/** The numbers in a list such as "1, 2". */
export function databasesIn(list: string): readonly number[] {
  return list.trim() === '' ? [] : list.split(',').map((word) => Number(word.trim() || Number.NaN));
}

/** Whether a key of the servers belongs to the database with this prefix. */
export function isInSpace(key: Buffer, prefix: string): boolean {
  const isOfOthers = prefix === '' && key.indexOf(SPACES_PREFIX, 0, 'latin1') === 0;
  return !isOfOthers && key.toString('latin1', 0, prefix.length) === prefix;
}
