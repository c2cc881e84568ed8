import { MARK_CHANNEL_PREFIX } from '@undermoon/cluster-meta';
import type { ReplicatedCommand } from '@undermoon/replication-stream';
import { ok, err, type Clock, type Outcome } from '@undermoon/runtime';
import type { WriteSequencer } from '../ordering/write-sequencer.ts';
import { describeError, UNAVAILABLE_ERROR } from '../protocol/error-replies.ts';
import { ReplyError } from '../protocol/reply-reader.ts';
import { KeyTracker } from './key-tracker.ts';
import type { TransferErrorCode, TransferLimits, TransferProgress } from '../transfer-types.ts';
import type { TransferEndpoint, ServerLink } from '../protocol/server-link.ts';
import type { SharedScan } from './shared-scan.ts';
import type { SharedSource } from './shared-source.ts';
import type { TailReader } from './shared-tail.ts';

export interface FollowerOptions {
  readonly server: TransferEndpoint;
  /** The connection used for scanning. */
  readonly link: ServerLink;
  readonly shared: SharedSource;
  readonly name: string;
  /** The database that `link` has selected. */
  readonly database: number;
  readonly clock: Clock;
  readonly limits: TransferLimits;
  readonly detectSwapDb: boolean;
  /** Called after a command or an invalidation has been passed to the sequencer. */
  readonly onReceived: () => void;
  readonly onLost: (reason: string) => void;
  readonly onRejected: (reason: string) => void;
}

/** The starting point of a transfer. */
export interface FollowStart {
  /** All writes after this offset will be delivered. It is `null` with client tracking, which reports only keys. */
  readonly offset: number | null;
  /** A scan that starts after that point. */
  readonly scan: SharedScan;
}

/** Writes are batched for this long, so that each one does not wake this process and the destination. */
const BATCH_WINDOW_MS = 10;

/** Feeds the source's writes to a sequencer, from the replication stream or, as a fallback, from client tracking. */
export class SourceFollower {
  readonly #options: FollowerOptions;
  #tail: TailReader | null = null;
  /** Used instead of `#tail` if the source rejects replicas. */
  #tracker: KeyTracker | null = null;
  #sequencer: WriteSequencer<unknown> | null = null;
  #isPaused = false;
  #isBatching = false;
  /** True if writes arrived within the last `BATCH_WINDOW_MS`. */
  #hasRecentWrites = false;
  #isStopped = false;
  /** An offset reported by the source, and the time since which the stream has been expected to reach it. */
  #awaited = { offset: 0, since: 0 };

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  get follows(): TransferProgress['follows'] {
    return this.#tracker === null ? 'writes' : 'keys';
  }

