// What a shard's side of the commit protocol needs from its surroundings. `Participant`, `Holds` and `Recovery` use
// nothing else, so the simulator runs them too. `local-host.ts` and `server-store.ts` implement these for a proxy.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { TransactionInfo } from '@undermoon/migration/internal';
import type { Logger } from '@undermoon/runtime';
import type { LockScope } from '../../event-loop/key-locks.ts';
import type { Call, Part, Response } from './messages.ts';
import type { RedoEntry } from './redo.ts';

export type RecordName = Pick<TransactionInfo, 'id' | 'slot'>;

/** The record of a transaction that a master has prepared or committed. */
export interface StoredRecord {
  readonly info: TransactionInfo;
  /** `null` once it has run. */
  readonly part: Buffer | null;
  /** The server's time at the prepare, or `undefined` in a record of 0.2. */
  readonly atMs: number | undefined;
  readonly hasSavedKeys: boolean;
  /** For a home: the commands that go back, by the slot of their shard. */
  readonly backs: ReadonlyMap<number, Buffer>;
}

/** How far the data of a master that has restarted from its disk goes. See `redo.ts`. */
export interface DiskPosition {
  readonly lineage: string;
  readonly count: number;
}

export interface OpenedStore {
  /** `null` if they cannot be listed. */
  readonly records: readonly StoredRecord[] | null;
  /** Why the server cannot take part in transactions, or `null` if it can. */
  readonly problem: string | null;
  /** Set if it may have lost transactions that other shards have committed. */
  readonly restartedAt: DiskPosition | null;
}

export interface PartRun {
  readonly info: TransactionInfo;
  readonly commands: Buffer;
  /** The commands that come back from the home. */
  readonly back: Buffer;
  /** The instant at which the transaction takes effect, on the server's clock. */
  readonly atMs: number;
  readonly hasSavedKeys: boolean;
  /** What the other shards need if they lose their parts. */
  readonly redo: Buffer | undefined;
  /** Until this time of the server, it also runs without its record. */
  readonly mayLackRecordUntilMs?: number | undefined;
}

/** The steps on one master. Each ends only once the replicas have its writes. After `unknown`, it may have run. */
export interface ShardStore {
  /** Returns `null` if the server cannot answer now. */
  open(): Promise<OpenedStore | null>;
  /** Returns `done`, with the server's time and that of the first expiry among the keys. */
  measureExpiry(keys: readonly string[], database: number): Promise<Response>;
  /** Returns the name of an import's last turn, or `later` during one, which is then asked to end. */
  readImportTurn(): Promise<string | Response>;
  /** Returns `done` with the copies of the lent keys, or `large`. */
  lend(part: Part): Promise<Response>;
  /** Runs a part that only reads, on the copies if it is the home. */
  read(part: Part, body: Buffer, copies: Buffer): Promise<Response>;
  /** Stores a part. Returns `prepared` or `refused`. With `count`, it repeats the prepare that had this stamp. */
  prepare(part: Part, body: Buffer, count?: number): Promise<Response>;
  /** Runs a home's commands on the copies. Returns `committed`, with the record's commands as `backs`, or `refused`. */
  runHome(
    part: Part,
    request: { body: Buffer; copies: Buffer; redo: Buffer | undefined; count?: number },
  ): Promise<Response & { readonly backs?: ReadonlyMap<number, Buffer> }>;
  /** Runs a prepared part at most once. Returns `committed`, without a body if it had run, or `refused` without a record. */
  runPart(run: PartRun): Promise<Response>;
  /** Saves the keys of a prepared part that are about to expire. Returns `true` if the record has any. */
  saveKeys(info: TransactionInfo): Promise<boolean>;
  /** Returns the record's state, and a home's commands for `asker`. With `refuses`, one that is not committed becomes a refusal. */
  settle(name: RecordName, refuses: boolean, asker?: number): Promise<Response>;
  deleteRecords(names: readonly RecordName[]): Promise<boolean>;
  /** Resolves with `true` once the server's disk has everything that was written before the call, if it keeps an AOF. */
  sync(): Promise<boolean>;
  /** Returns what the records keep for the shard with this lineage, or `null` if they cannot be read now. */
  listRedo(lineage: string): Promise<readonly RedoEntry[] | null>;
  /** Records that nothing is missing since the restart. */
  finishRepair(): Promise<boolean>;
}

/** A server that the routing table lists as a master of this proxy. */
export interface LocalMaster {
  readonly address: NodeAddress;
  readonly store: ShardStore;
  /** Identifies the process and its time as the master. Locks last no longer. `null` if it can have none. */
  readonly tenure: string | null;
  /** True while it has its permit. */
  readonly isOpen: boolean;
}

/** The proxy around a participant. */
export interface ShardHost {
  /** A monotonic time. */
  readonly nowMs: number;
  /** The time of day, which the proxy's servers are expected to share. */
  readonly wallMs: number;
  /** The epoch of the last migration to this proxy. */
  readonly importEpoch: number;
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>;
  /** Returns a function that cancels the call. */
  after(delayMs: number, callback: () => void): () => void;
  /** Returns the same object for a server each time. */
  listMasters(): readonly LocalMaster[];
  /** Returns the local master that serves all of these slots now, or else the response that says why none does. */
  findServer(slots: readonly number[], isWholeShard: boolean): NodeAddress | Response;
  /** Returns the first slot of the shard that has a slot, or the slot itself if none has. */
  findShard(slot: number): number;
  /** Returns the first slot of each shard. */
  listShards(): readonly number[];
  /** Keeps clients' commands from a server's keys. Calls `onDrained` once those that were under way have run. */
  addLock(server: NodeAddress, number: number, scope: LockScope, onDrained: () => void): void;
  /** Lets the waiting commands through, before any lock that is added later. */
  removeLock(number: number): void;
  /** Lets clients' commands reach a master, because the locks of this tenure are known. */
  openGate(server: NodeAddress, tenure: string): void;
  /** Keeps them from a server whose tenure has ended. */
  closeGate(server: NodeAddress, hadLocks: boolean): void;
}

/** Carries a request that may be repeated to the shard of its slot. */
export interface ShardCaller {
  call(call: Call): Promise<Response>;
}
