import type { Clock } from '@undermoon/runtime';
import { FlushList, type TurnFlush } from './turn-flush.ts';

/** Maximum number of additional socket polls before a batch is written. */
const MAX_POLLS = 2;
/** The limit while clients are connecting, since each starts with a single request. */
const MAX_POLLS_WHILE_CONNECTING = 4;
/** A poll that yields fewer new requests ends the batch, since another one is unlikely to yield more. */
const FRESH_MIN = 2;
/** Minimum duration of a pause. Linux adds about 0.05 ms of timer slack, except for real-time threads. */
const PAUSE_MS = 0.01;
const PAUSE_MS_MAX = 0.1;
/** Never modified, so `Atomics.wait` on it always times out. */
const PAUSE_CELL = new Int32Array(new SharedArrayBuffer(4));
/** A batch of this many requests per connection is written without further delay. */
const REQUESTS_MAX = 64;
/** Stands for the connection to which a gatherer is going to add its commands. */
const PLACEHOLDER: TurnFlush = { flushTurn: () => undefined };

/**
 * Batches commands over a few event loop iterations, as long as each iteration adds more. The loop does not sleep
 * in the meantime. A write costs the proxy and the server about the same regardless of how many commands it
 * contains. A lone command is written at the end of its iteration. With `isPausing`, the batch is written after one
 * short pause instead.
 */
export class RequestBatcher {
  readonly #clock: Clock;
  /** The backend connections that have unwritten commands. */
  readonly #flushes = new FlushList();
  readonly #gatherers = new FlushList();
  /** Number of requests added since the last poll. */
  #fresh = 0;
  /** Number of requests added before the last poll. */
  #older = 0;
  /** Number of extra iterations, each of which polls the sockets, that the current batch has waited for. */
  #polls = 0;
  /** True if a client has connected since the last poll. */
  #isConnecting = false;
  /** Enables the pause before each batch. See `pause-policy.ts`. */
  isPausing = false;
  /** The recent mean time between two requests. */
  requestGapMs = 0;
  /** Number and total duration of the pauses so far. */
  pauses = 0;
  pausedMs = 0;
  /**
   * Decides at the end of an iteration whether to write the batch, or to wait one more iteration for further requests.
   */
  readonly #onTurnEnd = (): void => {
    const count = this.#older + this.#fresh;
    const hasRoom = count < REQUESTS_MAX * this.#flushes.count;
    if (this.isPausing && this.#polls === 0 && hasRoom) {
      this.#pause();
      // A pause is followed by exactly one more poll.
      this.#polls = MAX_POLLS_WHILE_CONNECTING;
      this.#recheck(count);
      return;
    }
    const isConnecting = this.#isConnecting;
    this.#isConnecting = false;
    const maxPolls = isConnecting ? MAX_POLLS_WHILE_CONNECTING : MAX_POLLS;
    const isBusy = isConnecting || this.#fresh >= FRESH_MIN;
    if (this.#polls < maxPolls && isBusy && hasRoom) {
      this.#polls++;
      this.#recheck(count);
      return;
    }
    while (this.#gatherers.count > 0) this.#gatherers.flush();
    this.#polls = 0;
    this.#older = 0;
    this.#fresh = 0;
    this.#flushes.flush();
  };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Signals that a client has connected and will probably send its first request soon. */
  expect(): void {
    this.#isConnecting = true;
  }

  /**
   * Counts a request. A connection passes itself as `flush` with its first request of a batch, and `null` with further
   * ones. It is flushed once, when the batch ends.
   */
  add(flush: TurnFlush | null): void {
    this.#fresh++;
    if (flush === null) return;
    if (this.#flushes.count === 0) setImmediate(this.#onTurnEnd);
    this.#flushes.add(flush);
  }

  /** Like `add`, for something that turns its requests into commands only when it is flushed. They join the same batch. */
  gather(flush: TurnFlush | null): void {
    this.add(flush && PLACEHOLDER);
    if (flush !== null) this.#gatherers.add(flush);
  }

  /** Keeps the batch of `count` requests open for one more iteration. */
  #recheck(count: number): void {
    this.#older = count;
    this.#fresh = 0;
    setImmediate(this.#onTurnEnd);
  }

  /** Blocks the thread for a fraction of a millisecond, which no timer can do, so that more requests arrive. */
  #pause(): void {
    const startMs = this.#clock.monotonicMs();
    // Each further connection costs its own system calls, so it is worth the wait for one more request.
    const pauseMs = PAUSE_MS + (this.#flushes.count - 1) * this.requestGapMs;
    Atomics.wait(PAUSE_CELL, 0, 0, Math.min(pauseMs, PAUSE_MS_MAX));
    this.pauses++;
    this.pausedMs += this.#clock.monotonicMs() - startMs;
  }
}
