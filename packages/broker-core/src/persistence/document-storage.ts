import { metaStoreToJson, type ControlMember, type MetaStore } from '@undermoon/broker-api';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import { parseDump, withoutInSyncReplicas } from '../core/state/restore.ts';
import { emptyStore } from '../core/state/model.ts';
import { getLastEventId } from '../core/state/timeline.ts';
import { BrokerError, createTooNewError } from '../errors.ts';
import {
  checkReadableSize,
  type SharedStorage,
  type VersionedState,
  type Writer,
} from './meta-storage.ts';
import { SerialQueue } from './serial-queue.ts';

/** A document read from a `DocumentStore`. */
export interface StoredDocument {
  /** The document's version, or `null` if nothing has been stored yet. */
  readonly version: string | null;
  readonly dump: unknown;
  /** The raw response, for detecting cheaply that nothing has changed. */
  readonly text: string;
}

/** Stores one versioned document. Methods reject with EXTERNAL, EXTERNAL_TIMEOUT or RETRY. */
export interface DocumentStore {
  /** A description of the store for logs and error messages. */
  readonly title: string;
  /** See `SharedStorage`. It is as old as the last `get`. */
  readonly recordedMembers?: readonly ControlMember[] | undefined;
  /** Returns the document, or `null` if the store is empty. */
  get(): Promise<StoredDocument | null>;
  /** Stores the dump only if the store is empty. */
  initialise(dump: unknown): Promise<void>;
  /** Compare-and-swap. Rejects with RETRY and changes nothing if the stored version differs. */
  put(version: string, dump: unknown): Promise<void>;
  close(): Promise<void>;
}

/** Options for `DocumentStorage`. */
export interface DocumentStorageOptions {
  readonly store: DocumentStore;
  readonly enableOrderedProxy: boolean;
  /** Maximum size of a document that `store` reads. */
  readonly stateBytesMax: number;
  /** Interval between background refreshes. */
  readonly refreshIntervalSeconds: number;
  /** Time to keep retrying the store at startup. */
  readonly startTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

const START_RETRY_MS = 1000;
const SELF: Writer = { kind: 'self' };

/**
 * Stores the state as a single document in an external store, with optimistic concurrency control. Any broker may
 * write: when two writes conflict, one fails and is reapplied on top of the other. Reads refresh the state from the
 * store first.
 */
export class DocumentStorage implements SharedStorage {
  readonly writer: Writer = SELF;
  readonly ignoresPushes = true;
  readonly #options: DocumentStorageOptions;
  readonly #store: DocumentStore;
  readonly #queue = new SerialQueue();
  /** A write does not return the new version, so that is `null` until the next read. */
  current: VersionedState = { state: null, version: null };
  #text = '';
  #confirmedAt = Number.NEGATIVE_INFINITY;
  #cancelTimer: CancelTimer = () => undefined;
  #isClosed = false;
  #listener: (before: MetaStore | null, after: MetaStore) => void = () => undefined;
  #restoreListener: () => void = () => undefined;

  constructor(options: DocumentStorageOptions) {
    this.#options = options;
    this.#store = options.store;
  }

  get recordedMembers(): readonly ControlMember[] | undefined {
    return this.#store.recordedMembers;
  }

