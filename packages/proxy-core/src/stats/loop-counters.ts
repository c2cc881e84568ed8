/**
 * The index of each counter in the array of an event loop. Counters only rise. CONFIG RESETSTAT remembers their
 * values, which are subtracted when they are read.
 */
export const COMMANDS_PROCESSED = 0;
export const ERROR_REPLIES = 1;
export const NET_INPUT_BYTES = 2;
export const NET_OUTPUT_BYTES = 3;
/** How many accepted connections have been closed. */
export const CLIENTS_CLOSED = 4;

/** How many clients were closed because of too much input, and of too much output. */
export const CLIENTS_OVER_INPUT = 5;
export const CLIENTS_OVER_OUTPUT = 6;

/** How many connections for subscriptions broke, and how many messages were too long. */
export const PUBSUB_LINKS_LOST = 7;
export const PUBSUB_MESSAGES_DROPPED = 8;

/** Commands that were sent later than usual, because their connection broke before or there was none. */
export const COMMANDS_RETRIED = 9;
/** Commands that only read, and were sent again because their replies were lost. */
export const COMMANDS_RESENT = 10;
/** Commands that may have been executed before their connection broke. Their clients got an error that says so. */
export const COMMANDS_LOST = 11;
/** Commands that got an error because their server could not be reached. */
export const COMMANDS_UNREACHABLE = 12;

export const CLIENT_READS = 13;

export const LOGINS_DENIED = 14;

/** The sum over all ticks of how many clients sent something since the tick before. */
export const CLIENTS_ACTIVE = 15;

/** How often the loop paused to gather requests: see `pause-policy.ts`. */
export const REQUEST_PAUSES = 16;

/** How often clients were answered although the replica had not confirmed their writes in time. */
export const REPLICA_ACKS_MISSED = 17;

const COUNTER_COUNT = 18;

/** The counters of a proxy. Each event loop writes only into its own array. */
export class LoopCounters {
  readonly #loops: readonly Float64Array[];
  readonly #zero = new Float64Array(COUNTER_COUNT);

  /** With several event loops the arrays are in shared memory. */
  constructor(loopCount: number) {
    const bytes = COUNTER_COUNT * Float64Array.BYTES_PER_ELEMENT;
    this.#loops = Array.from(
      { length: loopCount },
      () => new Float64Array(loopCount > 1 ? new SharedArrayBuffer(bytes) : new ArrayBuffer(bytes)),
    );
  }

  of(loop: number): Float64Array {
    const counters = this.#loops[loop];
    if (counters === undefined) throw new RangeError(`there is no loop ${loop}`);
    return counters;
  }

  /** The sum over all event loops since the last reset. */
  sum(counter: number): number {
    return this.#total(counter) - (this.#zero[counter] ?? 0);
  }

  reset(): void {
    for (let i = 0; i < COUNTER_COUNT; i++) this.#zero[i] = this.#total(i);
  }

  #total(counter: number): number {
    return this.#loops.reduce((sum, counters) => sum + (counters[counter] ?? 0), 0);
  }
}