  /**
   * @param runId The `run_id` of the source.
   * @param isCluster True for a cluster node, which has a single database and does not replicate PUBLISH.
   */
  async open(runId: string, isCluster: boolean): Promise<Outcome<FollowStart, TransferErrorCode>> {
    const { server, name, clock, limits, link, shared, database, onLost, onRejected } =
      this.#options;
    const { tail, scan, started } = shared.join(link, runId, database, {
      ...this.#options,
      connectTimeoutMs: limits.connectTimeoutMs,
      busyTimeoutMs: limits.replyTimeoutMs,
      onCommand: (command) => this.#onCommand(command),
    });
    this.#tail = tail;
    await started;
    if (!link.isUp) {
      tail.close();
      return err('STOPPED', 'the transfer was stopped');
    }
    const offset = await (isCluster ? tail.open(null) : this.#openAtMark(tail));
    if (offset.ok) return ok({ offset: offset.value, scan });
    if (offset.code !== 'SOURCE_REFUSED' || !link.isUp) return offset;
    // Tracking starts at a different time for each transfer, so pages requested by others may be stale.
    scan.leave(link);
    tail.close();
    const onKeys = (keys: readonly string[] | null): void => this.#onKeys(keys);
    const onDown = (reason: string, isRejected: boolean): void =>
      isRejected ? onRejected(reason) : onLost(reason);
    const { detectSwapDb } = this.#options;
    this.#tracker = new KeyTracker({
      ...limits,
      server,
      name,
      clock,
      detectSwapDb,
      onDown,
      onKeys,
    });
    const opened = await this.#tracker.open();
    return opened.ok
      ? ok({ offset: null, scan })
      : err(offset.code, `${offset.message}; ${opened.message}`);
  }

  /** Starts delivering to the sequencer. Earlier writes can be ignored because its scan has not started. */
  attach(sequencer: WriteSequencer<unknown>): void {
    this.#sequencer = sequencer;
    this.#tail?.resume();
  }

  /** Pauses or resumes the stream. `isBatching` allows writes to be delayed briefly and delivered together. */
  setPaused(isPaused: boolean, isBatching: boolean): void {
    if (this.#isPaused) this.#awaited = { offset: 0, since: 0 };
    this.#isPaused = isPaused;
    this.#isBatching = isBatching;
    this.#updateFlow();
  }

  /**
   * Checks that the stream keeps up with the offsets reported by the source.
   * @returns An error message if the stream has stalled, or `null`.
   */
  checkStreamProgress(offset: number): string | null {
    const { clock, limits } = this.#options;
    const received = this.#sequencer?.receivedOffset ?? offset;
    const now = clock.monotonicMs();
    if (this.#tracker !== null || this.#isPaused || received >= this.#awaited.offset) {
      this.#awaited = { offset, since: now };
    }
    if (now - this.#awaited.since <= limits.replyTimeoutMs) return null;
    return `replication stream stalled at offset ${received}; the source reported ${this.#awaited.offset} more than ${limits.replyTimeoutMs} ms ago`;
  }

  #updateFlow(): void {
    const isStopped = this.#isPaused || (this.#isBatching && this.#hasRecentWrites);
    if (isStopped === this.#isStopped) return;
    this.#isStopped = isStopped;
    if (isStopped) this.#tail?.pause();
    else this.#tail?.resume();
  }

  #startBatchWindow(): void {
    if (this.#hasRecentWrites || !this.#isBatching) return;
    this.#hasRecentWrites = true;
    this.#options.clock.after(BATCH_WINDOW_MS, () => {
      this.#hasRecentWrites = false;
      this.#updateFlow();
    });
  }

  /** With client tracking, resolves once the sequencer knows of every write acknowledged before this call. */
  async settle(): Promise<void> {
    if ((await this.#tracker?.settle()) !== true) return;
    // A stream whose first read is still in flight is known only after the reply.
    await this.#options.link.call(['PING']);
    const streams = [...(this.#sequencer?.trackedStreams ?? [])];
    this.#sequencer?.trackedStreams?.clear();
    this.#onKeys(streams);
  }

  close(): void {
    this.#tail?.close();
    this.#tracker?.close();
  }

  #onCommand(command: ReplicatedCommand): void {
    const sequencer = this.#sequencer;
    if (sequencer === null) return;
    const { kind, offset } = command;
    const isOtherDatabase =
      this.#tail?.getDatabase(command) !== this.#options.database &&
      !/^(flushall|swapdb|function)$/i.test(command.arg(0).toString());
    if (kind !== 'write') sequencer.advanceTo(offset);
    else if (isOtherDatabase) sequencer.onOtherDatabaseCommand(command);
    else sequencer.onCommand(command);
    this.#startBatchWindow();
    this.#options.onReceived();
  }

  #onKeys(keys: readonly string[] | null): void {
    const sequencer = this.#sequencer;
    if (sequencer === null) return;
    if (keys === null) sequencer.error = 'KEYSPACE_REPLACED';
    else sequencer.onChanged(keys);
    this.#options.onReceived();
  }

  /**
   * Opens the stream at a published marker (see `SourceTail.open`). Since Redis 7, ACL users have no channels by
   * default.
   */
  async #openAtMark(tail: TailReader): Promise<Outcome<number, TransferErrorCode>> {
    const { link, database } = this.#options;
    const probe = await link.tryCall(
      ['PUBLISH', `${MARK_CHANNEL_PREFIX}probe`, ''],
      UNAVAILABLE_ERROR,
    );
    if (probe instanceof ReplyError) {
      return err('SOURCE_REFUSED', describeError('PUBLISH', link.address, probe.message));
    }
    return tail.open((channel) => void link.call(['PUBLISH', channel, `${database}`]));
  }
}
