// Proxies act on the keys with the reserved prefix, so an import never writes one that a source has supplied.
import {
  BOOKKEEPING_KEYS,
  COPY_PREFIX,
  FORMAT_PROBE_PREFIX,
  RESERVED_KEY_PREFIX,
  UNFINISHED_IMPORTS_KEY,
  WITNESS_PREFIX,
} from '@undermoon/cluster-meta';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { TRANSACTION_PREFIX } from '../protocol/transaction-record.ts';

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

/** The bookkeeping among the clients' keys of database 0. */
const SCRATCH_PREFIXES = [WITNESS_PREFIX, COPY_PREFIX, FORMAT_PROBE_PREFIX];

/** Checks whether a key has the prefix that proxies reserve for themselves. */
export function isInternalKey(key: string): boolean {
  return key.startsWith(RESERVED_KEY_PREFIX);
}

/** Classifies a key with the reserved prefix. `database` is the number on the server. */
export function classifyInternalKey(database: number, key: string): InternalKeyKind {
  // A home also has such keys in the client's database, within its MULTI.
  if (key.startsWith(TRANSACTION_PREFIX)) return 'bookkeeping';
  if (database === BOOKKEEPING_DATABASE && BOOKKEEPING_KEYS.includes(key)) return 'bookkeeping';
  if (database !== 0) return 'other';
  if (key === UNFINISHED_IMPORTS_KEY || SCRATCH_PREFIXES.some((prefix) => key.startsWith(prefix)))
    return 'bookkeeping';
  if (/^undermoon:journal:\{\d+\}$/.test(key)) return 'journal';
  return key.startsWith('undermoon:moving:') ? 'moving' : 'other';
}
