import type { Buffer } from 'node:buffer';
import type { ReplicationError } from './errors.ts';
import type { ValueKind } from './rdb-format.ts';

/** A point between two changes. Store it as JSON, and pass it as `from` to continue there. */
export interface ChangePosition {
  /** The 40-character replication ID. */
  readonly id: string;
  /** The replication offset. */
  readonly offset: number;
  /** The database selected at that offset, which a partial resync does not repeat. */
  readonly database: number;
}

/** A full resync starts. Discard all earlier data and the stored position: the keys that follow replace them. */
export interface SnapshotChange {
  readonly type: 'snapshot';
  readonly position: null;
}

/** One key of a snapshot. */
export interface KeyChange {
  readonly type: 'key';
  readonly database: number;
  readonly key: Buffer;
  readonly kind: ValueKind;
  /** The expiry time in Unix milliseconds, or `null` if the key does not expire. */
  readonly expiresAt: number | null;
  /** The value of a string key, or `null` for other types. */
  readonly value: Buffer | null;
  /** The value of any type as a payload for RESTORE. */
  readonly dump: Buffer;
}

/** One function library of a snapshot. */
export interface FunctionChange {
  readonly type: 'function';
  /** The source code, as accepted by FUNCTION LOAD. */
  readonly library: Buffer;
}

/** The snapshot is complete and verified, or a partial resync has succeeded. Writes after `position` follow. */
export interface ReadyChange {
  readonly type: 'ready';
  readonly position: ChangePosition;
}

/** A command as the server replicates it. For example, `SET … EX` arrives as `SET … PXAT`, and a script as its writes. */
export interface WriteCommand {
  /** The database in which the command ran. */
  readonly database: number;
  /** The name in upper case. */
  readonly name: string;
  /** The arguments after the name. */
  readonly args: Buffer[];
}

/** One command, or all commands of a transaction or script without MULTI and EXEC. */
export interface WriteChange {
  readonly type: 'write';
  readonly commands: readonly WriteCommand[];
  /**
   * In an undermoon cluster, the keys of other shards that the commands could read, as payloads for RESTORE. Their own
   * shards report their changes.
   */
  readonly inputs?: readonly { readonly key: Buffer; readonly dump: Buffer }[];
  /** The position after these commands. */
  readonly position: ChangePosition;
}

/** The connection failed or was lost. The feed reconnects unless you leave the loop. */
export interface DisconnectedChange {
  readonly type: 'disconnected';
  readonly error: ReplicationError;
  /** The delay before the next attempt. */
  readonly retryDelayMs: number;
}

/** An item of a change feed, discriminated by `type`. Its buffers belong to the caller. */
export type Change =
  | SnapshotChange
  | KeyChange
  | FunctionChange
  | ReadyChange
  | WriteChange
  | DisconnectedChange;
