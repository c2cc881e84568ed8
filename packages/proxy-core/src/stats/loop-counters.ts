/**
 * Indexes into the counter array of an event loop. Counters are monotonic: CONFIG RESETSTAT records a baseline that
 * is subtracted on read.
 */

/** All commands received. Like `NET_INPUT_BYTES`, it measures load, so it includes the cluster's own traffic. */
export const COMMANDS_PROCESSED = 0;
/** The proxy's own error replies to clients. */
export const ERROR_REPLIES = 1;
export const NET_INPUT_BYTES = 2;
export const CLIENT_OUTPUT_BYTES = 3;
/** Accepted connections that have been closed. */
export const CLIENTS_CLOSED = 4;

/** Clients closed for exceeding the input limit and the output limit, respectively. */
export const CLIENTS_OVER_INPUT = 5;
export const CLIENTS_OVER_OUTPUT = 6;

/** Pub/sub connections that broke, and messages dropped for being too large. */
export const PUBSUB_LINKS_LOST = 7;
export const PUBSUB_MESSAGES_DROPPED = 8;

/** Commands whose first send was delayed because their connection was down. */
export const COMMANDS_RETRIED = 9;
/** Read-only commands that were sent again because their replies were lost. */
export const COMMANDS_RESENT = 10;
/** Commands with an unknown outcome because their connection broke. Their clients got an error that says so. */
export const COMMANDS_LOST = 11;
/** Commands that failed because their server was unreachable. */
export const COMMANDS_UNREACHABLE = 12;

/** Socket reads from clients, not read commands. */
export const CLIENT_READS = 13;

export const LOGINS_DENIED = 14;

/** The number of clients that sent data during a tick, summed over all ticks. */
export const CLIENTS_ACTIVE = 15;

/** Times that the loop slept to batch requests. See `pause-policy.ts`. */
export const REQUEST_PAUSES = 16;

/**
 * Writes with durability `replicated` that were acknowledged without the replica, because the master was solo. It
 * can be off by the writes that are in flight when solo mode begins or ends.
 */
export const SOLO_WRITES = 17;

/** Commands that an ACL user may not run, by what was denied. */
export const COMMANDS_DENIED = 18;
export const KEYS_DENIED = 19;
export const CHANNELS_DENIED = 20;

/** Open connections to the control port. Like all gauges, it is read with `total`, which ignores resets. */
export const CONTROL_CONNECTIONS = 21;
/** The control port connections on which other proxies forward commands. */
export const PEER_CONNECTIONS = 22;
/** Open connections to all ports but the Sentinel port. */
export const INCOMING_CONNECTIONS = 23;
/** Open backend connections that each serve one client at a time, as for blocking commands. */
export const DEDICATED_CONNECTIONS = 24;
/** By how much `maxclients` of the local servers lowers the limit on dedicated connections. Set by the first loop. */
export const DEDICATED_SHORTFALL = 25;
/** Open shared backend connections that close when idle: for a mirror, a database other than 0, or a separate queue. */
export const ON_DEMAND_CONNECTIONS = 26;
/** The file descriptors that are set aside for additional local servers. Set by the first loop. */
export const SERVER_FILES = 27;
/** Open connections to the Sentinel port. Set by the first loop. */
export const SENTINEL_CONNECTIONS = 29;

/** Open connections that are known not to be internal. */
export const CLIENTS_CONNECTED = 28;

/** Clients that have closed their side while commands are pending. */
export const HALF_CLOSED_CLIENTS = 30;

/** The memory that counts toward `maxmemory-clients`, and that of the largest client. */
export const CLIENT_MEMORY = 32;
export const LARGEST_CLIENT = 33;

/** Clients that were closed because of `maxmemory-clients`. */
export const CLIENTS_EVICTED = 34;

/** FLUSHALL and FLUSHDB commands from clients and other proxies. */
export const FLUSH_REQUESTS = 39;

export const CLIENT_INPUT_BYTES = 35;
/** Like `CLIENTS_CONNECTED`, including the closed ones. */
export const CLIENTS_RECEIVED = 36;
/** The proxy's own error replies on internal connections, such as redirects to other proxies. */
export const INTERNAL_ERROR_REPLIES = 37;

/** 1 while a command has waited long for a local server, or else 0. */
export const HAS_LONG_QUEUE = 31;

/** A moving average of the event loop's utilization, from 0 to 1. */
export const BUSY_SHARE = 40;

/** How often a worker thread has checked its statistics, which shows that its event loop runs. */
export const THREAD_TICKS = 41;

/** The commands and transactions that took the commit protocol, and how often one found a key locked. */
export const ATOMIC_COMMANDS = 42;
export const ATOMIC_CONFLICTS = 43;
/** The size of the values that were copied to another shard for a command. */
export const ATOMIC_BORROWED_BYTES = 44;

/**
 * The reads for which this proxy has a replica: those that it has answered, and those that went to the master because
 * their key was being written, because it may have expired, or for any other reason.
 */
export const LOCAL_READS = 45;
export const LOCAL_READS_MARKED = 46;
export const LOCAL_READS_EXPIRING = 47;
export const LOCAL_READS_UNAVAILABLE = 48;

/** Includes padding, so that the counters of two event loops never share a cache line. */
const COUNTER_COUNT = 56;

export function addToCounter(counters: Float64Array, counter: number, amount: number): void {
  counters[counter] = (counters[counter] ?? 0) + amount;
}

/** Returns the sum of a counter over all event loops, given the array of any of them. */
export function sumOverLoops({ buffer }: Float64Array, counter: number): number {
  const all = new Float64Array(buffer);
  let sum = 0;
  for (let i = counter; i < all.length; i += COUNTER_COUNT) sum += all[i] ?? 0;
  return sum;
}

/** Like `sumOverLoops`, for the maximum. */
export function maxOverLoops({ buffer }: Float64Array, counter: number): number {
  return Math.max(...new Float64Array(buffer).filter((_, i) => i % COUNTER_COUNT === counter));
}

/** The counters of a proxy. Each event loop writes only to its own array. */
export class LoopCounters {
  readonly #loops: readonly Float64Array[];
  readonly #baseline = new Float64Array(COUNTER_COUNT);

  /** With several event loops, the arrays are allocated in shared memory. */
  constructor(loopCount: number) {
    const bytes = COUNTER_COUNT * Float64Array.BYTES_PER_ELEMENT;
    const memory =
      loopCount > 1 ? new SharedArrayBuffer(loopCount * bytes) : new ArrayBuffer(bytes);
    this.#loops = Array.from(
      { length: loopCount },
      (_, loop) => new Float64Array(memory, loop * bytes, COUNTER_COUNT),
    );
  }

  of(loop: number): Float64Array {
    const counters = this.#loops[loop];
    if (counters === undefined) throw new RangeError(`event loop index out of range: ${loop}`);
    return counters;
  }

  /** Returns the sum over all event loops since the last reset. */
  sum(counter: number): number {
    return this.total(counter) - (this.#baseline[counter] ?? 0);
  }

  /** Returns the index of the event loop with the highest value. */
  findHighest(counter: number): number {
    const values = this.#loops.map((counters) => counters[counter] ?? 0);
    return values.indexOf(Math.max(...values));
  }

  reset(): void {
    for (let i = 0; i < COUNTER_COUNT; i++) this.#baseline[i] = this.total(i);
  }

  /** Returns the sum over all event loops, regardless of resets. */
  total(counter: number): number {
    return sumOverLoops(this.of(0), counter);
  }
}
