import type { Buffer } from 'node:buffer';
import type { HandshakeOptions, ReplicationStart } from './handshake.ts';
import type { RdbEntry } from './rdb-entry.ts';
import type { ReplicatedCommand } from './replicated-command.ts';

/**
 * Callbacks for the contents of the stream. They are called synchronously and in order; use the stream's `pause`
 * for backpressure. Unless noted otherwise, arguments are valid only until the handler returns. A handler that
 * throws ends the stream.
 */
export interface ReplicationHandlers {
  /**
   * Called when the server accepts PSYNC. If `isSnapshot` is set, a snapshot follows that replaces all earlier
   * data.
   */
  readonly onStart?: (start: ReplicationStart) => void;
  /** Called for each auxiliary field of the snapshot, such as `redis-ver`, `ctime` or `used-mem`. */
  readonly onField?: (name: string, value: string) => void;
  /** Called before the keys of a database, with the number of keys and of keys that expire. */
  readonly onDatabase?: (database: number, keyCount: number, expiringCount: number) => void;
  /** Called with the source of a function library, as accepted by FUNCTION LOAD. The buffer stays valid. */
  readonly onFunction?: (library: Buffer) => void;
  /** Called for each key of the snapshot. */
  readonly onEntry?: (entry: RdbEntry) => void;
  /** Called for each part of a value larger than `wholeValueBytesMax`. Without it, such a value ends the stream. */
  readonly onPart?: (entry: RdbEntry) => void;
  /** Called once the snapshot is complete and its checksum has been verified. */
  readonly onSnapshotEnd?: () => void;
  /** Called for each command of the live stream. */
  readonly onCommand?: (command: ReplicatedCommand) => void;
  /**
   * Called with the raw bytes that have been parsed: those of the RDB file until `onSnapshotEnd`, and whole commands
   * of the live stream afterwards. It is called after the other handlers of these bytes, even if one has paused.
   * With `skipLargeCommands`, it can end within a command. The stream's `offset` is the end of the last whole one.
   */
  readonly onBytes?: (bytes: Buffer) => void;
}

/** Size limits on the data from the server. Exceeding one ends the stream with LIMIT_EXCEEDED. */
export interface ReplicationLimits {
  /** Maximum size of a string inside a snapshot value. Defaults to 4 GiB. */
  readonly stringBytesMax: number;
  /** Maximum size of a key, auxiliary field or function library. Defaults to 64 MiB. */
  readonly textBytesMax: number;
  /** Maximum size of a value that is buffered in full. Defaults to 1 MiB with `onPart`, and 512 MiB without. */
  readonly wholeValueBytesMax: number;
  /** Maximum size of a command in the live stream. Defaults to 1 GiB. */
  readonly commandBytesMax: number;
}

/** The options of a session, independent of its transport. */
export interface SessionOptions extends HandshakeOptions, ReplicationHandlers {
  readonly acceptSnapshot: boolean;
  readonly skipLargeCommands: boolean;
  readonly acknowledge: 'received' | 'manual';
  readonly limits: ReplicationLimits;
}
