// Counts every request and error, and times a sample of the batches: reading the clock costs more than routing a
// command.
//
// A batch is the commands that are dispatched or sent together. A timed batch has a weight: the number of batches that
// it stands for. Counters are flat arrays with one row of `ROW_LENGTH` numbers per command family or backend (see
// `traffic-counters.ts`). A tick is 100 ms.
//
// A client is parked while its next command has to wait before it can be dispatched, as during a handover.
import { COMMAND_ID, COMMAND_NAMES } from '@undermoon/commands';
import type { Clock } from '@undermoon/runtime';
import {
  BLOCKING_FAMILY,
  FAMILY_NAMES,
  getCommandFamily,
  INTERNAL_FAMILY,
  MAY_BE_SLOW,
  MIXED_FAMILY,
} from './command-families.ts';
import { classifyError, ERROR_TYPES, isRejection } from './error-classes.ts';
import { RecentCounts } from './recent-counts.ts';
import {
  addLatency,
  CLIENTS_LENGTH,
  COMMAND_FAILURES,
  COMMAND_REJECTIONS,
  COMMAND_REQUESTS,
  createCounters,
  ERRORS,
  OWN_HITS,
  OWN_MISSES,
  REQUESTS,
  ROW_LENGTH,
  type TrafficCounters,
  TYPE_ERRORS,
} from './traffic-counters.ts';

/**
 * Up to this many batches per tick are all timed. Under load, the number of samples stays near it. It is low because
 * code that runs so rarely is not optimized, and then allocates a few numbers for each sample.
 */
const SAMPLES_PER_TICK = 16;
/** Limits the batches of one event loop that are timed at once. */
const TIMERS_MAX = 1024;
/** Limits the counters that are kept for former servers, as the addresses of an upstream can keep changing. */
const BACKENDS_MAX = 2048;
const TICKS_PER_SECOND = 10;
/** A reply is slow after this many ticks. Unlike the clock, ticks are cheap enough to compare for every batch. */
const SLOW_TICKS = 2;
/**
 * A slow reply also counts for up to this many earlier seconds of its wait. The limit keeps a single stall from looking
 * like a lasting problem.
 */
const EARLIER_SECONDS_MAX = 2;
/** A bit for each family whose replies never count as slow. */
const UNTIMED_FAMILIES = (1 << BLOCKING_FAMILY) | (1 << INTERNAL_FAMILY);
/** The value of `#soleId` before a client's first command. It differs from the negative ids of unknown commands. */
const NO_COMMAND = -100;
/** Long enough for the name in `DENIED_COMMAND`. */
const ERROR_TEXT_BYTES = 96;
const DENIED_COMMAND = /^-NOPERM this user has no permissions to run the '([\w.|-]+)'/;

interface MeteredSession {
  readonly isInternal: boolean;
  readonly principal: { readonly user: string | null };
}

/** The connection that a reply came from, or `null` if the proxy has produced it. */
type ReplySource = {
  readonly options: { readonly address: string };
  /** Returns the id of the command whose error is being read, or a negative number if that is unknown. */
  findFailedCommand(): number;
} | null;

/** Picks batches pseudo-randomly, at an interval that follows the load. */
class BatchSampler {
  /**
   * The mean number of batches per sample. It doubles after every `SAMPLES_PER_TICK` samples, and halves in a quiet
   * tick.
   */
  #interval = 1;
  /** Number of batches until the next sample. */
  #countdown = 1;
  /** Number of samples in this tick. */
  #samples = 0;
  #random = 1;

