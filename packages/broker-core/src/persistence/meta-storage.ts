import type { ControlMember, ControlPlane, MetaStore } from '@undermoon/broker-api';
import { BrokerError } from '../errors.ts';

/** Persists the state of one broker. Nothing else may write to it, and calls to `save` never overlap. */
export interface MetaStorage {
  /** Returns the last saved state, or `null` if there is none. Called once, before the broker listens. */
  load(): Promise<MetaStore | null>;
  /** True if `load` found a restored backup. The broker then checks it against the proxies. */
  readonly isRestored?: boolean;
  /**
   * Replaces the saved state. Once it resolves, the state must survive a crash. If it rejects, the broker keeps its
   * previous state and responds with PERSISTENCE_IO_ERROR, or with the API code of a `BrokerError`.
   */
  save(state: MetaStore): Promise<void>;
  /** Called once, after the last save or to abort a running `load`. */
  close(): Promise<void>;
}

/** The broker that may write to a shared storage. */
export type Writer =
  | { readonly kind: 'self' }
  /** Another broker, reachable at `url`. */
  | { readonly kind: 'other'; readonly url: string }
  | { readonly kind: 'none' };

/** A state of a shared storage, and the version under which it is stored. Neither ever changes. */
export interface VersionedState {
  /** `null` if nothing has been stored yet. */
  readonly state: MetaStore | null;
  /** `null` if the storage has not reported one. */
  readonly version: string | null;
}

/**
 * A storage shared by several brokers. It owns the state, which other brokers can change at any time, so it has no
 * unconditional `save`.
 */
export interface SharedStorage extends Omit<MetaStorage, 'save'> {
  /** Present while a newer release has written a state that this broker cannot read. */
  readonly upgradeReason?: string | undefined;
  /** What was last read or written. */
  readonly current: VersionedState;
  readonly writer: Writer;
  /** True if this broker has been cut off for so long that another may lead, whatever `writer` says. */
  readonly isLeaseExpired?: boolean;
  /** True if dumps pushed by other brokers can be ignored, because they come from the same storage. */
  readonly ignoresPushes: boolean;
  /**
   * Like `MetaStorage.save`, but only if the stored version is still that of `base`, from which `state` was computed.
   * Otherwise it changes nothing and rejects with RETRY. It must not compare with `current`, which any read can advance.
   */
  compareAndSwap(base: VersionedState, state: MetaStore): Promise<void>;
  /**
   * Resolves once `current` and `writer` are at most `ageMsMax` older than the call. Rejects with EXTERNAL or
   * EXTERNAL_TIMEOUT.
   */
  refresh(ageMsMax: number): Promise<void>;
  /** Rejects like `refresh` if the storage would refuse a change, as when it is full. Omit it if only a save can tell. */
  checkWritable?(): Promise<void>;
  /** Resolves once the writer differs from `known`, or when `signal` aborts. */
  writerChange(known: Writer, signal: AbortSignal): Promise<void>;
  /** Sets the listener for changes made by other brokers. */
  onChange(listener: (before: MetaStore | null, after: MetaStore) => void): void;
  /** Sets the listener that is called after a lost state was replaced with a copy, which may be outdated. */
  onRestore?(listener: () => void): void;
  /** Called once the broker is reachable at `url`. From then on it may become the writer. */
  announce(url: string): void;
  /**
   * Lists the URLs that the running brokers have announced. Omit it if the storage does not track them. Rejects
   * with EXTERNAL or EXTERNAL_TIMEOUT.
   */
  listBrokers?(): Promise<readonly string[]>;
  /** Omit it if the storage elects no leader. Brokers and coordinators that are down are then not reported. */
  readonly members?: MemberStore;
  /** Without `members`: the running brokers and coordinators, if whatever starts them records them in the storage. */
  readonly recordedMembers?: readonly ControlMember[] | undefined;
}

/** The storage of one broker, or of several. */
export type BrokerStorage = MetaStorage | SharedStorage;

/** Finds the members of the control plane, and remembers them across leaders. Calls reject like `refresh`. */
export interface MemberStore {
  readonly security: ControlPlane['etcd'];
  /** Lists the running brokers and all members of the storage itself. With `reconnects`, those are up only if they accept a new connection. */
  survey(options?: { readonly reconnects?: boolean }): Promise<readonly ControlMember[]>;
  /** Returns the last saved list, or an empty one. */
  load(): Promise<readonly ControlMember[]>;
  /** Called after every survey, even if nothing has changed. */
  save(members: readonly ControlMember[]): Promise<void>;
}

/** Describes a running member by its URL. */
export function toMember(kind: ControlMember['kind'], url: string): ControlMember {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  return { kind, name: url.replace('http://', ''), host, isUp: true };
}

/** Room for what a store adds to a document in its response. */
const ENVELOPE_BYTES = 1024;

/** Throws PERSISTENCE_IO_ERROR if a storage that reads at most `bytesMax` could not read `json` back. */
export function checkReadableSize(json: string, bytesMax: number): void {
  if (Buffer.byteLength(json) + ENVELOPE_BYTES <= bytesMax) return;
  const message = `the change was not applied, because a broker loads at most ${bytesMax} bytes of metadata`;
  throw new BrokerError('PERSISTENCE_IO_ERROR', message);
}

/** Checks whether a storage can be changed by other brokers. */
export function isShared(storage: BrokerStorage): storage is SharedStorage {
  return 'writer' in storage;
}

/** Creates a storage that persists nothing. The state is lost when the process exits. */
export function memoryStorage(): MetaStorage {
  return {
    load: () => Promise.resolve(null),
    save: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
}
