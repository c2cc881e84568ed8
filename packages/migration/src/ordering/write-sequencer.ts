import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  type CommandFrame,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { type KeySelector, isNameSelected } from '../protocol/key-selector.ts';
import { NOT_STARTED, RecopyQueue } from './recopy-queue.ts';
import {
  findKeyWrittenToDatabase,
  parseFields,
  toPopCommand,
  translateAdd,
  withoutTrimLimit,
} from './command-rewrites.ts';
import {
  classifyCommand,
  isNoopWrite,
  onlySetsExpiry,
  readsField,
  setsExpiry,
  type StreamEffect,
  usesLexRange,
} from './stream-effect.ts';

/** A command from the source's replication stream. Valid only during the call that receives it. */
export interface StreamCommand extends CommandFrame {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  /** The source's replication offset after this command. */
  readonly offset: number;
}

/** Keys that are read atomically, at one replication offset. `keys` is rarely needed and may be decoded lazily. */
export interface Batch {
  readonly keys: readonly string[];
  /** `scanned`: keys found by SCAN. `recopy`: keys that are copied again. `part`: one part of a large value. */
  readonly kind: 'scanned' | 'recopy' | 'part';
}

/** Receives the writes for the destination, in execution order. */
export interface SequencerOutput<Values> {
  /**
   * Replays a source command on the destination. The frame is valid only during the call.
   * @param isChecked Set if the result depends on the existing value, and is wrong if a key has expired on the
   * destination.
   */
  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void;
  /** Updates the function libraries of the destination, after they changed at the source. */
  syncFunctions(): void;
  /** Looks up the keys of an unknown command and calls `onKeysFound`. The frame is valid only during the call. */
  findKeys(frame: Buffer): void;
  /** Overwrites the keys on the destination with the values of a batch. Keys without a value are deleted. */
  replace(batch: Batch, values: Values): void;
}

/**
 * The reason the sequencer stopped.
 * - `KEYSPACE_REPLACED`: the source database was flushed or swapped, so the transfer must restart.
 * - `TOO_MANY_RECOPIES`, `STREAM_TOO_FAR_AHEAD`: a limit was exceeded.
 * - `OFFSET_WENT_BACK`: a batch has a lower offset than writes received before it was requested.
 */
export type SequencerError =
  | 'KEYSPACE_REPLACED'
  | 'TOO_MANY_RECOPIES'
  | 'STREAM_TOO_FAR_AHEAD'
  | 'OFFSET_WENT_BACK';

export interface SequencerOptions<Values> {
  readonly isMoving: KeySelector;
  /** The source database. Default: 0. */
  readonly database?: number;
  /** Empties the destination database. Set it if that has no other keys, so that FLUSHDB needs no restart. */
  readonly flush?: (() => void) | undefined;
  readonly output: SequencerOutput<Values>;
  /** Maximum number of keys queued to be copied again. */
  readonly recopyKeysMax: number;
  /** Maximum size of the commands buffered behind in-flight batches. */
  readonly bufferedBytesMax: number;
  /** Larger commands are not replayed; their keys are copied again instead. */
  readonly frameBytesMax: number;
}

/** Placeholder for writes that are not replayed. It is non-empty so that they count as buffered. */
const NO_FRAME: Buffer = Buffer.alloc(1);
/** Kept small because these streams are queried during the cut-over, while clients are blocked. */
const CLAIMED_STREAMS_MAX = 256;

interface Write {
  readonly id: number;
  readonly offset: number;
  readonly effect: StreamEffect;
  /** The command's keys that belong to the transferred slots. */
  readonly keys: readonly string[];
  /** True if all of the command's keys are transferred, so that the destination can execute it. */
  readonly hasAllKeys: boolean;
  readonly frame: Buffer;
}

interface ReceivedBatch<Values> {
  readonly offset: number;
  readonly batch: Batch;
  readonly values: Values;
}

/**
 * Merges the values read from the source with its concurrent writes, ordered by replication offset, so that the
 * destination ends up identical while the source keeps serving.
 *
 * ```text
 *   source stream            w1  w2  w3  w4  w5  w6  w7 ───►
 *   batch A, read at offset          ▲ (after w3)
 *   batch B, read at offset                      ▲ (after w6)
 *
 *   sent to the destination  w1  w2  w3  A  w4  w5  w6  B  w7
 * ```
 *
 * Batch offsets never decrease. While a batch is in flight, writes up to the offset of the last received batch are
 * forwarded and later ones are buffered. A write is forwarded even if its key has not been copied yet, because a
 * later batch overwrites the result. See `StreamEffect` for writes that could leave a remnant.
 *
 * All batches must be read over one connection, all writes must be sent over one connection, and the stream must be
 * open before the scan starts.
 */
