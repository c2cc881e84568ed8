import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  type CommandFrame,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { keySlot, slotOfName } from '@undermoon/slots';
import { RecopyQueue } from './recopy-queue.ts';
import {
  findKeyWrittenToDatabase0,
  isReplayableAdd,
  popOf,
  withoutTrimLimit,
} from './restated-writes.ts';
import {
  effectOf,
  isIdleWrite,
  onlySetsExpiry,
  readsField,
  setsExpiry,
  type StreamEffect,
} from './stream-effect.ts';

/** A command of the source's replication stream. It is only valid during the call. */
export interface StreamCommand extends CommandFrame {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
  /** The replication offset of the source after this command. */
  readonly offset: number;
}

/** Keys whose values are read at the source together, at one point of its stream. Their names are seldom needed. */
export interface Batch {
  readonly keys: readonly string[];
  /** Keys that SCAN listed, keys that are copied again, or a piece of one value. */
  readonly kind: 'listed' | 'again' | 'piece';
}

/** Gets the writes for the destination, in the order in which it has to execute them. */
export interface CopyOutput<Values> {
  /**
   * Sends a command of the source to the destination. The frame is only valid during the call. `isChecked`: the
   * result depends on what is at the destination. If one of the keys has expired there by then, the result is wrong.
   */
  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void;
  /** Updates the function libraries of the destination, after they changed at the source. */
  syncFunctions(): void;
  /** Finds out which keys the command has, and calls `onKeysFound`. The frame is only valid during the call. */
  findKeys(frame: Buffer): void;
  /** Replaces the keys at the destination by the values of a batch. A key without a value is deleted. */
  replace(batch: Batch, values: Values): void;
}

/**
 * Why the copy cannot go on. `EVERYTHING_CHANGED`: the source was emptied, so the copy has to begin again.
 * `TOO_MANY_RECOPIES` and `STREAM_TOO_FAR_AHEAD`: a limit was reached. `OFFSET_WENT_BACK`: the source says that it
 * read values before writes that had come when it was asked for them.
 */
export type OrderFault =
  | 'EVERYTHING_CHANGED'
  | 'TOO_MANY_RECOPIES'
  | 'STREAM_TOO_FAR_AHEAD'
  | 'OFFSET_WENT_BACK';

export interface CopyOrderOptions<Values> {
  readonly isMoving: (slot: number) => boolean;
  readonly output: CopyOutput<Values>;
  /** How many keys may have to be copied again. */
  readonly recopyKeysMax: number;
  /** How many bytes of commands may wait for a batch. */
  readonly heldBytesMax: number;
  /** The keys of a larger command are copied again instead of sending the command. */
  readonly frameBytesMax: number;
}

/** For writes that are not sent. They only have to leave a trace, so that they are not overlooked. */
const NO_FRAME: Buffer = Buffer.alloc(1);
/** Clients wait while these streams are asked about, so there must not be many. */
const CLAIMED_STREAMS_MAX = 256;

interface Write {
  readonly id: number;
  readonly offset: number;
  readonly effect: StreamEffect;
  /** The keys of the command that are being moved. */
  readonly keys: readonly string[];
  /** Whether the command has no other keys, so that the destination can execute it. */
  readonly isWhole: boolean;
  readonly frame: Buffer;
}

interface Answer<Values> {
  readonly offset: number;
  readonly batch: Batch;
  readonly values: Values;
}

/**
 * Puts what is read from the source and what is written there meanwhile into one order that makes the destination's
 * copy exact, while the source goes on serving.
 *
 * ```text
 *   stream of the source     w1  w2  w3  w4  w5  w6  w7 ───►
 *   batch A, read at offset          ▲ (after w3)
 *   batch B, read at offset                      ▲ (after w6)
 *
 *   to the destination       w1  w2  w3  A  w4  w5  w6  B  w7
 * ```
 *
 * Offsets of batches only rise. So while one is on its way, the stream is passed on up to the offset of the last one that
 * came, and the rest is held. A write is passed on whether its key was copied or not; if not, a later batch replaces
 * what it made. See `StreamEffect` for writes of which something could remain.
 *
 * One connection has to read all batches, one has to carry all writes, and the stream has to be followed before the first key
 * is listed.
 */
export class CopyOrder<Values> {
  /** Once it is set, nothing more is sent. */
  fault: OrderFault | null = null;
  /** The offset up to which the stream has arrived. Without a stream, the number of batches that have come. */
  arrivedOffset: number;
  /** Whether a hash may have fields that expire. */
  hasExpiringFields = false;
  /** Whether a key may expire at the destination, or be evicted there. */
  hasExpiringKeys = false;
  /** Streams from which groups have read. Redis 7.0 passes that on without the groups' counts of read entries. */
  readonly claimedStreams: Set<string> = new Set();

