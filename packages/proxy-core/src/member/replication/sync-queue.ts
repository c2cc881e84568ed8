// A `key` identifies one full sync. See `sync-pacer.ts`. All times are monotonic milliseconds, and `at` is always the
// current time.

/** The full syncs that one proxy's servers may send at a time, and as many that they may receive. */
const SYNCS_MAX = 2;
/** A queued replica repeats its request at this interval. */
export const QUEUE_POLL_MS = 500;
/** The requests that one failure causes arrive within this time, so the first does not overtake a more urgent one. */
const BATCH_MS = 400;
/** A request that is not repeated, or a turn that is not used, stops counting after this time. */
const EXPIRY_MS = 5000;
/** A sync without progress stops counting after this time, the default `repl-timeout`. It is not interrupted. */
const STALL_MS = 60_000;

/** A sync that is waiting for its turn. */
interface Request {
  readonly rank: number;
  /** When the request was first made. Repeating it moves only `until`, its expiry. */
  readonly since: number;
  readonly until: number;
}

/** The permission to run one full sync. It lapses at `until`, which progress postpones. */
interface Turn {
  /** The last progress that was observed, or `null` if the sync has yet to begin. */
  readonly progress: string | null;
  readonly until: number;
}

/**
 * Decides when a full sync may start, for one direction of one proxy. A sync needs a turn at both of its ends, and
 * holds none while it waits for the other. It yields only to running syncs and to lower ranks, which are the same at
 * both ends, so there is no deadlock. Running syncs are observed on the servers, so a restarted proxy counts them too.
 */
export class SyncQueue {
  readonly #limit: number;
  readonly #requests = new Map<string, Request>();
  readonly #turns = new Map<string, Turn>();

  constructor(limit: number = SYNCS_MAX) {
    this.#limit = limit;
  }

  /** Adds or renews a request. A lower rank goes first. */
  enqueue(key: string, rank: number, at: number): void {
    const since = this.#requests.get(key)?.since ?? at;
    this.#requests.set(key, { rank, since, until: at + EXPIRY_MS });
  }

  dequeue(key: string): void {
    this.#requests.delete(key);
  }

  hasTurn(key: string, at: number): boolean {
    return at < (this.#turns.get(key)?.until ?? -Infinity);
  }

  /** Gives a request its turn if that leaves one for each more urgent request. Returns whether it did. */
  acquire(key: string, at: number): boolean {
    const own = this.#requests.get(key);
    if (own === undefined || at < own.since + BATCH_MS) return false;
    const ahead = new Set([...this.#turns.keys()].filter((other) => this.hasTurn(other, at)));
    for (const [other, { rank, until }] of this.#requests)
      if (rank < own.rank && at < until) ahead.add(other);
    if (ahead.size >= this.#limit) return false;
    this.#turns.set(key, { progress: null, until: at + EXPIRY_MS });
    return true;
  }

  release(key: string): void {
    this.#turns.delete(key);
  }

  /** Records the progress of a sync, which is any text that changes as it advances, or `null` if it is not running. */
  observe(key: string, progress: string | null, at: number): void {
    if (progress === (this.#turns.get(key)?.progress ?? null)) return;
    if (progress === null) this.release(key);
    else this.#turns.set(key, { progress, until: at + STALL_MS });
  }
}