  /** Returns the number of batches that this one stands for, or 0 if it is not to be timed. */
  take(): number {
    if (--this.#countdown > 0) return 0;
    const weight = this.#interval;
    if (++this.#samples % SAMPLES_PER_TICK === 0) this.#interval *= 2;
    this.#draw();
    return weight;
  }

  tick(): void {
    if (this.#samples < SAMPLES_PER_TICK / 2 && this.#interval > 1) {
      this.#interval >>= 1;
      this.#draw();
    }
    this.#samples = 0;
  }

  /**
   * Draws the next countdown, with a mean of `#interval`. A fixed stride could keep picking the same client. The
   * generator is xorshift32, because `Math.random` allocates.
   */
  #draw(): void {
    let random = this.#random;
    random ^= random << 13;
    random ^= random >>> 17;
    random ^= random << 5;
    this.#random = random;
    this.#countdown = 1 + ((random >>> 2) % (2 * this.#interval - 1));
  }
}

/** A client's batch of commands that is being timed. */
class BatchTimer {
  /** The number of commands of each family. */
  readonly counts: Int32Array = new Int32Array(FAMILY_NAMES.length);
  weight = 0;
  /** The monotonic time at which the batch began, or at which its client was parked before that. */
  startMs: number = Number.NaN;
  /** The batch is complete when the client has had this many replies. */
  dueAt = 0;
  /** The next timer in the client's queue or in the free list. */
  next: BatchTimer | null = null;
}

/** The request, error and latency counters of one event loop. */
export class TrafficMeter implements TrafficCounters {
  readonly clients: Float64Array = createCounters(CLIENTS_LENGTH);
  readonly backends: Map<string, Float64Array> = new Map();
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The errors and slow replies of the last seconds. */
  readonly window: RecentCounts = new RecentCounts();
  /** Number of ticks so far, which serves as a coarse clock. */
  ticks = 0;
  readonly #clientSampler = new BatchSampler();
  readonly #backendSampler = new BatchSampler();
  /** The head of the list of unused timers. */
  #freeTimers: BatchTimer | null = null;
  /** Number of timers that have been created. At most `TIMERS_MAX`. */
  #timerCount = 0;
  /** The number and total latency of the timed batches since the last call of `takeLatencyMs`. */
  #timedCount = 0;
  #timedMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.clock = clock;
  }

  // Cold path: once per backend connection.
  /** Returns a backend's counters. Beyond `BACKENDS_MAX`, drops the row that was requested least recently. */
  getBackendRow(name: string): Float64Array {
    const row = this.backends.get(name) ?? createCounters(ROW_LENGTH);
    this.backends.delete(name);
    this.backends.set(name, row);
    const [oldest = ''] = this.backends.keys();
    if (this.backends.size > BACKENDS_MAX) this.backends.delete(oldest);
    return row;
  }

  /** Returns the weight of a batch for a backend, or 0 if it is not to be timed. */
  sampleBackend(): number {
    return this.#backendSampler.take();
  }

  /** Returns a timer for a client's batch, or `null` if it is not to be timed. */
  sampleClient(): BatchTimer | null {
    const weight = this.#clientSampler.take();
    if (weight === 0) return null;
    const timer = this.#freeTimers ?? this.#createTimer();
    if (timer === null) return null;
    this.#freeTimers = timer.next;
    timer.next = null;
    timer.weight = weight;
    return timer;
  }

  /** Records the latency of each command in the batch, and recycles the timer. */
  stop(timer: BatchTimer): void {
    const { counts, weight } = timer;
    const ms = this.clock.monotonicMs() - timer.startMs;
    // A blocking command delays its whole batch on purpose, so such a batch is not recorded.
    const isBlocking = counts[BLOCKING_FAMILY]! > 0;
    for (let family = 0; family < counts.length; family++) {
      const count = counts[family]!;
      if (count > 0 && !isBlocking)
        addLatency(this.clients, family * ROW_LENGTH, ms, count * weight);
      counts[family] = 0;
    }
    if (!isBlocking) {
      this.#timedCount++;
      this.#timedMs += ms;
    }
    timer.next = this.#freeTimers;
    this.#freeTimers = timer;
  }

  /** Returns the mean latency of the batches that were timed since the last call, or 0 if there were none. */
  takeLatencyMs(): number {
    const latencyMs = this.#timedMs / Math.max(1, this.#timedCount);
    this.#timedCount = 0;
    this.#timedMs = 0;
    return latencyMs;
  }

  tick(): void {
    this.#clientSampler.tick();
    this.#backendSampler.tick();
    if (++this.ticks % TICKS_PER_SECOND === 0) this.#endSecond();
  }

  // Cold path: once per second.
  /** Starts the next second of `window`, with the request totals of each backend and, under '', of all clients. */
  #endSecond(): void {
    let total = 0;
    for (let family = 0; family < FAMILY_NAMES.length; family++)
      if (family !== INTERNAL_FAMILY) total += this.clients[family * ROW_LENGTH + REQUESTS]!;
    const backends = Array.from(this.backends, ([name, row]) => [name, row[REQUESTS]!] as const);
    this.window.rotate(new Map(backends).set('', total));
  }

  // Cold path: timers are reused.
  #createTimer(): BatchTimer | null {
    if (this.#timerCount === TIMERS_MAX) return null;
    this.#timerCount++;
    return new BatchTimer();
  }
}

/**
 * Measures the commands of one client. Each dispatch calls `beginBatch`, then `count` for a command on the fast path or
 * `beginCommand` and `endCommand` for one on the slow path, and finally `endBatch`. Replies are only counted, not
 * matched to commands, so errors are attributed by what the client has in flight.
 */