  readonly #options: CopyOrderOptions<Values>;
  readonly #hasStream: boolean;
  readonly recopies: RecopyQueue = new RecopyQueue();
  readonly #positions = new KeyPositions();
  readonly #held: Write[] = [];
  /** The commands before this index have been sent. */
  #firstHeld = 0;
  #heldBytes = 0;
  readonly #answers: Answer<Values>[] = [];
  #batchesAsked = 0;
  #scanBatchesOpen = 0;
  /** For how many commands the keys are still being found out. */
  #searches = 0;
  /** While batches are on their way: writes up to this offset come before all of them. */
  #sureOffset: number;
  /** When all keys had been listed; Infinity: they have not. */
  #listedOffset = Number.POSITIVE_INFINITY;

  /** `offset`: where the stream begins. Null: there is none, and only `onChanged` tells what clients write. */
  constructor(offset: number | null, options: CopyOrderOptions<Values>) {
    this.arrivedOffset = offset ?? 0;
    this.#sureOffset = this.arrivedOffset;
    this.#hasStream = offset !== null;
    this.#options = options;
  }

  /**
   * Whether the destination has the same data as the source had at `arrivedOffset`, once it has executed all writes.
   */
  get isExact(): boolean {
    return (
      this.isScanned &&
      this.recopies.size === 0 &&
      this.#searches === 0 &&
      this.#isIdle &&
      this.fault === null
    );
  }

  /** Whether every key was copied at least once. */
  get isScanned(): boolean {
    return this.#listedOffset < Number.POSITIVE_INFINITY && this.#scanBatchesOpen === 0;
  }

  /** How many batches wait until the stream arrives at the offset where they were read. */
  get heldBatchCount(): number {
    return this.#answers.length;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  onCommand(command: StreamCommand): void {
    this.arrivedOffset = command.offset;
    const { bytes } = command;
    const id = resolveCommand(bytes, command);
    const keys = this.#movingKeys(id, command);
    const effect = keys === null ? 'unknown' : this.#effectOf(id, command);
    if (effect === 'everything') this.#fail('EVERYTHING_CHANGED');
    else if (effect === 'unknown' || effect === 'functions') this.#take(command, id, effect, []);
    else if (effect !== 'none' && keys !== null && keys.length > 0) {
      const isUnsure =
        id === COMMAND_ID.XADD && !isReplayableAdd(bytes.subarray(command.start, command.end));
      this.#take(command, id, isUnsure ? 'unsure' : effect, keys);
    }
    this.#proceed();
  }

