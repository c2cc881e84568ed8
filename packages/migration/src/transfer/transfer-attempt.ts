import type { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { err, ok, type Clock, type Outcome } from '@undermoon/runtime';
import {
  WriteSequencer,
  type Batch,
  type SequencerOutput,
  type SequencerError,
} from '../ordering/write-sequencer.ts';
import type { BatchValues } from '../source/read-batch.ts';
import { readRole, ReplyReader, ReplyError } from '../protocol/reply-reader.ts';
import type { ValuePart } from '../large-values/large-value-copier.ts';
import { writeBatch } from '../destination/write-batch.ts';
import { RateController } from '../pacing/rate-controller.ts';
import type {
  FinishOptions,
  TransferErrorCode,
  TransferLimits,
  TransferProgress,
  TransferSpeed,
} from '../transfer-types.ts';
import { DestinationWriter } from '../destination/destination-writer.ts';
import { fetchTargetFormat } from '../destination/dump-format.ts';
import { describeError, quoteKey } from '../protocol/error-replies.ts';
import { EvictionMonitor } from '../destination/eviction-monitor.ts';
import { FunctionSync } from '../destination/function-sync.ts';
import type { KeyOwner } from '../import/key-owners.ts';
import { OwnedWrites } from '../import/owned-writes.ts';
import { ServerLink, findUnresponsive, type TransferEndpoint } from '../protocol/server-link.ts';
import { createLatencyProbe } from '../pacing/latency-probe.ts';
import type { SharedSource } from '../source/shared-source.ts';
import { SourceFollower, type FollowStart } from '../source/source-follower.ts';
import { SourceReader } from '../source/source-reader.ts';
import { fetchSourceInfo, type SourceInfo } from '../source/source-info.ts';
import { WriteTranslator } from '../destination/write-translator.ts';
import { type KeySelector, isNameSelected } from '../protocol/key-selector.ts';
import { selectDatabase } from '../protocol/select-database.ts';
import type { ExpiryEvents } from './expiry-events.ts';

export interface AttemptOptions {
  readonly source: TransferEndpoint;
  readonly shared: SharedSource;
  readonly destination: TransferEndpoint;
  readonly isMoving: KeySelector;
  readonly database: number;
  readonly destinationDatabase: number;
  /** True if all keys of the destination database come from this transfer. */
  readonly ownsDatabase: boolean;
  readonly owner: KeyOwner | null;
  readonly isRestart: boolean;
  /** Client name of the connections to the destination. Transfers are fenced by killing connections with this name. */
  readonly name: string;
  readonly sourceName: string;
  readonly clock: Clock;
  readonly limits: TransferLimits;
  readonly detectSwapDb: boolean;
  readonly expiries: Pick<ExpiryEvents, 'isEnabled' | 'check'> | undefined;
  readonly isAllowed: () => Promise<boolean>;
  readonly onLibraryReplaced: (library: string) => void;
}

/** The reason an attempt ended. Unless `isFinal` is set, a retry may succeed. */
export interface AttemptEnd {
  readonly code: TransferErrorCode;
  readonly message: string;
  readonly isFinal: boolean;
}

/** A call of `finish` that is waiting for the transfer to reach a source offset. */
interface Finishing {
  readonly offset: number;
  readonly settle: () => void;
  /** Called when only deferred values are left. Ends the call and returns `false` if no time is left. */
  readonly extend: () => boolean;
  /** Each deferred value is copied once per call, in case clients are still writing to it. */
  readonly released: Set<string>;
}

const SEQUENCER_ERRORS: Readonly<Record<SequencerError, AttemptEnd>> = {
  KEYSPACE_REPLACED: {
    code: 'SOURCE_LOST',
    message: 'the source database was flushed or swapped',
    isFinal: false,
  },
  TOO_MANY_RECOPIES: {
    code: 'TOO_BUSY',
    message: 'the number of keys to copy again exceeds recopyKeysMax',
    isFinal: false,
  },
  STREAM_TOO_FAR_AHEAD: {
    code: 'TOO_BUSY',
    message: 'too many source writes were buffered while waiting for values',
    isFinal: false,
  },
  OFFSET_WENT_BACK: {
    code: 'SOURCE_REFUSED',
    message: 'the source reported an offset behind its replication stream',
    isFinal: true,
  },
};

/** A transfer is ready when at most this many keys remain, which take a few milliseconds to copy. */
const READY_KEYS_MAX = 64;
const READY_BYTES_MAX = 256 * 1024;
const OFFSET_INTERVAL_MS = 250;
const SOURCE_RESTARTED = 'the source was restarted and may have lost data';
const MIB = 1024 * 1024;
/**
 * Limits on the commands buffered behind in-flight batches. The stream is paused at the first limit, so the second
 * is rarely reached.
 */
const BUFFERED_PAUSE_BYTES = 8 * MIB;
const BUFFERED_BYTES_MAX = 128 * MIB;
const FRAME_BYTES_MAX = 4 * MIB;
/** The stream is paused while the destination's backlog exceeds this multiple of `windowBytes`. */
const TAIL_PAUSE_WINDOWS = 2;

/** One attempt to transfer slots. It ends at the first failure and sends nothing afterwards. */
export class TransferAttempt implements SequencerOutput<BatchValues | ValuePart> {
  readonly ended: Promise<AttemptEnd>;
  /** Resolves when every key has been copied once and the remaining lag is small. */
  readonly ready: Promise<void>;
  isReady = false;
  /** The result of `ended`, or `null` while the attempt is running. */
  end: AttemptEnd | null = null;
  readonly #options: AttemptOptions;
  readonly #source: ServerLink;
  readonly #destination: ServerLink;
  readonly #translator: WriteTranslator;
  readonly #writer: DestinationWriter;
  readonly #owned: OwnedWrites | null;
  readonly #evictions: EvictionMonitor;
  readonly #functions: FunctionSync;
  readonly #follower: SourceFollower;
  readonly #rate: RateController;
  #sequencer: WriteSequencer<BatchValues | ValuePart> | null = null;
  #reader: SourceReader | null = null;
  #settleEnd: (end: AttemptEnd) => void = () => undefined;
  #settleReady: () => void = () => undefined;
  #halted: Promise<void> | null = null;
  #isPaused = false;
  /** Set when the transfer has finished; the destination must not be modified until `resume`. */
  #isSealed = false;
  #isStepDue = false;
  #finishing: Finishing | null = null;
  /** The keys that may expire before the destination gets their last write. Empty unless `expiries` wants them. */
  #expiring = new Set<string>();

  #clientId = '';
  #sourceOffset = 0;
  #keysTotal = 0;
  #keysCopied = 0;
  #bytesSent = 0;
  #recopies = 0;
  #copiedWhenReady: number | null = null;

  constructor(options: AttemptOptions) {
    this.#options = options;
    this.ended = new Promise((resolve) => (this.#settleEnd = resolve));
    this.ready = new Promise((resolve) => (this.#settleReady = resolve));
    const { source, destination, clock, name, sourceName } = options;
    const reading = { ...options, name: sourceName };
    this.#source = this.#createLink(source, sourceName, 'SOURCE');
    this.#destination = this.#createLink(destination, name, 'DESTINATION');
    this.#functions = new FunctionSync(this.#source, this.#destination, options.onLibraryReplaced);
    const onRejected = (reason: string): void =>
      this.#fail('DESTINATION_REFUSED', `destination error: ${reason}`, true);
    this.#evictions = new EvictionMonitor(this.#destination, onRejected);
    this.#translator = new WriteTranslator();
    this.#writer = new DestinationWriter(
      this.#destination,
      {
        onFailed: (keys) => this.#sequencer?.onFailedWrite(keys),
        onRejected,
        onProgress: () => this.#step(),
      },
      this.#translator,
    );
    this.#owned = options.owner && new OwnedWrites(options.owner, options.isRestart);
    const watched = [
      { link: this.#source, transfers: options.shared, probe: createLatencyProbe(source, reading) },
      {
        link: this.#destination,
        transfers: this.#destination,
        probe: createLatencyProbe(destination, options),
        isDestination: true,
      },
    ];
    this.#rate = new RateController(clock, watched, () => this.#step());
    this.#follower = new SourceFollower({
      ...reading,
      server: source,
      link: this.#source,
      onReceived: () => this.#stepSoon(),
      onLost: (reason) => this.#fail('SOURCE_LOST', reason, false),
      onRejected: (reason) => this.#reject(reason),
    });
  }

  get #isEnded(): boolean {
    return this.end !== null;
  }

  /** True once every key of the source has been seen, and those that it no longer has are deleted. */
  get #isScanned(): boolean {
    return this.#sequencer?.isScanned === true && this.#owned?.hasStaleKeys !== true;
  }

  get progress(): Omit<TransferProgress, 'restarts'> {
    const sequencer = this.#sequencer;
    const { follows } = this.#follower;
    const received = follows === 'writes' ? sequencer?.receivedOffset : undefined;
    const behind = Math.max(0, this.#sourceOffset - (received ?? this.#sourceOffset));
    // Count each pending key as one byte, so that the lag is 0 only when nothing is left.
    const keysLeft = (sequencer?.recopies.size ?? 0) + (sequencer?.recopies.staleFields.bytes ?? 0);
    const selected = this.#reader?.keys.selectedCount ?? 0;
    return {
      phase: sequencer === null ? 'connecting' : this.#isScanned ? 'following' : 'copying',
      // Keys at the boundary of two scan partitions can be listed twice.
      keysListed: Math.min(this.#reader?.keys.scannedCount ?? 0, this.#keysTotal),
      keysTotal: this.#keysTotal,
      keysQueued: this.#isScanned ? 0 : Math.max(0, selected - this.#keysCopied),
      keysCopied: this.#keysCopied,
      bytesSent: this.#bytesSent,
      lagBytes: behind + (sequencer?.bufferedBytes ?? 0) + this.#writer.inFlightBytes + keysLeft,
      follows,
      recopies: this.#recopies,
      largeValues: this.#reader?.large.copiedCount ?? 0,
      deferredValues: sequencer?.recopies.deferred.size ?? 0,
      largeBytesLeft: this.#reader?.large.bytesLeft ?? 0,
      unresponsive: findUnresponsive([this.#source, this.#destination]),
    };
  }

  /** Connects and starts the transfer. Any failure ends the attempt. */
  async begin(): Promise<void> {
    const [from, to] = await Promise.all([this.#source.open(), this.#destination.open()]);
    const [end, opened] = from.ok ? (['DESTINATION', to] as const) : (['SOURCE', from] as const);
    if (!opened.ok) {
      const isRejected = opened.code === 'REFUSED';
      return this.#fail(`${end}_${isRejected ? 'REFUSED' : 'LOST'}`, opened.message, isRejected);
    }
    this.#clientId = (await this.#destination.call(['CLIENT', 'ID'])).slice(1);
    if (!(await this.#options.isAllowed())) {
      return this.#fail(
        'DESTINATION_REFUSED',
        'the destination does not expect this transfer',
        true,
      );
    }
    const { database, destinationDatabase, isMoving } = this.#options;
    const lack = await selectDatabase(this.#destination, destinationDatabase);
    if (lack !== null) return this.#fail('DESTINATION_REFUSED', lack, true);
    if (database !== 0) await this.#source.call(['SELECT', `${database}`]);
    const sourceInfo = await fetchSourceInfo(this.#source);
    const { runId, isCluster } = sourceInfo;
    const { runId: expectedRunId = runId } = this.#options.source;
    if (runId !== expectedRunId) return this.#fail('SOURCE_LOST', SOURCE_RESTARTED, false);
    this.#translator.format = await fetchTargetFormat(this.#source, this.#destination, isMoving);
    const followed = await this.#follower.open(runId, isCluster);
    if (!followed.ok) {
      return this.#fail(followed.code, followed.message, followed.code === 'SOURCE_REFUSED');
    }
    await this.#functions.sync();
    await this.#startReading(followed.value, sourceInfo);
  }

  /** Applies all writes up to the current source offset, then stops writing. Check `end` if the result is an error. */
  async finish({
    timeoutMs,
    deferredTimeoutMs = timeoutMs,
  }: FinishOptions): Promise<Outcome<void, TransferErrorCode>> {
    const { clock } = this.#options;
    const startedAt = clock.monotonicMs();
    let settle: (isDone: boolean) => void = () => undefined;
    const done = new Promise<boolean>((resolve) => (settle = resolve));
    let cancel = clock.after(timeoutMs, () => settle(false));
    const state = { isAwaited: true, isExtended: false };
    const extend = (): boolean => {
      const leftMs = startedAt + deferredTimeoutMs - clock.monotonicMs();
      if (leftMs <= 0) settle(false);
      else if (!state.isExtended) {
        cancel();
        cancel = clock.after(leftMs, () => settle(false));
      }
      state.isExtended = true;
      return leftMs > 0;
    };
    this.#fetchFinalOffset((offset) => {
      if (state.isAwaited)
        this.#finishing = { offset, settle: () => settle(true), extend, released: new Set() };
      this.#step();
    });
    const isDone = await Promise.race([done, this.ended.then(() => false)]);
    cancel();
    state.isAwaited = false;
    this.#finishing = null;
    if (isDone) return ok(undefined);
    if (!state.isExtended)
      return err('TIMED_OUT', `the transfer did not catch up within ${timeoutMs} ms`);
    const [key] = this.#sequencer?.recopies.deferred ?? [];
    const value = key === undefined ? 'a large value' : quoteKey(key);
    return err(
      'VALUE_TOO_BUSY',
      `Cannot copy ${value} in time: its writes cannot be replayed, so it has to be copied while they are blocked. Stop writing to it for a while, or make it smaller.`,
    );
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#isSealed = false;
    this.#step();
  }

  setSpeed(speed: TransferSpeed): void {
    this.#rate.speed = speed;
  }

  /** Ends the attempt. Resolves when none of its commands can still execute on the destination. */
  halt(): Promise<void> {
    this.#fail('STOPPED', 'the transfer was stopped', true);
    return (this.#halted ??= this.#destination.drainAndClose(this.#clientId));
  }

  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void {
    const recopied = this.#owned?.admitCommand(frame, keys) ?? null;
    this.#noteExpiring(keys);
    if (recopied === null) this.#writer.forward(frame, keys, isChecked);
    else this.#sequencer?.onFailedWrite(recopied);
  }

  syncFunctions(): void {
    void this.#functions.sync().then(() => this.#step());
  }

  findKeys(frame: Buffer): void {
    this.#reader?.findKeys(frame);
  }

  replace(batch: Batch, values: BatchValues | ValuePart): void {
    if ('copier' in values) return this.#writePart(batch, values);
    const { expiries, clock, limits } = this.#options;
    if (expiries?.isEnabled === true) {
      const arrivesBy = clock.now() + limits.replyTimeoutMs;
      values.expiries?.forEach(
        (at, i) => at >= 0 && at < arrivesBy && this.#expiring.add(values.frames.key(i)),
      );
    }
    const write = writeBatch(
      values,
      (size) => this.#writer.buffer(size),
      this.#owned?.admit.bind(this.#owned),
    );
    const count = values.frames.count - write.otherKeys.length;
    this.#keysCopied += count;
    if (batch.kind === 'recopy') this.#recopies += values.frames.count;
    this.#recordSent(write.length);
    this.#writer.replace(write, () => batch.keys);
    this.#sequencer?.onFailedWrite(write.otherKeys);
  }

  #noteExpiring(keys: readonly string[]): void {
    if (this.#options.expiries?.isEnabled === true) for (const key of keys) this.#expiring.add(key);
  }

  /** Returns the function to call once the destination has executed all writes so far. */
  #takeExpiring(): () => void {
    const keys = this.#expiring;
    if (keys.size === 0) return () => undefined;
    this.#expiring = new Set();
    return () => this.#options.expiries?.check(this.#options.database, keys);
  }

  #writePart(batch: Batch, part: ValuePart): void {
    this.#noteExpiring(batch.keys);
    try {
      for (const frame of this.#reader?.large.buildWrites(part) ?? []) {
        if (this.#owned?.admit(part.copier.name, 'value') === false) return;
        this.#recordSent(frame.length, part.copier.charge(frame.length));
        this.#writer.forward(frame, batch.keys, part.copier.needsExistingKey);
        part.copier.needsExistingKey = false;
      }
    } catch (error) {
      // A part is parsed when the stream reaches its offset, so the link cannot catch this error.
      if (!(error instanceof ReplyError)) throw error;
      this.#reject(describeError('Reading a large value', this.#source.address, error.message));
    }
  }

  #recordSent(bytes: number, charged = bytes): void {
    this.#bytesSent += bytes;
    this.#rate.charge(charged);
  }

  async #startReading({ offset, scan }: FollowStart, sourceInfo: SourceInfo): Promise<void> {
    const { isMoving, limits, database, ownsDatabase } = this.#options;
    const mayEvict = await this.#evictions.begin(this.#source);
    this.#keysTotal = sourceInfo.keysTotal;
    const onFlushFailed = (): void => this.#fail('DESTINATION_LOST', 'FLUSHDB failed', false);
    const sequencer = new WriteSequencer<BatchValues | ValuePart>(offset, {
      isMoving,
      database,
      flush: ownsDatabase ? () => this.#writer.flush(onFlushFailed) : undefined,
      output: this,
      recopyKeysMax: limits.recopyKeysMax,
      bufferedBytesMax: BUFFERED_BYTES_MAX,
      frameBytesMax: FRAME_BYTES_MAX,
    });
    sequencer.hasExpiringKeys = mayEvict;
    this.#reader = new SourceReader({
      link: this.#source,
      scan,
      sequencer,
      isMoving,
      database,
      ...sourceInfo,
      onLookups: this.#options.shared.onLookups,
      valueBytesMax: limits.valueBytesMax,
      evicting: this.#evictions.isTolerated ? this.#writer : null,
      fetchOffset: (onOffset) => this.#fetchOffset(onOffset),
      onRejected: (reason) => this.#reject(reason),
      onTooLarge: (reason) => this.#fail('VALUE_TOO_LARGE', reason, true),
      onProgress: () => this.#step(),
    });
    this.#sequencer = sequencer;
    this.#follower.attach(sequencer);
    this.#followOffset();
    void this.#rate.run();
    this.#step();
  }

  #stepSoon(): void {
    if (this.#isStepDue) return;
    this.#isStepDue = true;
    queueMicrotask(() => {
      this.#isStepDue = false;
      this.#step();
    });
  }

  /** Advances the transfer as far as possible. Must be called after every reply or stream event. */
  #step(): void {
    const sequencer = this.#sequencer;
    if (sequencer === null || this.#isEnded || this.#isSealed) return;
    if (sequencer.error !== null) {
      const { code, message, isFinal } = SEQUENCER_ERRORS[sequencer.error];
      this.#fail(code, message, isFinal);
      return;
    }
    const conflict = this.#options.owner?.conflict ?? null;
    if (conflict !== null) return this.#fail('DESTINATION_REFUSED', conflict, true);
    if (this.#owned !== null) this.#stepOwned(this.#owned, sequencer);
    this.#applyBackpressure();
    if (this.#finishing !== null) this.#releaseDeferred(sequencer, this.#finishing);
    const { windowBytes } = this.#options.limits;
    while (
      this.#mayRead() &&
      this.#writer.inFlightBytes < windowBytes &&
      this.#reader?.next(this.#rate.isGentle)
    );
    if (!this.#isScanned) return;
    if (!this.isReady) this.#checkReady(sequencer);
    const finishing = this.#finishing;
    if (finishing === null || sequencer.receivedOffset < finishing.offset) return;
    if (sequencer.isExact) this.#reader?.large.recountGroups(finishing.offset);
    if (!sequencer.isExact || !this.#writer.isIdle || !this.#functions.isIdle) return;
    this.#isSealed = true;
    this.#takeExpiring()();
    this.#applyBackpressure();
    this.#evictions.check(finishing.settle);
  }

  #stepOwned(owned: OwnedWrites, sequencer: WriteSequencer<BatchValues | ValuePart>): void {
    const { isScanned, recopies } = sequencer;
    if (this.#writer.isIdle) owned.release(recopies);
    const { isMoving } = this.#options;
    const requested = owned.takeRequested(recopies);
    sequencer.onFailedWrite(requested.filter((key) => isNameSelected(isMoving, key)));
    if (!isScanned || !owned.hasStaleKeys) return;
    void owned
      .deleteStaleKeys(this.#destination, this.#writer, recopies, () => this.#isEnded)
      .then((isDone) => isDone && this.#step());
  }

  /** Waits until all other writes have been executed, since any of them could invalidate a deferred value again. */
  #releaseDeferred(sequencer: WriteSequencer<BatchValues | ValuePart>, finishing: Finishing): void {
    const { offset, released } = finishing;
    if (sequencer.receivedOffset < offset || !sequencer.awaitsOnlyDeferred) return;
    if (!this.#writer.isIdle || !finishing.extend()) return;
    for (const key of sequencer.recopies.deferred)
      if (!released.has(key) && sequencer.recopies.release(key)) released.add(key);
  }

  /** Marks the attempt as ready once every key has been copied or deferred and the remaining lag is small. */
  #checkReady({ recopies }: WriteSequencer<BatchValues | ValuePart>): void {
    const copied = this.#recopies + (this.#reader?.large.copiedCount ?? 0);
    // The keys queued at the end of the scan are mostly non-strings that have not been copied yet.
    this.#copiedWhenReady ??= copied + recopies.size;
    const deferredCount = recopies.deferred.size;
    const isBehind =
      copied + deferredCount < this.#copiedWhenReady && recopies.size > deferredCount;
    if (isBehind || this.#reader?.large.endFirstRound() === false) return;
    // Stop throttling: to converge, the transfer must outpace the writes that invalidate copied keys.
    this.#rate.stop();
    if (recopies.size - deferredCount > READY_KEYS_MAX || recopies.awaitsLargeValue) return;
    if (this.progress.lagBytes > READY_BYTES_MAX) return;
    this.isReady = true;
    this.#checkDestination();
  }

  #mayRead(): boolean {
    // A busy destination rejects the values, and all of them would have to be copied again.
    if (this.#destination.isBusy) return false;
    if (this.#finishing === null && this.#owned?.isBlockingOthers === true) return false;
    return this.#finishing !== null || (!this.#isPaused && this.#rate.mayRead());
  }

  /** Applies backpressure to the replication stream while too many of its commands are pending. */
  #applyBackpressure(): void {
    const sequencer = this.#sequencer;
    if (sequencer === null) return;
    const limit = TAIL_PAUSE_WINDOWS * this.#options.limits.windowBytes;
    const isFull =
      sequencer.bufferedBytes > BUFFERED_PAUSE_BYTES || this.#writer.inFlightBytes > limit;
    const isAwaited =
      sequencer.bufferedBatchCount > 0 || this.#finishing !== null || !this.#rate.isGentle;
    this.#follower.setPaused(this.#isSealed || isFull, !isAwaited);
  }

  #fetchOffset(onOffset: (offset: number) => void): void {
    this.#source.send(encodeCommand(['ROLE']), (bytes, start) => {
      const offset = readRole(new ReplyReader(bytes, start));
      if (offset === null) return this.#reject('the server is not a master');
      this.#sourceOffset = offset;
      onOffset(offset);
    });
  }

  /** Fetches a source offset that covers every write acknowledged so far. */
  #fetchFinalOffset(onOffset: (offset: number) => void): void {
    if (this.#follower.follows === 'writes') return this.#fetchOffset(onOffset);
    // Client tracking does not report changes to functions.
    void Promise.all([this.#follower.settle(), this.#functions.sync()]).then(() => onOffset(0));
  }

  #followOffset(): void {
    if (this.#isEnded) return;
    this.#sequencer?.recopies.elapse(OFFSET_INTERVAL_MS);
    // Doubles as a keepalive for the otherwise idle destination connection.
    this.#checkDestination();
    this.#fetchOffset((offset) => {
      const stall = this.#follower.checkStreamProgress(offset);
      if (stall !== null) return this.#fail('SOURCE_LOST', stall, false);
      this.#options.clock.after(OFFSET_INTERVAL_MS, () => this.#followOffset());
    });
  }

  /** Resolves `ready` only after verifying that the destination has not evicted any transferred keys. */
  #checkDestination(): void {
    const { isReady } = this;
    const onIntact = (): unknown => isReady && !this.#isEnded && this.#settleReady();
    const checkExpiring = this.#takeExpiring();
    this.#destination.send(encodeCommand(['PING']), () => {
      checkExpiring();
      this.#evictions.check(onIntact);
      // This may be the first reply after the destination was busy.
      this.#step();
    });
  }

  #reject(reason: string): void {
    this.#fail('SOURCE_REFUSED', `source error: ${reason}`, true);
  }

  #fail(code: TransferErrorCode, message: string, isFinal: boolean): void {
    if (this.#isEnded) return;
    this.end = { code, message, isFinal };
    this.#rate.end();
    this.#follower.close();
    this.#source.destroy();
    this.#settleEnd(this.end);
  }

  #createLink(server: TransferEndpoint, name: string, side: 'SOURCE' | 'DESTINATION'): ServerLink {
    const { clock, limits } = this.#options;
    const isWriter = side === 'DESTINATION';
    const onDown = (reason: string, isRejected: boolean): void => {
      if (isRejected) this.#fail(`${side}_REFUSED`, `${side.toLowerCase()} error: ${reason}`, true);
      else this.#fail(`${side}_LOST`, isWriter ? this.#writer.explain(reason) : reason, false);
    };
    return new ServerLink({ ...limits, server, name, requiresName: isWriter, clock, onDown });
  }
}