  async load(): Promise<MetaStore | null> {
    const { clock, startTimeoutMs, logger } = this.#options;
    const { title } = this.#store;
    const deadline = clock.monotonicMs() + startTimeoutMs;
    for (;;) {
      try {
        await this.#queue.read(() => this.#initialise());
        return this.current.state;
      } catch (cause) {
        if (!(cause instanceof BrokerError)) throw cause;
        if (this.#isClosed || clock.monotonicMs() >= deadline) {
          await this.close();
          const message = `${title}: ${cause.message}`;
          throw new BrokerError('STORE_UNREADABLE', message, { cause });
        }
        logger.warn(
          { store: title, reason: cause.message },
          'cannot read the metadata store; retrying',
        );
      }
      await new Promise<void>(
        (resolve) => (this.#cancelTimer = clock.after(START_RETRY_MS, resolve)),
      );
    }
  }

  refresh(ageMsMax: number): Promise<void> {
    const isFresh = this.#options.clock.monotonicMs() - this.#confirmedAt < ageMsMax;
    return isFresh ? Promise.resolve() : this.#queue.read(() => this.#read());
  }

  compareAndSwap({ version }: VersionedState, state: MetaStore): Promise<void> {
    return this.#queue.run(() => this.#write(version, state));
  }

  onChange(listener: (before: MetaStore | null, after: MetaStore) => void): void {
    this.#listener = listener;
  }

  onRestore(listener: () => void): void {
    this.#restoreListener = listener;
  }

  writerChange(): Promise<void> {
    return Promise.resolve();
  }

  announce(): void {
    const { clock, refreshIntervalSeconds, logger } = this.#options;
    if (this.#isClosed) return;
    this.#cancelTimer = clock.after(refreshIntervalSeconds * 1000, () => {
      void this.refresh(0)
        .catch((error: unknown) =>
          logger.warn({ store: this.#store.title, error }, 'metadata refresh failed'),
        )
        .then(() => this.announce());
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelTimer();
    await this.#store.close();
  }

  // Writes an empty state if the store has none, without overwriting one that another broker just wrote.
  async #initialise(): Promise<void> {
    const found = await this.#store.get();
    if (found === null || found.version === null) {
      const dump = metaStoreToJson(emptyStore(this.#options.enableOrderedProxy));
      await this.#store.initialise(dump);
    }
    await this.#read();
  }

  async #read(): Promise<void> {
    const requestedAt = this.#options.clock.monotonicMs();
    const stored = await this.#store.get();
    const found = stored ?? (await this.#restoreFromMemory());
    if (found === null) throw new BrokerError('EXTERNAL', 'the store contains no metadata');
    this.#accept(found, requestedAt);
    if (stored === null) this.#restoreListener();
  }

  // The stored state was deleted, so restore it from memory. No version can show that this copy has another broker's
  // last change, so it is treated like a backup.
  async #restoreFromMemory(): Promise<StoredDocument | null> {
    const { state } = this.current;
    if (state === null) return null;
    const { title } = this.#store;
    this.#options.logger.error(
      { store: title },
      'metadata is missing from the store; restoring it from memory',
    );
    await this.#store.initialise(metaStoreToJson(withoutInSyncReplicas(state)));
    return this.#store.get();
  }

  #accept(found: StoredDocument, requestedAt: number): void {
    const before = this.current.state;
    let state = before;
    if (found.text !== this.#text) {
      const parsed = parseDump(found.dump);
      if (!parsed.ok) {
        if (parsed.code === 'INVALID_META_VERSION')
          throw createTooNewError('the stored metadata', parsed.message);
        throw new BrokerError('EXTERNAL', `the store contains invalid metadata: ${parsed.message}`);
      }
      // Reading back this broker's own write is not a change.
      if (before === null || serialize(before) !== serialize(parsed.value)) state = parsed.value;
      this.#text = found.text;
    }
    this.current = { state, version: found.version };
    this.#confirmedAt = requestedAt;
    if (state !== null && state !== before) this.#listener(before, state);
  }

  async #write(version: string | null, state: MetaStore): Promise<void> {
    if (version === null) {
      throw new BrokerError('EMPTY_EXTERNAL_VERSION', 'the store returned no version');
    }
    const dump = metaStoreToJson(state);
    checkReadableSize(JSON.stringify(dump), this.#options.stateBytesMax);
    const requestedAt = this.#options.clock.monotonicMs();
    try {
      await this.#store.put(version, dump);
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code === 'RETRY') throw error;
      if (!(await this.#wasWritten(state, version))) throw error;
    }
    this.current = { state, version: null };
    this.#text = '';
    this.#confirmedAt = requestedAt;
  }

  // Checks whether a write that got no response was applied anyway.
  async #wasWritten(state: MetaStore, versionBefore: string): Promise<boolean> {
    try {
      await this.#read();
    } catch (error) {
      if (error instanceof BrokerError) return false;
      throw error;
    }
    const { state: stored, version } = this.current;
    return version !== versionBefore && stored !== null && serialize(stored) === serialize(state);
  }
}

// The last ID stands for the timeline, which is larger than most metadata, and which a store may have shortened.
function serialize(state: MetaStore): string {
  return JSON.stringify([
    metaStoreToJson({ ...state, timeline: undefined }),
    getLastEventId(state),
  ]);
}
