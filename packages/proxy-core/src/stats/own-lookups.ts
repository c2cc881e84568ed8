import { getOrCreate } from '@undermoon/runtime';
import type { Lookups } from './traffic-counters.ts';

const NONE: Lookups = { hits: 0, misses: 0 };

interface Server {
  /** The lookups of the control plane. */
  added: Lookups;
  /** The proxy's lookups before the server's counters last started at 0. */
  baseline: Lookups;
  /** The last call of `correct`: the server's counters, the proxy's total at that time, and the result. */
  last: {
    readonly runId: string;
    readonly reported: Lookups;
    readonly own: Lookups;
    readonly corrected: Lookups;
  } | null;
}

/** The part of the local servers' `keyspace_hits` and `keyspace_misses` that this proxy has caused for itself. */
export class OwnLookups {
  readonly #readLoops: (server: string) => Lookups;
  readonly #servers = new Map<string, Server>();

  /** @param readLoops Returns the lookups of all event loops since the start. */
  constructor(readLoops: (server: string) => Lookups) {
    this.#readLoops = readLoops;
  }

  /** Records lookups of the control plane. */
  add(address: string, lookups: Lookups): void {
    const server = this.#get(address);
    server.added = combine(server.added, lookups, (a, b) => a + b);
  }

  /** Returns the lookups that the server's counters include. */
  count(address: string): Lookups {
    return combine(this.#sum(address), this.#get(address).baseline, subtract);
  }

  /**
   * Returns the lookups of clients, given the counters that a server has just reported. The result decreases only if
   * those were reset, which is how consumers of a counter interpret a decrease.
   */
  correct(address: string, runId: string, reported: Lookups): Lookups {
    const server = this.#get(address);
    const { last } = server;
    const isReset =
      last !== null &&
      (runId !== last.runId ||
        reported.hits < last.reported.hits ||
        reported.misses < last.reported.misses);
    // The moment of the reset is unknown, so all own lookups since the previous call are taken to follow it.
    if (isReset) server.baseline = last.own;
    const floor = isReset || last === null ? NONE : last.corrected;
    const corrected = combine(combine(reported, this.count(address), subtract), floor, Math.max);
    server.last = { runId, reported, own: this.#sum(address), corrected };
    return corrected;
  }

  /** Called after CONFIG RESETSTAT on the servers. */
  reset(): void {
    for (const [address, server] of this.#servers) {
      server.baseline = this.#sum(address);
      server.last = null;
    }
  }

  #sum(address: string): Lookups {
    return combine(this.#readLoops(address), this.#get(address).added, (a, b) => a + b);
  }

  #get(address: string): Server {
    return getOrCreate(this.#servers, address, () => ({ added: NONE, baseline: NONE, last: null }));
  }
}

function combine(a: Lookups, b: Lookups, operation: (a: number, b: number) => number): Lookups {
  return { hits: operation(a.hits, b.hits), misses: operation(a.misses, b.misses) };
}

function subtract(a: number, b: number): number {
  return Math.max(0, a - b);
}