export class ClientMeter {
  /** 1 if the current batch has a command that can keep a server busy. Its input is then kept for the slow log. */
  mayBeSlow = 0;
  readonly #loop: TrafficMeter;
  readonly #counters: Float64Array;
  /** Nothing is counted while the session is internal: a proxy that forwards commands has counted them already. */
  readonly #session: MeteredSession;
  /** A bit for each family that the client has sent since it last had no pending replies. */
  #families = 0;
  /** The id of those commands if they all have the same, or else negative. */
  #soleId: number = NO_COMMAND;
  /** The family of the command that is running on the slow path, or -1. */
  #running = -1;
  /** The id of the last command on the slow path. For a subcommand, it is the id of the container. */
  #runningId = -1;
  /** The subcommand of the last command on the slow path, or else `#runningId`. */
  #runningSubcommand = -1;
  /** The number of replies that have been pending since the tick `#awaitedSince`. */
  #awaited = 0;
  #awaitedSince = 0;
  /** The last command on the fast path, or -1, and how often it was repeated since it was counted. */
  #repeatedId = -1;
  #repeats = 0;
  /** The timer of the batch that is being dispatched. */
  #current: BatchTimer | null = null;
  /** The queue of the timers that wait for replies. */
  #first: BatchTimer | null = null;
  #last: BatchTimer | null = null;
  /** The number of replies since the queue was last empty. */
  #replied = 0;
  /**
   * The monotonic time since which the client has been parked, or `Infinity` if its last batch did not end that way. An
   * integer here would deoptimize the request path when the first client is parked.
   */
  #parkedAtMs = Infinity;

  constructor(loop: TrafficMeter, session: MeteredSession) {
    this.#loop = loop;
    this.#counters = loop.clients;
    this.#session = session;
  }

  /** True until the first command has been counted. */
  get isUnused(): boolean {
    return this.#soleId === NO_COMMAND;
  }

