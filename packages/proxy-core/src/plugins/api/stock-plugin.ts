/**
 * A plugin that the proxy creates itself on every thread. Each can be used once. Wherever they are listed, the audit log
 * runs before all other plugins, and the cache after them.
 */
export type StockPlugin = CachePlugin | AuditLogPlugin;

/** Answers repeated reads from the proxy's memory. A write through this proxy invalidates them on all of its threads. */
export interface CachePlugin {
  readonly use: 'cache';
  /** The keys to cache, as clients name them: exact names, or prefixes followed by `*`. */
  readonly keys: readonly string[];
  /** How long a reply is used, in milliseconds. This bounds staleness after changes that bypass this proxy. Default: 1000. */
  readonly ttlMs?: number | undefined;
  /** The memory for replies, shared equally by the threads. Default: 64 MiB. */
  readonly bytesMax?: number | undefined;
}

/** Writes one JSON line for each command and login, including those that are refused. */
export interface AuditLogPlugin {
  readonly use: 'audit-log';
  /** The file to append to, which is created with mode 0600, or `-` for stdout. */
  readonly path: string;
  /** The commands to record, as in `ProxyPlugin.match`. Logins and denials are always recorded. Default: all commands. */
  readonly match?: readonly string[] | undefined;
  /** Also records arguments, which contain values. Passwords stay redacted. Default: false. */
  readonly args?: boolean | undefined;
  /** The memory for records that wait for the disk, shared equally by the threads. The excess is dropped if the disk is full or slow. Default: 16 MiB. */
  readonly bytesMax?: number | undefined;
}