export class WriteSequencer<Values> {
  /** Nothing is sent once this is set. */
  error: SequencerError | null = null;
  /** The last stream offset received. With client tracking, the number of batches received. */
  receivedOffset: number;
  /** True if any hash may have fields with a TTL. */
  hasExpiringFields = false;
  /** True if keys may expire or be evicted on the destination. */
  hasExpiringKeys = false;
  /** Streams that consumer groups have read from. Redis 7.0 does not replicate a group's `entries-read` counter. */
  readonly claimedStreams: Set<string> = new Set();
  /** With client tracking, the streams that have been read. It is `null` otherwise. */
  readonly trackedStreams: Set<string> | null;

  readonly #options: SequencerOptions<Values>;
  readonly #hasStream: boolean;
  readonly recopies: RecopyQueue = new RecopyQueue();
  readonly #positions = new KeyPositions();
  readonly #buffered: Write[] = [];
  /** Index of the first buffered write that has not been forwarded. */
  #firstBuffered = 0;
  #bufferedBytes = 0;
  readonly #receivedBatches: ReceivedBatch<Values>[] = [];
  #batchesInFlight = 0;
  #scanBatchesOpen = 0;
  /** Number of key lookups in flight for unknown commands. */
  #keyLookups = 0;
  /** Writes up to this offset are known to precede all in-flight batches. */
  #safeOffset: number;
  /** The offset at which the scan completed, or Infinity until then. */
  #scanEndOffset = Number.POSITIVE_INFINITY;

  /** @param offset Start offset of the stream, or `null` if changes are only reported through `onChanged`. */
  constructor(offset: number | null, options: SequencerOptions<Values>) {
    this.receivedOffset = offset ?? 0;
    this.#safeOffset = this.receivedOffset;
    this.#hasStream = offset !== null;
    this.trackedStreams = this.#hasStream ? null : new Set();
    this.#options = options;
  }

  /** True if the destination will match the source at `receivedOffset` once it has executed all writes sent so far. */
  get isExact(): boolean {
    return (
      this.isScanned &&
      this.recopies.size === 0 &&
      this.#keyLookups === 0 &&
      this.#isIdle &&
      this.error === null
    );
  }

  /** True if deferred values are all that keeps the destination from matching the source at `receivedOffset`. */
  get awaitsOnlyDeferred(): boolean {
    const { size, deferred } = this.recopies;
    return (
      this.isScanned &&
      size > 0 &&
      size === deferred.size &&
      this.#keyLookups === 0 &&
      this.#bufferedBytes === 0
    );
  }

  /** True once every scanned batch has been processed. */
  get isScanned(): boolean {
    return this.#scanEndOffset < Number.POSITIVE_INFINITY && this.#scanBatchesOpen === 0;
  }

