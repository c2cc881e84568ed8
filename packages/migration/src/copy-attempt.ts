import type { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { CopyOrder, type Batch, type CopyOutput, type OrderFault } from './copy-order.ts';
import type { BatchValues } from './read-batch.ts';
import { readRole, Replies, ReplyError } from './whole-replies.ts';
import type { Piece } from './value-pieces.ts';
import { writeBatch } from './write-batch.ts';
import { CopyRate } from './copy-rate.ts';
import type { CopyFault, CopyLimits, CopyProgress, CopySpeed } from './copy-types.ts';
import { DestinationWriter } from './destination-writer.ts';
import { describeError, TRANSIENT_ERROR } from './error-replies.ts';
import { EvictionWatch } from './eviction-watch.ts';
import { FunctionSync } from './function-sync.ts';
import { ServerLink, silentAmong, type CopyServer } from './server-link.ts';
import { pulseOf } from './server-pulse.ts';
import type { SharedSource } from './shared-source.ts';
import { SourceFollower, type Followed } from './source-follower.ts';
import { SourceReader } from './source-reader.ts';
import { askTraits, type SourceTraits } from './source-traits.ts';

export interface AttemptOptions {
  readonly source: CopyServer;
  readonly shared: SharedSource;
  readonly destination: CopyServer;
  readonly isMoving: (slot: number) => boolean;
  /** Of the connections to the destination. Whoever ends the copies into a server closes those with such names. */
  readonly name: string;
  readonly sourceName: string;
  readonly clock: Clock;
  readonly limits: CopyLimits;
  readonly detectSwapDb: boolean;
  readonly isAllowed: () => Promise<boolean>;
  readonly onLibraryReplaced: (library: string) => void;
}

/** Why an attempt ended. Unless the reason is final, another attempt may succeed. */
export interface AttemptEnd {
  readonly code: CopyFault;
  readonly message: string;
  readonly isFinal: boolean;
}

const ORDER_FAULTS: Readonly<Record<OrderFault, AttemptEnd>> = {
  EVERYTHING_CHANGED: {
    code: 'SOURCE_LOST',
    message: 'the source database was flushed or swapped',
    isFinal: false,
  },
  TOO_MANY_RECOPIES: {
    code: 'TOO_BUSY',
    message: 'more keys than recopyKeysMax have to be copied again',
    isFinal: false,
  },
  STREAM_TOO_FAR_AHEAD: {
    code: 'TOO_BUSY',
    message: 'the source writes more than can be held while it is asked for values',
    isFinal: false,
  },
  OFFSET_WENT_BACK: {
    code: 'SOURCE_REFUSED',
    message: 'the source tells an offset that its stream of writes has passed already',
    isFinal: true,
  },
};

/** A copy counts as ready with no more than so many keys left, which takes a few milliseconds. */
const READY_KEYS_MAX = 64;
const READY_BYTES_MAX = 256 * 1024;
const OFFSET_INTERVAL_MS = 250;
const STARTED_AGAIN = 'the source was started again, and its data may not count';
const MIB = 1024 * 1024;
/**
 * How many bytes of commands may wait for a batch. At the first limit the stream is stopped, so that the second is
 * hardly ever reached.
 */
const HELD_PAUSE_BYTES = 8 * MIB;
const HELD_BYTES_MAX = 128 * MIB;
const FRAME_BYTES_MAX = 4 * MIB;
/** The stream is stopped while the destination has so many times `windowBytes` to execute. */
const TAIL_PAUSE_WINDOWS = 2;

/** One attempt to copy slots. It ends with the first failure, and sends nothing after that. */
export class CopyAttempt implements CopyOutput<BatchValues | Piece> {
  readonly ended: Promise<AttemptEnd>;
  /** Resolves when everything was copied once and little is left. */
  readonly ready: Promise<void>;
  isReady = false;
  /** The value of `ended`, once there is one. */
  end: AttemptEnd | null = null;
  readonly #options: AttemptOptions;
  readonly #source: ServerLink;
  readonly #destination: ServerLink;
  readonly #writer: DestinationWriter;
  readonly #evictions: EvictionWatch;
  readonly #functions: FunctionSync;
  readonly #follower: SourceFollower;
  readonly #rate: CopyRate;
  #order: CopyOrder<BatchValues | Piece> | null = null;
  #reader: SourceReader | null = null;
  #settleEnd: (end: AttemptEnd) => void = () => undefined;
  #settleReady: () => void = () => undefined;
  #halted: Promise<void> | null = null;
  #isPaused = false;
  /** Whether the copy is complete and must not be changed any more. */
  #isSealed = false;
  #isStepDue = false;
  /** Set while somebody waits until the copy has reached this offset of the source. */
  #finishing: { readonly offset: number; readonly settle: () => void } | null = null;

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
    this.#source = this.#link(source, sourceName, 'SOURCE');
    this.#destination = this.#link(destination, name, 'DESTINATION');
    this.#functions = new FunctionSync(this.#source, this.#destination, options.onLibraryReplaced);
    const onRefused = (reason: string): void =>
      this.#fail('DESTINATION_REFUSED', `the destination: ${reason}`, true);
    this.#evictions = new EvictionWatch(this.#destination, onRefused);
    this.#writer = new DestinationWriter(this.#destination, {
      onFailed: (keys) => this.#order?.onFailedWrite(keys),
      onRefused,
      onAnswered: () => this.#step(),
    });
    const watched = [
      { link: this.#source, copies: options.shared, pulse: pulseOf(source, reading) },
      { link: this.#destination, copies: this.#destination, pulse: pulseOf(destination, options) },
    ];
    this.#rate = new CopyRate(clock, watched, () => this.#step());
    this.#follower = new SourceFollower({
      ...reading,
      server: source,
      link: this.#source,
      onArrived: () => this.#stepSoon(),
      onLost: (reason) => this.#fail('SOURCE_LOST', reason, false),
      onRefused: (reason) => this.#refuse(reason),
    });
  }

  get #isEnded(): boolean {
    return this.end !== null;
  }

  get progress(): Omit<CopyProgress, 'restarts'> {
    const order = this.#order;
    const { follows } = this.#follower;
    const arrived = follows === 'writes' ? order?.arrivedOffset : undefined;
    const behind = Math.max(0, this.#sourceOffset - (arrived ?? this.#sourceOffset));
    // Each key that has to be copied again counts as a byte, so that this is 0 only when nothing is left.
    const keysLeft = order?.recopies.size ?? 0;
    return {
      phase: order === null ? 'connecting' : order.isScanned ? 'following' : 'copying',
      // Some keys at the border of two parts are listed twice.
      keysListed: Math.min(this.#reader?.keys.listedCount ?? 0, this.#keysTotal),
      keysTotal: this.#keysTotal,
      keysCopied: this.#keysCopied,
      bytesSent: this.#bytesSent,
      lagBytes: behind + (order?.heldBytes ?? 0) + this.#writer.unansweredBytes + keysLeft,
      follows,
      recopies: this.#recopies,
      largeValues: this.#reader?.large.copiedCount ?? 0,
      largeBytesLeft: this.#reader?.large.bytesLeft ?? 0,
      silent: silentAmong([this.#source, this.#destination]),
    };
  }

  /** Connects and begins. Any failure ends the attempt. */
  async begin(): Promise<void> {
    const [from, to] = await Promise.all([this.#source.open(), this.#destination.open()]);
    const [end, opened] = from.ok ? (['DESTINATION', to] as const) : (['SOURCE', from] as const);
    if (!opened.ok) {
      const isRefused = opened.code === 'REFUSED';
      return this.#fail(`${end}_${isRefused ? 'REFUSED' : 'LOST'}`, opened.message, isRefused);
    }
    this.#clientId = (await this.#destination.ask(['CLIENT', 'ID'])).slice(1);
    if (!(await this.#options.isAllowed())) {
      return this.#fail('DESTINATION_REFUSED', 'the destination expects no such copy', true);
    }
    const traits = await askTraits(this.#source);
    const { run, isCluster } = traits;
    const { run: wanted = run } = this.#options.source;
    if (run !== wanted) return this.#fail('SOURCE_LOST', STARTED_AGAIN, false);
    const followed = await this.#follower.open(run, isCluster);
    if (!followed.ok) {
      return this.#fail(followed.code, followed.message, followed.code === 'SOURCE_REFUSED');
    }
    await this.#functions.sync();
    await this.#read(followed.value, traits);
  }

  /** Writes everything up to the present offset of the source, then nothing more. False: that took too long. */
  async finish(timeoutMs: number): Promise<boolean> {
    let isAwaited = true;
    let cancel: CancelTimer | undefined;
    const isDone = new Promise<boolean>((resolve) => {
      cancel = this.#options.clock.after(timeoutMs, () => resolve(false));
      this.#askEnd((offset) => {
        if (isAwaited) this.#finishing = { offset, settle: () => resolve(true) };
        this.#step();
      });
    });
    const result = await Promise.race([isDone, this.ended.then(() => false)]);
    cancel?.();
    isAwaited = false;
    this.#finishing = null;
    return result;
  }

  async isReplicated(timeoutMs: number): Promise<boolean> {
    const wait = ['WAIT', '1', `${Math.max(1, Math.ceil(timeoutMs))}`];
    // A retry would exceed the timeout.
    const count = this.#destination.tryAsk(wait, TRANSIENT_ERROR);
    return Promise.race([
      count.then((reply) => typeof reply === 'string' && /^:[1-9]/.test(reply)),
      this.ended.then(() => false),
    ]);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#isSealed = false;
    this.#step();
  }

  setSpeed(speed: CopySpeed): void {
    this.#rate.speed = speed;
  }

  /** Ends the attempt. Resolves when the destination will execute nothing more of it. */
  halt(): Promise<void> {
    this.#fail('STOPPED', 'the copy was stopped', true);
    return (this.#halted ??= this.#destination.leave(this.#clientId));
  }

  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void {
    this.#writer.forward(frame, keys, isChecked);
  }

  syncFunctions(): void {
    void this.#functions.sync().then(() => this.#step());
  }

  findKeys(frame: Buffer): void {
    this.#reader?.findKeys(frame);
  }

  replace(batch: Batch, values: BatchValues | Piece): void {
    if ('pieces' in values) return this.#writePiece(batch, values);
    const write = writeBatch(values, (size) => this.#writer.buffer(size));
    const count = values.frames.count - write.otherKeys.length;
    this.#keysCopied += count;
    if (batch.kind === 'again') this.#recopies += values.frames.count;
    this.#count(write.length);
    this.#writer.replace(write, () => batch.keys);
    this.#order?.onFailedWrite(write.otherKeys);
  }

  #writePiece(batch: Batch, piece: Piece): void {
    try {
      for (const frame of this.#reader?.large.place(piece) ?? []) {
        this.#count(frame.length, piece.pieces.charge(frame.length));
        this.#writer.forward(frame, batch.keys, false);
      }
    } catch (error) {
      // A piece is parsed when its turn comes, which may be long after the link has handed it out.
      if (!(error instanceof ReplyError)) throw error;
      this.#refuse(describeError('Reading a large value', this.#source.address, error.message));
    }
  }

  #count(bytes: number, charged = bytes): void {
    this.#bytesSent += bytes;
    this.#rate.count(charged);
  }

  async #read({ offset, scan }: Followed, traits: SourceTraits): Promise<void> {
    const { isMoving, limits } = this.#options;
    const mayEvict = await this.#evictions.begin(this.#source);
    this.#keysTotal = traits.keysTotal;
    const order = new CopyOrder<BatchValues | Piece>(offset, {
      isMoving,
      output: this,
      recopyKeysMax: limits.recopyKeysMax,
      heldBytesMax: HELD_BYTES_MAX,
      frameBytesMax: FRAME_BYTES_MAX,
    });
    order.hasExpiringKeys = mayEvict;
    this.#reader = new SourceReader({
      link: this.#source,
      scan,
      order,
      isMoving,
      ...traits,
      valueBytesMax: limits.valueBytesMax,
      evicting: this.#evictions.isTolerated ? this.#writer : null,
      askOffset: (take) => this.#askOffset(take),
      onRefused: (reason) => this.#refuse(reason),
      onTooLarge: (reason) => this.#fail('VALUE_TOO_LARGE', reason, true),
      onAnswered: () => this.#step(),
    });
    this.#order = order;
    this.#follower.feed(order);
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

  /** Does whatever is possible now. It has to be called whenever something has come. */
  #step(): void {
    const order = this.#order;
    if (order === null || this.#isEnded || this.#isSealed) return;
    if (order.fault !== null) {
      const { code, message, isFinal } = ORDER_FAULTS[order.fault];
      this.#fail(code, message, isFinal);
      return;
    }
    this.#restrainTail();
    const { windowBytes } = this.#options.limits;
    while (
      this.#mayRead() &&
      this.#writer.unansweredBytes < windowBytes &&
      this.#reader?.next(this.#rate.isGentle)
    );
    if (!this.isReady && order.isScanned) this.#judge(order);
    const finishing = this.#finishing;
    if (finishing === null || order.arrivedOffset < finishing.offset) return;
    if (order.isExact) this.#reader?.large.recountGroups(finishing.offset);
    if (!order.isExact || !this.#writer.isIdle || !this.#functions.isIdle) return;
    this.#isSealed = true;
    this.#restrainTail();
    this.#evictions.check(finishing.settle);
  }

  /** Checks whether everything was copied at least once and little is left. */
  #judge({ recopies }: CopyOrder<BatchValues | Piece>): void {
    const copied = this.#recopies + (this.#reader?.large.copiedCount ?? 0);
    // The keys that wait when all were listed are mostly no strings, and were not copied at all yet.
    this.#copiedWhenReady ??= copied + recopies.size;
    if (copied < this.#copiedWhenReady || this.#reader?.large.endFirstRound() === false) return;
    // From now on the copy has to be faster than the writes that make copied keys wrong.
    this.#rate.stop();
    if (recopies.hasPieces) return;
    if (recopies.size > READY_KEYS_MAX || this.progress.lagBytes > READY_BYTES_MAX) return;
    this.isReady = true;
    this.#checkDestination();
  }

  #mayRead(): boolean {
    // A busy destination rejects the values, and all of them would have to be copied again.
    if (this.#destination.isBusy) return false;
    return this.#finishing !== null || (!this.#isPaused && this.#rate.mayRead());
  }

  /** Stops the stream while too much of it was not executed yet. */
  #restrainTail(): void {
    const order = this.#order;
    if (order === null) return;
    const most = TAIL_PAUSE_WINDOWS * this.#options.limits.windowBytes;
    const isFull = order.heldBytes > HELD_PAUSE_BYTES || this.#writer.unansweredBytes > most;
    const isAwaited = order.heldBatchCount > 0 || this.#finishing !== null || !this.#rate.isGentle;
    this.#follower.hold(this.#isSealed || isFull, !isAwaited);
  }

  #askOffset(take: (offset: number) => void): void {
    this.#source.send(encodeCommand(['ROLE']), (bytes, start) => {
      const offset = readRole(new Replies(bytes, start));
      if (offset === null) return this.#refuse('it is not a master');
      this.#sourceOffset = offset;
      take(offset);
    });
  }

  /** Asks for the offset up to which writes have to be known, so that all that clients were told is among them. */
  #askEnd(take: (offset: number) => void): void {
    if (this.#follower.follows === 'writes') return this.#askOffset(take);
    // Client tracking does not report changes to functions.
    void Promise.all([this.#follower.settle(), this.#functions.sync()]).then(() => take(0));
  }

  #followOffset(): void {
    if (this.#isEnded) return;
    // This keeps both sides from closing a connection on which nothing is written.
    this.#checkDestination();
    this.#askOffset((offset) => {
      const lack = this.#follower.lackBefore(offset);
      if (lack !== null) return this.#fail('SOURCE_LOST', lack, false);
      this.#options.clock.after(OFFSET_INTERVAL_MS, () => this.#followOffset());
    });
  }

  /** A copy is only told to be ready when the destination has kept what it was sent until then. */
  #checkDestination(): void {
    const { isReady } = this;
    const onKept = (): unknown => isReady && !this.#isEnded && this.#settleReady();
    this.#destination.send(encodeCommand(['PING']), () => {
      this.#evictions.check(onKept);
      // This may be the first reply after the destination was busy.
      this.#step();
    });
  }

  #refuse(reason: string): void {
    this.#fail('SOURCE_REFUSED', `the source: ${reason}`, true);
  }

  #fail(code: CopyFault, message: string, isFinal: boolean): void {
    if (this.#isEnded) return;
    this.end = { code, message, isFinal };
    this.#rate.end();
    this.#follower.close();
    this.#source.destroy();
    this.#settleEnd(this.end);
  }

  #link(server: CopyServer, name: string, side: 'SOURCE' | 'DESTINATION'): ServerLink {
    const { clock, limits } = this.#options;
    const isWriter = side === 'DESTINATION';
    const onDown = (reason: string, isRejected: boolean): void => {
      if (isRejected) this.#fail(`${side}_REFUSED`, `the ${side.toLowerCase()}: ${reason}`, true);
      else this.#fail(`${side}_LOST`, isWriter ? this.#writer.explain(reason) : reason, false);
    };
    return new ServerLink({ ...limits, server, name, requiresName: isWriter, clock, onDown });
  }
}
