// The record that a shard stores of a transaction across shards. See docs/design/transactions.md.
//
// It is a hash in the bookkeeping database, and its fields give its state:
//
// | State     | Fields                                                        |
// | --------- | ------------------------------------------------------------- |
// | prepared  | `info` and `part`                                             |
// | committed | `info`. A home also has `back:<slot>` for each other shard    |
// | refused   | `refused`. It expires                                         |
//
// These fields may be missing: `at` is the server's time at the prepare, `saved:<index>` has a key that could expire
// before the part runs, and `redo` has the other shards' parts, for a power loss.
//
// `part` and `back:…` are RESP commands, back to back, and may be empty. A prepared shard runs its `part` and then the
// home's `back:<its slot>`, in one MULTI that also deletes the field `part`.

/** Starts the key of every record. */
export const TRANSACTION_PREFIX = 'undermoon:txn:';

/**
 * A hash with the last turn of an import on this server: its name `turn`, the server's time `until` while it lasts, and
 * `wanted` once a transaction waits for its end. `needed` is the longest time in milliseconds that a refused one had
 * taken, and `expired` says that `until` has been extended once. It is not replicated, and expires.
 */
export const IMPORT_TURN_KEY = 'undermoon:txn:import';

/** The ACL user whose rights confine the scripts of a part. */
export interface TransactionUser {
  readonly kind: 'strict' | 'sandbox';
  readonly name: string;
  readonly rules: string | null;
  readonly tenant: { readonly keyPrefix: string; readonly channelPrefix: string } | null;
}

/** The field `info`, which is JSON. A participant is named by one of its slots. */
export interface TransactionInfo {
  readonly id: string;
  /** The participant that has this record. A server can be several participants of one transaction. */
  readonly slot: number;
  /** All participants. */
  readonly shards: readonly number[];
  /** The participant that runs commands on copies of the others' keys, or `null`. It is never prepared. */
  readonly home: number | null;
  /** The locked keys as Latin-1, and their slots. */
  readonly keys: readonly string[];
  readonly slots: readonly number[];
  /** True if it may use any key, and so locks them all. */
  readonly isWholeShard?: boolean | undefined;
  /** True if what it does depends on the values of its keys, and with `isConditional` if they were read before it runs. */
  readonly readsKeys?: boolean | undefined;
  readonly isConditional?: boolean | undefined;
  /** The client's database, in which the part runs. */
  readonly database: number;
  readonly protocol: 2 | 3;
  readonly hasScripts?: boolean | undefined;
  readonly user: TransactionUser | null;
}

/** What a participant knows. `refused` includes having no record. */
export type TransactionState = 'prepared' | 'committed' | 'refused';

export function formatTransactionKey({ id, slot }: Pick<TransactionInfo, 'id' | 'slot'>): string {
  return `${TRANSACTION_PREFIX}${id}:${slot}`;
}

/**
 * Decides what a prepared participant does, given the states of the others. `null` stands for one that has not
 * answered, and as the result for a decision that needs its answer.
 */
export function decideTransaction(
  others: readonly (TransactionState | null)[],
): 'commit' | 'abort' | null {
  if (others.includes('committed')) return 'commit';
  if (others.includes('refused')) return 'abort';
  return others.includes(null) ? null : 'commit';
}