  /** Number of received batches that are waiting for the stream to reach their offset. */
  get bufferedBatchCount(): number {
    return this.#receivedBatches.length;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  onCommand(command: StreamCommand): void {
    this.receivedOffset = command.offset;
    const { bytes } = command;
    const id = resolveCommand(bytes, command);
    const keys = this.#findMovingKeys(id, command);
    const effect = keys === null ? 'unknown' : this.#classifyCommand(id, command);
    if (effect === 'keyspace' && (id !== COMMAND_ID.FLUSHDB || this.#options.flush === undefined))
      this.#fail('KEYSPACE_REPLACED');
    else if (effect === 'unknown' || effect === 'functions' || effect === 'keyspace')
      this.#addWrite(command, id, effect, []);
    else if (effect !== 'none' && keys !== null && keys.length > 0) {
      if (id === COMMAND_ID.XADD && effect !== 'unreplayable') this.#addStreamEntry(command, keys);
      else this.#addWrite(command, id, effect, keys);
    }
    this.#drain();
  }

  /** Handles a write that ran in another database. A key that it wrote into the transferred one is copied again. */
  onOtherDatabaseCommand(command: StreamCommand): void {
    const { bytes, start, end, offset } = command;
    this.receivedOffset = offset;
    const id = resolveCommand(bytes, command);
    const key = findKeyWrittenToDatabase(
      this.#options.database ?? 0,
      id,
      bytes.subarray(start, end),
    );
    if (key !== null && this.#isMoving(key)) this.#addWrite(command, id, 'unreplayable', [key]);
    this.#drain();
  }

  /** Advances the offset past a command that does not affect the transferred keys. */
  advanceTo(offset: number): void {
    this.receivedOffset = offset;
    this.#drain();
  }

  /** Receives the result of `findKeys`. */
  onKeysFound(keys: readonly string[]): void {
    this.#keyLookups -= 1;
    for (const key of keys) if (this.#isMoving(key)) this.#mark(key);
  }

  /**
   * Handles an invalidation from client tracking. An in-flight batch may contain either the old or the new values,
   * so the keys are queued only after all such batches have arrived.
   */
  onChanged(keys: readonly string[]): void {
    const moving = keys.filter((key) => this.#isMoving(key));
    if (moving.length === 0) return;
    const offset = this.receivedOffset + this.#batchesInFlight + 0.5;
    const write = {
      id: -1,
      offset,
      effect: 'unreplayable',
      hasAllKeys: false,
      frame: NO_FRAME,
    } as const;
    this.#enqueue({ ...write, keys: moving });
    this.#drain();
  }

  /** Must be called before requesting a batch of scanned keys, a part of a value, or the remainder of a batch. */
  begin(kind: Batch['kind']): void {
    this.postpone(kind);
    this.#onReadStarted();
  }

  /** Registers a batch that was split off another one and will be requested later. */
  postpone(kind: Batch['kind']): void {
    if (kind === 'scanned') this.#scanBatchesOpen += 1;
  }

  /** Must be called before requesting a postponed batch. */
  beginPostponed(): void {
    this.#onReadStarted();
  }

  /** Starts a batch of keys to copy again. Returns `null` if none are queued. */
  beginRecopy(keysMax: number): Batch | null {
    const keys = this.recopies.dequeue(keysMax);
    if (keys.length === 0) return null;
    this.#onReadStarted();
    return { keys, kind: 'recopy' };
  }

  /** Receives the values of a batch that was read at `offset`. Batches must arrive in the order they were read. */
  onBatch(batch: Batch, offset: number, values: Values): void {
    this.#onReadCompleted();
    if (this.#hasStream && offset < this.#safeOffset) this.#fail('OFFSET_WENT_BACK');
    this.#receivedBatches.push({
      offset: this.#hasStream ? offset : this.receivedOffset,
      batch,
      values,
    });
    this.#drain();
  }

  /** Handles a batch whose reply was discarded by queuing its keys to be copied again. */
  onLostBatch(batch: Batch): void {
    this.#onReadCompleted();
    if (batch.kind === 'recopy') this.recopies.requeue(batch.keys);
    if (batch.kind === 'scanned') {
      this.#scanBatchesOpen -= 1;
      for (const key of batch.keys) this.#mark(key);
    }
    this.#drain();
  }

  /** Records that the scan completed at `offset` and that every key belongs to a started batch. */
  onScanComplete(offset: number): void {
    this.#scanEndOffset = offset;
  }

  /** Queues keys whose write failed on the destination, or may have had a different result there. */
  onFailedWrite(keys: readonly string[]): void {
    for (const key of keys) this.#mark(key);
  }

  get #isIdle(): boolean {
    return (
      this.#batchesInFlight === 0 && this.#receivedBatches.length === 0 && this.#bufferedBytes === 0
    );
  }

  #classifyCommand(id: number, command: StreamCommand): StreamEffect {
    const effect = classifyCommand(id, this.#positions.count);
    const { bytes, start, end, argc, argStart, argEnd } = command;
    if (effect === 'keyspace' && isNoopWrite(bytes, start, end)) return 'none';
    if (effect === 'none' || effect === 'keyspace' || effect === 'functions') return effect;
    if (effect === 'fields') this.hasExpiringFields = true;
    if (end - start > this.#options.frameBytesMax) return 'unreplayable';
    // Replaying COPY with the DB option would write to another database of the destination.
    if (id === COMMAND_ID.COPY && argc > 4) return 'unreplayable';
    if (usesLexRange(id, bytes, command)) return 'unreplayable';
    if (setsExpiry(id, argc)) this.hasExpiringKeys = true;
    if (id !== COMMAND_ID.SET) return effect;
    if (argc === 3) return 'overwrite';
    const option = bytes.toString('latin1', argStart[3], argEnd[3]).toUpperCase();
    // All other options depend on the previous value.
    return argc === 5 && option === 'PXAT' ? 'overwrite' : effect;
  }

  /** Returns the command's keys in the transferred slots, or `null` if its key positions are unknown. */
  #findMovingKeys(id: number, command: StreamCommand): string[] | null {
    const { bytes, argStart, argEnd } = command;
    const positions = this.#positions;
    positions.count = 0;
    if (id < 0 || locateKeys(id, bytes, command, positions) < 0) return null;
    const keys: string[] = [];
    for (let i = 0; i < positions.count; i++) {
      const index = positions.indexes[i] ?? 0;
      const [start = 0, end = 0] = [argStart[index], argEnd[index]];
      if (!this.#options.isMoving(bytes, start, end)) continue;
      keys.push(bytes.toString('latin1', start, end));
    }
    return keys;
  }

  #addWrite(
    command: StreamCommand,
    id: number,
    effect: StreamEffect,
    keys: readonly string[],
  ): void {
    const { bytes, start, end, offset } = command;
    const hasAllKeys = keys.length === this.#positions.count;
    const frame =
      effect === 'unreplayable' ? NO_FRAME : withoutTrimLimit(id, bytes.subarray(start, end));
    if (id === COMMAND_ID.XCLAIM && this.claimedStreams.size < CLAIMED_STREAMS_MAX) {
      for (const key of keys) this.claimedStreams.add(key);
    }
    this.#enqueue({ id, offset, effect, keys, hasAllKeys, frame });
  }

  #addStreamEntry(command: StreamCommand, keys: readonly string[]): void {
    const { bytes, start, end, offset } = command;
    const frames = translateAdd(bytes.subarray(start, end));
    if (frames === null) return this.#addWrite(command, COMMAND_ID.XADD, 'unreplayable', keys);
    for (const [index, translated] of frames.entries()) {
      const id = index === 0 ? COMMAND_ID.XADD : -1;
      const frame = withoutTrimLimit(id, translated);
      this.#enqueue({ id, offset, effect: 'elementwise', keys, hasAllKeys: true, frame });
    }
  }

  /** Applies a write, or buffers it until the preceding batches have arrived. */
  #enqueue(write: Write): void {
    if (this.#isIdle || (this.#bufferedBytes === 0 && write.offset <= this.#dueOffset)) {
      this.#apply(write);
      return;
    }
    this.#bufferedBytes += write.frame.length;
    this.#buffered.push({ ...write, frame: Buffer.from(write.frame) });
    if (this.#bufferedBytes > this.#options.bufferedBytesMax) this.#fail('STREAM_TOO_FAR_AHEAD');
  }

  /** The highest offset that can be forwarded without overtaking a batch. */
  get #dueOffset(): number {
    const [received] = this.#receivedBatches;
    if (received !== undefined) return received.offset;
    return this.#batchesInFlight > 0 ? this.#safeOffset : Number.POSITIVE_INFINITY;
  }

  #onReadCompleted(): void {
    this.#batchesInFlight -= 1;
    if (!this.#hasStream) this.receivedOffset += 1;
  }

  #onReadStarted(): void {
    // Every write received so far precedes this request, and has been forwarded if the sequencer is idle.
    if (this.#isIdle) this.#safeOffset = this.receivedOffset;
    this.#batchesInFlight += 1;
  }

  /** Alternates between forwarding writes up to the next batch's offset and writing that batch. */
  #drain(): void {
    while (this.error === null) {
      this.#release(this.#dueOffset);
      const [received] = this.#receivedBatches;
      if (received === undefined || received.offset > this.receivedOffset) return;
      this.#receivedBatches.shift();
      this.#safeOffset = received.offset;
      const { batch, values } = received;
      if (batch.kind === 'recopy') this.recopies.settle(batch.keys);
      if (batch.kind === 'scanned') this.#scanBatchesOpen -= 1;
      this.#options.output.replace(batch, values);
    }
  }

