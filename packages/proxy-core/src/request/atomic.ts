// The interfaces of commands across shards. `commands/atomic/` implements them.
import type { RequestScanner } from '@undermoon/resp';
import type { ScriptUser } from '../protocol/binding.ts';
import type { Span } from './client.ts';

/** A command for the servers, with its keys as they are stored. */
export interface AtomicCommand {
  /** Negative if it is not in the command table. */
  readonly id: number;
  readonly bytes: Buffer;
  /** As Latin-1. Each has its slot at the same index. A sharded channel has only a slot. */
  readonly keys: readonly string[];
  readonly slots: readonly number[];
  readonly isRead: boolean;
  /** True if it may use keys that it does not name, and so locks every shard that it runs on. */
  readonly usesAnyKey: boolean;
  /** Set if it stands for all slots of its shard, which rejects it unless it has this many. */
  readonly slotCount?: number;
  /** True if each shard can run its own share. */
  readonly divides: boolean;
  /** The index of the key on whose shard it must run if it does not divide, or -1 if any will do. */
  readonly anchor: number;
  /** True if it changes no key but the anchor, except by deleting it. */
  readonly writesAnchorOnly: boolean;
  readonly needsMemory: boolean;
  /** True for a pop that may fail with WRONGTYPE if a key other than the anchor exists, which saves copying that. */
  readonly expectsAnchorOnly?: boolean;
}

/** The keys that a client watches, and the check that consumes the watch. */
export interface WatchedKeys {
  readonly keys: readonly string[];
  readonly isUnchanged: () => Promise<boolean>;
  /** Resolves with `false` if a key is known to have changed. The watch goes on. */
  readonly mayBeUnchanged: () => Promise<boolean>;
}

/** Reads on which the commands of an operation depend. They run while the keys of both are locked. */
export interface Inputs {
  readonly reads: readonly AtomicCommand[];
  /**
   * Returns what replaces the bytes of the operation's commands, whose keys must be on one shard. With `null`, nothing
   * runs, and the result is `null`.
   */
  readonly derive: (replies: readonly Buffer[]) => readonly Buffer[] | null;
}

/** The reply to each command, or the error if the operation has failed as a whole. `null`: a watched key has changed. */
export type OperationResult = readonly Buffer[] | Buffer | null;

/**
 * Why a read has failed without locks. `changing`: a key is locked, has just been written or is about to expire, or a
 * command has failed. `unavailable`: a shard has not answered.
 */
export type SnapshotFailure = 'changing' | 'unavailable';

/** Takes the reply to a script. Returns the command that runs it again, or else the client's reply. */
export type Rerun = (reply: Buffer) => AtomicCommand | Buffer;

/** A command or transaction that takes effect at one instant. */
export interface Operation<Client> {
  readonly client: Client;
  readonly commands: readonly AtomicCommand[];
  readonly database: number;
  readonly protocol: 2 | 3;
  readonly isTransaction: boolean;
  readonly isRead: boolean;
  readonly hasScripts: boolean;
  readonly user: ScriptUser | null;
  readonly watched: WatchedKeys | null;
  /** The `DataLoop.runningMs` from which its client has waited, also for earlier batches. */
  readonly startMs: number;
  readonly inputs: Inputs | null;
  readonly snapshotFailure: SnapshotFailure | null;
  /** Set if its only command is a script that may miss keys, and its client's later commands wait for it. */
  readonly rerun: Rerun | null;
  /** Returns the error with which it must end instead of starting, or `null`. */
  readonly findObstacle: () => Buffer | null;
  readonly finish: (result: OperationResult) => void;
}

/** One event loop's part in the commit protocol. */
export interface AtomicCommands<Client> {
  /** True for a member of a cluster. */
  readonly isAvailable: boolean;
  /** Runs an operation after its client's earlier ones. */
  run(operation: Operation<Client>): void;
  /**
   * Starts a client's scanned command that divides, whose keys are in `context.keys`, if it is a read that needs no
   * operation at first. Otherwise returns `false`.
   */
  readAlone(client: Client, scanner: RequestScanner, span: Span, id: number): boolean;
  /** Handles `UMCTL COMMIT`. */
  receive(client: Client, args: readonly Buffer[]): void;
}
