import { type LoopCounters, CLIENTS_CONNECTED, CLIENTS_RECEIVED } from './loop-counters.ts';
import { OwnLookups } from './own-lookups.ts';
import type { StatsSource } from './proxy-stats.ts';
import { readCalls, readLookups, sumClients, type TrafficCounters } from './traffic-counters.ts';

/** What clients have done since the start or the last CONFIG RESETSTAT, over all event loops. */
export class ClientTotals {
  readonly lookups: OwnLookups;
  readonly #getCounters: () => LoopCounters;
  readonly #getTraffic: () => readonly TrafficCounters[];
  /** The traffic counters at the last reset. They are subtracted on read, because the counters never decrease. */
  #baseline = sumClients([]);
  /** The connections that were turned away at the client limit or during shutdown. */
  #rejected = 0;

  constructor(getCounters: () => LoopCounters, getTraffic: () => readonly TrafficCounters[]) {
    this.#getCounters = getCounters;
    this.#getTraffic = getTraffic;
    this.lookups = new OwnLookups((server) => readLookups(getTraffic(), server));
  }

  countRejected(): void {
    this.#rejected++;
  }

  read(): Pick<
    StatsSource,
    | 'count'
    | 'connectedClients'
    | 'calls'
    | 'countOwnLookups'
    | 'connectionsReceived'
    | 'connectionsRejected'
  > {
    const counters = this.#getCounters();
    return {
      count: (counter) => counters.sum(counter),
      calls: readCalls(this.#getTraffic(), this.#baseline),
      countOwnLookups: (server) => this.lookups.count(server),
      connectedClients: counters.total(CLIENTS_CONNECTED),
      connectionsReceived: counters.sum(CLIENTS_RECEIVED) + this.#rejected,
      connectionsRejected: this.#rejected,
    };
  }

  reset(): void {
    this.#getCounters().reset();
    this.lookups.reset();
    this.#baseline = sumClients(this.#getTraffic());
    this.#rejected = 0;
  }
}