  /** How long ago the last awaited batch was sent, to the nearest tick. */
  get waitedMs(): number {
    return (this.#loop.ticks - this.#awaitedSince) * (1000 / TICKS_PER_SECOND);
  }

  /** Starts a batch, and a timer if the batch is sampled. */
  beginBatch(pendingReplies: number): void {
    if (pendingReplies === 0) this.#families = 0;
    this.mayBeSlow = 0;
    if (this.#current !== null || this.#session.isInternal) return;
    const timer = this.#loop.sampleClient();
    if (timer === null) return;
    timer.startMs = Math.min(this.#parkedAtMs, this.#loop.clock.monotonicMs());
    this.#current = timer;
  }

  /** Counts a command on the fast path. Pipelines often repeat a command, so repeats are added all at once. */
  count(id: number): void {
    if (id === this.#repeatedId) this.#repeats++;
    else {
      this.#addRepeats();
      this.#add(id, 1);
      this.#repeatedId = id;
    }
  }

  /** Called before a command runs on the slow path, so that an immediate error counts for its family. */
  beginCommand(id: number, subcommand: number = id): void {
    this.#addRepeats();
    this.#running = getCommandFamily(id);
    this.#runningId = id;
    this.#runningSubcommand = subcommand < 0 ? id : subcommand;
  }

  /** Counts the command of `beginCommand`, unless it is not done and will be dispatched again. */
  endCommand(isDone: boolean): void {
    if (isDone && this.#running >= 0) {
      this.#add(this.#runningId, 1);
      if (this.#runningSubcommand !== this.#runningId && !this.#session.isInternal)
        this.#counters[COMMAND_REQUESTS + this.#runningSubcommand]!++;
    }
    this.#running = -1;
  }

  /**
   * Ends a batch, and queues its timer until the pending replies have arrived. The time for which a client is parked,
   * as during a handover, is part of the latency of its next batch.
   */
  endBatch(pendingReplies: number, isParked: boolean): void {
    this.#addRepeats();
    // Only one wait is watched for slow replies at a time. The next starts once its replies have all arrived.
    if (this.#awaited <= 0) {
      this.#awaited = pendingReplies;
      this.#awaitedSince = this.#loop.ticks;
    }
    if (!isParked) this.#parkedAtMs = Infinity;
    else if (this.#parkedAtMs === Infinity) this.#parkedAtMs = this.#loop.clock.monotonicMs();
    const timer = this.#current;
    if (timer === null) return;
    this.#current = null;
    if (pendingReplies === 0) return this.#loop.stop(timer);
    timer.dueAt = this.#replied + pendingReplies;
    if (this.#last === null) this.#first = timer;
    else this.#last.next = timer;
    this.#last = timer;
  }

  /** Records `count` replies, and stops the timers of the batches that they complete. */
  onReplies(count: number, source: ReplySource = null): void {
    if (this.#awaited > 0 && this.#loop.ticks - this.#awaitedSince >= SLOW_TICKS)
      this.#countSlow(count, source);
    this.#awaited -= count;
    if (this.#first === null) return;
    this.#replied += count;
    while (this.#first !== null && this.#first.dueAt <= this.#replied) {
      const timer: BatchTimer = this.#first;
      this.#first = timer.next;
      this.#loop.stop(timer);
    }
    if (this.#first !== null) return;
    this.#last = null;
    this.#replied = 0;
  }

  /** Stops all timers: a client that gives up has waited at least this long. */
  close(): void {
    // Its replies will not arrive, so they count now.
    this.onReplies(Math.max(0, this.#awaited));
    this.endBatch(0, false);
    this.onReplies((this.#last?.dueAt ?? 0) - this.#replied);
  }

  // Cold path: once per error reply.
  /** Counts the error reply in `bytes[start, end)` by family, type and command, and adds it to the recent errors. */
  countError(bytes: Buffer, start: number, end: number, source: ReplySource = null): void {
    const families = this.#running < 0 ? this.#families : 1 << this.#running;
    if (this.#session.isInternal || (families & (1 << INTERNAL_FAMILY)) !== 0) return;
    // If exactly one bit is set, its position is the family. Otherwise the family of the failed command is unknown.
    const isSingle = families !== 0 && (families & (families - 1)) === 0;
    const family = isSingle ? 31 - Math.clz32(families) : MIXED_FAMILY;
    this.#counters[family * ROW_LENGTH + ERRORS]!++;
    const text = bytes.toString('latin1', start, Math.min(end, start + ERROR_TEXT_BYTES));
    const type = classifyError(text);
    this.#counters[TYPE_ERRORS + ERROR_TYPES.indexOf(type)]!++;
    const id = this.#findFailedCommand(source);
    if (id >= 0) {
      // As in INFO commandstats, a rejected command did not run, and a failed one did.
      const counter = isRejection(type, text) ? COMMAND_REJECTIONS : COMMAND_FAILURES;
      this.#counters[counter + (id === this.#runningId ? this.#runningSubcommand : id)]!++;
    }
    // Clients handle these by themselves, and health checks send PING without a password.
    if (type === 'MOVED' || type === 'ASK' || type === 'NOSCRIPT') return;
    if (type === 'NOAUTH' && this.#runningId === COMMAND_ID.PING) return;
    // Trust the command name in a NOPERM error only during a dispatch, when the error is the proxy's own. A script
    // could forge the text.
    const command = this.#running < 0 ? '' : (DENIED_COMMAND.exec(text)?.[1] ?? '');
    const user = this.#session.principal.user ?? '';
    const backend = source?.options.address ?? '';
    this.#loop.window.add({ type, user, backend, command, sample: COMMAND_NAMES[id] }, 1);
  }

  /** Returns the id of the command that an error belongs to, or -1 if that is uncertain. */
  #findFailedCommand(source: ReplySource): number {
    if (this.#running >= 0) return this.#runningId;
    if (this.#families === 0) return -1;
    if (this.#soleId >= 0) return this.#soleId;
    // The proxy may have sent another command in place of the client's.
    const id = source?.findFailedCommand() ?? -1;
    return (this.#families & (1 << getCommandFamily(id))) === 0 ? -1 : id;
  }

  // Cold path: only after a wait of 100 ms or more.
  /** Adds the awaited ones among `count` replies to the recent slow replies. */
  #countSlow(count: number, source: ReplySource): void {
    if (this.#session.isInternal || (this.#families & UNTIMED_FAMILIES) !== 0) return;
    const user = this.#session.principal.user ?? '';
    this.#loop.window.add(
      { type: 'slow', user, backend: source?.options.address ?? '', command: '' },
      Math.min(count, this.#awaited),
      Math.min(EARLIER_SECONDS_MAX, (this.#loop.ticks - this.#awaitedSince) / TICKS_PER_SECOND),
    );
  }

  #addRepeats(): void {
    if (this.#repeats > 0) this.#add(this.#repeatedId, this.#repeats);
    this.#repeatedId = -1;
    this.#repeats = 0;
  }

  /** Counts `count` requests of the command `id`, and records that they are in flight. */
  #add(id: number, count: number): void {
    if (this.#session.isInternal) return;
    const family = getCommandFamily(id);
    // A command that is not in the command table, such as that of a module, may do anything.
    if (id < 0) this.mayBeSlow = 1;
    else if (family !== INTERNAL_FAMILY) {
      this.#counters[COMMAND_REQUESTS + id]! += count;
      this.mayBeSlow |= MAY_BE_SLOW[id]!;
    }
    this.#counters[family * ROW_LENGTH + REQUESTS]! += count;
    this.#soleId = this.#families === 0 || this.#soleId === id ? id : -1;
    this.#families |= 1 << family;
    if (this.#current !== null) this.#current.counts[family]! += count;
  }
}

/** The fastest reply of a backend, or 0 if none has been timed. */
export interface RoundTrip {
  fastestMs: number;
}

/** Measures the commands on one backend connection. It times one batch at a time. */
export class BackendMeter {
  /** The backend's fastest reply, which approximates the latency of the network. */
  readonly roundTrip: RoundTrip;
  readonly #loop: TrafficMeter;
  readonly #row: Float64Array;
  readonly #isTimed: boolean;
  /** The number of commands that the running timer stands for, or 0 if there is none. */
  #weight = 0;
  #startMs = Number.NaN;
  /** The value of `#replied` at which the running timer stops. */
  #dueAt = 0;
  /** Number of replies on the current socket. */
  #replied = 0;
  /** False while only the proxy's own commands are pending. */
  #hasClientCommands = false;
  /** The commands up to reply number `#markedUntil` have been pending since `#markedMs`. 0 if none are marked. */
  #markedUntil = 0;
  #markedMs = 0;

  /** @param isTimed `false` for a connection whose commands may block. */
  constructor(loop: TrafficMeter, name: string, isTimed: boolean, roundTrip?: RoundTrip) {
    this.#loop = loop;
    this.#row = loop.getBackendRow(name);
    this.#isTimed = isTimed;
    this.roundTrip = roundTrip ?? { fastestMs: 0 };
  }

  recordRoundTrip(ms: number): void {
    if (ms < (this.roundTrip.fastestMs || Infinity)) this.roundTrip.fastestMs = ms;
  }

  /** Counts commands that are complete when the connection has had `dueAt` replies. */
  onRequest(count: number, dueAt: number): void {
    this.#row[REQUESTS]! += count;
    this.#hasClientCommands = true;
    const weight = this.#isTimed ? this.#loop.sampleBackend() : 0;
    if (weight === 0) return;
    if (this.#weight === 0) {
      this.#startMs = this.#loop.clock.monotonicMs();
      this.#dueAt = dueAt;
    }
    // A sample that finds the timer running adds to its weight. Dropping it would hide stalls (coordinated omission).
    this.#weight += weight * count;
  }

  /** Counts commands that fail without being sent. */
  onRejected(count: number): void {
    this.#row[REQUESTS]! += count;
    this.countErrors(count);
  }

  /** Counts keys that the proxy looks up for itself. Negative numbers correct an earlier call. */
  countOwnLookups(hits: number, misses: number): void {
    this.#row[OWN_HITS]! += hits;
    this.#row[OWN_MISSES]! += misses;
  }

  countErrors(count: number): void {
    this.#row[ERRORS]! += count;
  }

  /** @param total The number of replies that the connection has had. */
  onReplied(total: number, newErrors: number): void {
    if (newErrors > 0) this.countErrors(newErrors);
    this.#replied = total;
    if (total >= this.#markedUntil) this.#markedUntil = 0;
    if (total >= this.#dueAt) this.#stopTimer();
  }

  /**
   * Returns a lower bound for the age of the oldest of the `pending` commands. It is called on every tick, and marks
   * the commands that it finds, so that none needs a timestamp.
   */
  measureWait(pending: number, nowMs: number): number {
    if (pending === 0) this.#hasClientCommands = false;
    if (!this.#hasClientCommands) this.#markedUntil = 0;
    else if (this.#markedUntil > 0) return nowMs - this.#markedMs;
    else {
      this.#markedUntil = this.#replied + pending;
      this.#markedMs = nowMs;
    }
    return 0;
  }

  /**
   * Called when the socket is lost. Commands that are resent keep their age until the first reply on the next socket.
   */
  stop(): void {
    this.#replied = 0;
    this.#markedUntil = Math.min(this.#markedUntil, 1);
    this.#stopTimer();
  }

  #stopTimer(): void {
    if (this.#weight === 0) return;
    const ms = this.#loop.clock.monotonicMs() - this.#startMs;
    this.recordRoundTrip(ms);
    addLatency(this.#row, 0, ms, this.#weight);
    this.#weight = 0;
  }
}
