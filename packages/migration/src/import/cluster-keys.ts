// Proxies act on the keys with the reserved prefix, so an import never writes one that a source has supplied.
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { RECORD_KEY, WITNESS_PREFIX } from '../protocol/migration-record.ts';
import { TRANSACTION_PREFIX } from '../protocol/transaction-record.ts';

/** A set of the running sources whose import into the cluster has started but not finished. */
export const UNFINISHED_IMPORTS_KEY = 'undermoon:imports';

/** A hash in the bookkeeping database, with the keys that imports have written. */
export const IMPORT_RECORDS_KEY = 'undermoon:imported';

/** A key as clients see it. */
export interface ClientKey {
  readonly database: number;
  /** As latin1. */
  readonly key: string;
}

/**
 * What an internal key is for. `bookkeeping` is never copied, and has no data apart from the part in the record of a prepared
 * transaction. A `journal` lists unfinished moves
 * between slots, whose data is in `moving` keys. Nothing is known about `other` keys.
 */
export type InternalKeyKind = 'bookkeeping' | 'journal' | 'moving' | 'other';

/** By the database of the server. */
const BOOKKEEPING_KEYS: Readonly<Record<number, RegExp>> = {
  0: new RegExp(`^(?:${WITNESS_PREFIX}|undermoon:(?:reading|import):|${UNFINISHED_IMPORTS_KEY}$)`),
  [BOOKKEEPING_DATABASE]: new RegExp(
    `^(?:undermoon:(?:commit|owner|reset)|${RECORD_KEY}|${IMPORT_RECORDS_KEY})$`,
  ),
};

/** Checks whether a key has the prefix that proxies reserve for themselves. */
export function isInternalKey(key: string): boolean {
  return key.startsWith('undermoon:');
}

/** Classifies a key with the reserved prefix. `database` is the number on the server. */
export function classifyInternalKey(database: number, key: string): InternalKeyKind {
  // A home also has such keys in the client's database, within its MULTI.
  if (key.startsWith(TRANSACTION_PREFIX)) return 'bookkeeping';
  if (BOOKKEEPING_KEYS[database]?.test(key) === true) return 'bookkeeping';
  if (database !== 0) return 'other';
  if (/^undermoon:journal:\{\d+\}$/.test(key)) return 'journal';
  return key.startsWith('undermoon:moving:') ? 'moving' : 'other';
}