  /** Handles a write that ran in another database. A key that it wrote into database 0 is copied again. */
  onOtherDatabaseCommand(command: StreamCommand): void {
    const { bytes, start, end, offset } = command;
    this.arrivedOffset = offset;
    const id = resolveCommand(bytes, command);
    const key = findKeyWrittenToDatabase0(id, bytes.subarray(start, end));
    if (key !== null && this.#isMoving(key)) this.#take(command, id, 'unsure', [key]);
    this.#proceed();
  }

  /** The stream went on with a command that does not concern these keys. */
  onPassed(offset: number): void {
    this.arrivedOffset = offset;
    this.#proceed();
  }

  /** Takes the keys of a command that was given to `findKeys`. */
  onKeysFound(keys: readonly string[]): void {
    this.#searches -= 1;
    for (const key of keys) if (this.#isMoving(key)) this.#mark(key);
  }

  /**
   * The source says that these keys were changed, but not how. A batch that was asked for before may have the old values or the new
   * ones, so the keys are copied again once all such batches have come.
   */
  onChanged(keys: readonly string[]): void {
    const moving = keys.filter((key) => this.#isMoving(key));
    if (moving.length === 0) return;
    const offset = this.arrivedOffset + this.#batchesAsked + 0.5;
    const write = { id: -1, offset, effect: 'unsure', isWhole: false, frame: NO_FRAME } as const;
    this.#order({ ...write, keys: moving });
    this.#proceed();
  }

  /**
   * Has to be called when the source is asked for a batch of listed keys, a piece of a value, or the rest of a batch.
   */
  begin(kind: Batch['kind']): void {
    this.postpone(kind);
    this.#ask();
  }

  /** Some keys of a batch that has begun become a batch of their own, which is asked for later. */
  postpone(kind: Batch['kind']): void {
    if (kind === 'listed') this.#scanBatchesOpen += 1;
  }

  /** Has to be called when the source is asked for a batch that was postponed. */
  beginPostponed(): void {
    this.#ask();
  }

  /** Has to be called when the source is asked for keys once more. Returns these keys; null: there are none. */
  beginRecopy(keysMax: number): Batch | null {
    const keys = this.recopies.take(keysMax);
    if (keys.length === 0) return null;
    this.#ask();
    return { keys, kind: 'again' };
  }

  /**
   * Takes the values of a batch, as they were at this offset. Batches have to come in the order in which the source
   * read them.
   */
  onBatch(batch: Batch, offset: number, values: Values): void {
    this.#onAnswer();
    if (this.#hasStream && offset < this.#sureOffset) this.#fail('OFFSET_WENT_BACK');
    this.#answers.push({ offset: this.#hasStream ? offset : this.arrivedOffset, batch, values });
    this.#proceed();
  }

  /** A batch gets no answer, so its keys have to be copied again. */
  onLostBatch(batch: Batch): void {
    this.#onAnswer();
    if (batch.kind === 'again') this.recopies.giveBack(batch.keys);
    if (batch.kind === 'listed') {
      this.#scanBatchesOpen -= 1;
      for (const key of batch.keys) this.#mark(key);
    }
    this.#proceed();
  }

  /** All keys of the source had been listed at this offset, and each is in a batch that has begun. */
  onListed(offset: number): void {
    this.#listedOffset = offset;
  }

  /** The destination refused a write, or the write had no effect there although it had one at the source. */
  onFailedWrite(keys: readonly string[]): void {
    for (const key of keys) this.#mark(key);
  }

  get #isIdle(): boolean {
    return this.#batchesAsked === 0 && this.#answers.length === 0 && this.#heldBytes === 0;
  }

  #effectOf(id: number, command: StreamCommand): StreamEffect {
    const effect = effectOf(id, this.#positions.count);
    const { bytes, start, end, argc, argStart, argEnd } = command;
    if (effect === 'everything' && isIdleWrite(bytes, start, end)) return 'none';
    if (effect === 'none' || effect === 'everything' || effect === 'functions') return effect;
    if (end - start > this.#options.frameBytesMax) return 'unsure';
    if (this.hasExpiringFields && readsField(id)) return 'unsure';
    // Replaying COPY with the DB option would write to another database of the destination.
    if (id === COMMAND_ID.COPY && argc > 4) return 'unsure';
    if (setsExpiry(id, argc)) this.hasExpiringKeys = true;
    if (id !== COMMAND_ID.SET) return effect;
    if (argc === 3) return 'whole';
    const option = bytes.toString('latin1', argStart[3], argEnd[3]).toUpperCase();
    // The other options depend on the old value.
    return argc === 5 && option === 'PXAT' ? 'whole' : effect;
  }

  /** The keys of a command in the slots that move; null: it is not known which keys it has. */
  #movingKeys(id: number, command: StreamCommand): string[] | null {
    const { bytes, argStart, argEnd } = command;
    const positions = this.#positions;
    positions.count = 0;
    if (id < 0 || locateKeys(id, bytes, command, positions) < 0) return null;
    const keys: string[] = [];
    for (let i = 0; i < positions.count; i++) {
      const index = positions.indexes[i] ?? 0;
      const [start = 0, end = 0] = [argStart[index], argEnd[index]];
      if (!this.#options.isMoving(keySlot(bytes, start, end))) continue;
      keys.push(bytes.toString('latin1', start, end));
    }
    return keys;
  }

  #take(command: StreamCommand, id: number, effect: StreamEffect, keys: readonly string[]): void {
    const { bytes, start, end, offset } = command;
    const isWhole = keys.length === this.#positions.count;
    const frame = effect === 'unsure' ? NO_FRAME : withoutTrimLimit(id, bytes.subarray(start, end));
    if (id === COMMAND_ID.XCLAIM && this.claimedStreams.size < CLAIMED_STREAMS_MAX) {
      for (const key of keys) this.claimedStreams.add(key);
    }
    this.#order({ id, offset, effect, keys, isWhole, frame });
  }

  /** Passes a write on, or keeps it until the batches before it have come. */
  #order(write: Write): void {
    if (this.#isIdle || (this.#heldBytes === 0 && write.offset <= this.#dueOffset)) {
      this.#pass(write);
      return;
    }
    this.#heldBytes += write.frame.length;
    this.#held.push({ ...write, frame: Buffer.from(write.frame) });
    if (this.#heldBytes > this.#options.heldBytesMax) this.#fail('STREAM_TOO_FAR_AHEAD');
  }

  /** Writes up to this offset may be sent. Behind it a batch may have to come first. */
  get #dueOffset(): number {
    const [answer] = this.#answers;
    if (answer !== undefined) return answer.offset;
    return this.#batchesAsked > 0 ? this.#sureOffset : Number.POSITIVE_INFINITY;
  }

  #onAnswer(): void {
    this.#batchesAsked -= 1;
    if (!this.#hasStream) this.arrivedOffset += 1;
  }

  #ask(): void {
    // All that has arrived was executed at the source before the next question, and has been sent if nothing waits.
    if (this.#isIdle) this.#sureOffset = this.arrivedOffset;
    this.#batchesAsked += 1;
  }

  /** Sends everything whose turn it is: writes up to the offset of the next batch, then that batch, and so on. */
  #proceed(): void {
    while (this.fault === null) {
      this.#release(this.#dueOffset);
      const [answer] = this.#answers;
      if (answer === undefined || answer.offset > this.arrivedOffset) return;
      this.#answers.shift();
      this.#sureOffset = answer.offset;
      const { batch, values } = answer;
      if (batch.kind === 'again') this.recopies.settle(batch.keys);
      if (batch.kind === 'listed') this.#scanBatchesOpen -= 1;
      this.#options.output.replace(batch, values);
    }
  }

  #release(upTo: number): void {
    for (;;) {
      const write = this.#held[this.#firstHeld];
      if (write === undefined || write.offset > upTo || this.fault !== null) break;
      this.#firstHeld += 1;
      this.#heldBytes -= write.frame.length;
      this.#pass(write);
    }
    if (this.#firstHeld === 0 || this.#firstHeld < this.#held.length / 2) return;
    this.#held.splice(0, this.#firstHeld);
    this.#firstHeld = 0;
  }

  #pass(write: Write): void {
    const { effect, keys, isWhole, frame, offset } = write;
    const { output } = this.#options;
    if (effect === 'functions') {
      output.syncFunctions();
      return;
    }
    if (effect === 'unknown') {
      this.#searches += 1;
      output.findKeys(frame);
      return;
    }
    if (effect === 'joined' && this.#passAsPop(write)) return;
    if (this.recopies.hasPieces && this.#passToPieces(write)) return;
    // The key will be replaced. If the write failed, the news of that could come late and spoil the next pieces.
    if (keys.every((key) => this.recopies.awaitsPieces(key))) return;
    const isJoined = effect === 'joined' || !isWhole;
    // An earlier write may be about a key that was gone before it could be listed. And until the keys of an unknown
    // command are found, it may have changed any key.
    const isRight =
      this.isScanned &&
      offset > this.#listedOffset &&
      this.#searches === 0 &&
      !keys.some((key) => this.recopies.has(key));
    const isDone = effect !== 'unsure' && isWhole && (!isJoined || isRight);
    if (isDone) output.forward(frame, keys, effect !== 'whole' && this.hasExpiringKeys);
    const isSettled = isDone && (effect === 'plain' || effect === 'whole' || isRight);
    for (const key of keys) {
      if (!isSettled || this.recopies.piecesOf(key) !== null) this.#mark(key);
    }
  }

  /**
   * Handles a move of an element out of a large list, so that only the list to which it goes is copied again. False:
   * the write is something else.
   */
  #passAsPop(write: Write): boolean {
    const { recopies } = this;
    const [from = '', to = from] = write.keys;
    if (from === to || !recopies.isLarge(from)) return false;
    if (recopies.isLarge(to) && !recopies.has(from) && !recopies.has(to)) return false;
    const pop = popOf(write.id, write.frame);
    if (pop === null) return false;
    this.#pass({ ...write, ...pop, effect: 'ordered', keys: [from] });
    this.#mark(to);
    return true;
  }

  /** Handles a write to a value that is being copied in pieces. False: the write is about something else. */
  #passToPieces({ id, effect, keys, isWhole, frame }: Write): boolean {
    const [key = ''] = keys;
    const pieces = keys.length === 1 && isWhole ? this.recopies.piecesOf(key) : null;
    if (pieces === null || effect === 'unsure') return false;
    // The last piece sets the expiry, and what is spoiled will be replaced.
    if (onlySetsExpiry(id) || pieces.isSpoiled) return true;
    const otherwise = effect === 'plain' ? 'forward' : 'unclear';
    const verdict = pieces.part?.judge(id, frame) ?? otherwise;
    if (verdict === 'unclear') this.#mark(key);
    else if (verdict !== 'skip') {
      this.#options.output.forward(verdict === 'forward' ? frame : verdict, keys, false);
    }
    return true;
  }

  #isMoving(key: string): boolean {
    return this.#options.isMoving(slotOfName(key));
  }

  #mark(key: string): void {
    this.recopies.mark(key);
    if (this.recopies.size > this.#options.recopyKeysMax) this.#fail('TOO_MANY_RECOPIES');
  }

  #fail(fault: OrderFault): void {
    this.fault ??= fault;
  }
}
