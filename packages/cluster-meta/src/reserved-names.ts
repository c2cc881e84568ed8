// The names that undermoon uses inside a server. They are stored in data sets and backups, so they must not change.
//
// "Bookkeeping" is `BOOKKEEPING_DATABASE` of the server, which clients cannot select. None of these keys has the only
// copy of any data, so an import or a restore leaves them out. The keys of unfinished commands across shards can have
// data, and are defined with their formats. `classifyInternalKey` in the migration package tells the two kinds apart.

/** The prefix of every key that undermoon creates. It is reserved in every database. */
export const RESERVED_KEY_PREFIX = 'undermoon:';

/** The prefix of the channels that mark a position in a replication stream. Clients must never see them. */
export const MARK_CHANNEL_PREFIX = '__undermoon_';

/** Bookkeeping, written by the server's proxy: the cluster that the data belongs to. */
export const OWNER_KEY = 'undermoon:owner';

/** Bookkeeping, written by the server's proxy: the cluster that the server is being reset for. */
export const RESET_KEY = 'undermoon:reset';

/** Bookkeeping, written by proxies after clients' writes: the marker that dates the data in an AOF. */
export const COMMIT_KEY = 'undermoon:commit';

/** Bookkeeping, written by both ends of a slot migration: which slots the server has staged, taken or handed over. */
export const RECORD_KEY = 'undermoon:migrations';

/** Bookkeeping, written by imports: a hash with the keys that they have written. */
export const IMPORT_RECORDS_KEY = 'undermoon:imported';

/** Bookkeeping, written by a standby: how much of its archive the server has replayed. */
export const STANDBY_KEY = 'undermoon:standby';

/** Bookkeeping, written by proxies: a hash in which a server with an AOF counts its transactions across shards. */
export const TRANSACTION_COUNTER = 'undermoon:txn:counter';

/** All keys of the bookkeeping database, apart from the records of transactions. */
export const BOOKKEEPING_KEYS: readonly string[] = [
  TRANSACTION_COUNTER,
  OWNER_KEY,
  RESET_KEY,
  COMMIT_KEY,
  RECORD_KEY,
  IMPORT_RECORDS_KEY,
  STANDBY_KEY,
];

/** Database 0, written by imports: a set of the running sources whose import has started but not finished. */
export const UNFINISHED_IMPORTS_KEY = 'undermoon:imports';

/** Database 0, written by a slot migration: starts the name of a witness, whose absence reveals a flush. */
export const WITNESS_PREFIX = 'undermoon:staged:';

/** Database 0, written by imports: starts the name of the key with which they try a server's DUMP format. */
export const FORMAT_PROBE_PREFIX = 'undermoon:import:';

/** Database 0, written by a proxy's script: starts the name of a copy of another shard's key, which ends with the script. */
export const COPY_PREFIX = 'undermoon:reading:';

/**
 * Spellings that tell a reader of the replication stream, such as `undermoon backup log`, why a proxy deleted keys.
 * Servers ignore the case of a command name but replicate it unchanged, so a tag costs no extra write. Backups contain
 * these spellings, so they must not change. A client can send them too, so a tag alone must never hide a write.
 */
export const TAGGED_COMMANDS = {
  /** A client's FLUSHALL, which runs as one FLUSHDB per database. */
  flushAll: 'fLUSHDB',
  /** A part of a tenant's flush, by the number of segments in its prefix, from one. The last also stands for more. */
  flushTenantKeys: ['unlINK', 'unlINk', 'unlInK', 'unlInk'],
  /** Deletes keys in slots that the server does not own. */
  sweepKeys: 'unLINK',
} as const;