  #release(upTo: number): void {
    for (;;) {
      const write = this.#buffered[this.#firstBuffered];
      if (write === undefined || write.offset > upTo || this.error !== null) break;
      this.#firstBuffered += 1;
      this.#bufferedBytes -= write.frame.length;
      this.#apply(write);
    }
    if (this.#firstBuffered === 0 || this.#firstBuffered < this.#buffered.length / 2) return;
    this.#buffered.splice(0, this.#firstBuffered);
    this.#firstBuffered = 0;
  }

  #apply(write: Write): void {
    const { effect, keys, hasAllKeys, frame, offset } = write;
    const { output } = this.#options;
    this.recopies.onWrite(keys);
    if (effect === 'functions') {
      output.syncFunctions();
      return;
    }
    if (effect === 'keyspace') {
      this.#options.flush?.();
      this.recopies.invalidatePartialCopies();
      return;
    }
    if (effect === 'unknown') {
      this.#keyLookups += 1;
      output.findKeys(frame);
      return;
    }
    if (
      effect === 'fields' ||
      (effect === 'elementwise' && this.hasExpiringFields && readsField(write.id))
    ) {
      this.#markFields(write);
      return;
    }
    if (effect === 'multi-key' && this.#applyAsPop(write)) return;
    if (this.recopies.hasPartialCopies && this.#applyToPartialCopy(write)) return;
    // The key will be overwritten anyway. If this write failed, the late error could invalidate the next parts.
    if (keys.every((key) => this.recopies.awaitsPartialCopy(key))) return;
    const isMultiKey = effect === 'multi-key' || !hasAllKeys;
    // A write before the end of the scan may involve a key that was deleted before SCAN found it. An unknown
    // command may have changed any key until its keys have been looked up.
    const isInSync =
      this.isScanned &&
      offset > this.#scanEndOffset &&
      this.#keyLookups === 0 &&
      !keys.some((key) => this.recopies.has(key));
    const isReplayed = effect !== 'unreplayable' && hasAllKeys && (!isMultiKey || isInSync);
    if (isReplayed) output.forward(frame, keys, effect !== 'overwrite' && this.hasExpiringKeys);
    const isSettled =
      isReplayed && (effect === 'elementwise' || effect === 'overwrite' || isInSync);
    for (const key of keys) {
      if (!isSettled || this.recopies.getPartialCopy(key) !== null) this.#mark(key);
    }
  }

  /** Queues the fields of a write to be copied again, or the entire hash if it is small. */
  #markFields({ keys: [key = ''], frame }: Write): void {
    const { recopies } = this;
    // These copies have not read anything yet.
    if (recopies.awaitsPartialCopy(key) || recopies.getPartialCopy(key)?.tracker === NOT_STARTED)
      return;
    const fields = recopies.isLarge(key) ? parseFields(frame) : null;
    if (fields === null || !recopies.staleFields.add(key, fields)) this.#mark(key);
  }

  /**
   * Replays LMOVE or RPOPLPUSH from a large list as a pop, so that only the target list is copied again.
   * @returns `false` if the write must be handled normally.
   */
  #applyAsPop(write: Write): boolean {
    const { recopies } = this;
    const [from = '', to = from] = write.keys;
    if (from === to || !recopies.isLarge(from)) return false;
    if (recopies.isLarge(to) && !recopies.has(from) && !recopies.has(to)) return false;
    const pop = toPopCommand(write.id, write.frame);
    if (pop === null) return false;
    this.#apply({ ...write, ...pop, effect: 'positional', keys: [from] });
    this.#mark(to);
    return true;
  }

  /** Handles a write to a value that is being copied in parts. Returns `false` for any other write. */
  #applyToPartialCopy({ id, effect, keys, hasAllKeys, frame }: Write): boolean {
    const [key = ''] = keys;
    const partialCopy = keys.length === 1 && hasAllKeys ? this.recopies.getPartialCopy(key) : null;
    if (partialCopy === null || effect === 'unreplayable') return false;
    // The last part sets the expiry, and an invalidated value will be overwritten.
    if (onlySetsExpiry(id) || partialCopy.isInvalidated) return true;
    // The condition of a SET, such as IFEQ, would be evaluated on an incomplete value.
    const otherwise = effect === 'elementwise' && id !== COMMAND_ID.SET ? 'forward' : 'recopy';
    const action = partialCopy.tracker?.classifyWrite(id, frame) ?? otherwise;
    if (action === 'recopy') this.#mark(key);
    else if (action !== 'skip') {
      this.#options.output.forward(action === 'forward' ? frame : action, keys, false);
    }
    return true;
  }

  #isMoving(key: string): boolean {
    return isNameSelected(this.#options.isMoving, key);
  }

  #mark(key: string): void {
    this.recopies.mark(key);
    if (this.recopies.size > this.#options.recopyKeysMax) this.#fail('TOO_MANY_RECOPIES');
  }

  #fail(error: SequencerError): void {
    this.error ??= error;
  }
}
