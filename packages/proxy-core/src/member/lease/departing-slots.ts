import type { Epoch } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { sleep, type LogOptions } from '@undermoon/runtime';
import { type Departure, isRoutedAs } from '../../routing/departures.ts';
import { withMovedSlots } from '../../routing/moved-slots.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { Connector } from '../../sockets/connector.ts';
import { ProxyCalls } from '../../sockets/proxy-calls.ts';

export interface DepartingSlotsOptions extends LogOptions {
  readonly peers: Connector;
  /** Maximum time to wait for another proxy. */
  readonly limitMs: () => number;
  /** Called when slots are no longer blocked and the routing table must be rebuilt. */
  readonly onChange: () => void;
}

const POLL_INTERVAL_MS = 10;

/**
 * Blocks slots that new metadata has given to another proxy until that proxy has the metadata too. Before that it would
 * redirect clients back here, and they give up after as few as three redirects. `YieldedMasters` covers the opposite
 * order. Safety does not depend on this wait, so any failure of the other proxy ends it.
 */
export class DepartingSlots {
  readonly #options: DepartingSlotsOptions;
  /** Maps each blocked departure to the function that stops its polling and its timer. */
  readonly #waits = new Map<Departure, () => void>();

  constructor(options: DepartingSlotsOptions) {
    this.#options = options;
  }

  /** Accepts new metadata and the departures that it causes. Must be called before the table is published. */
  onTable(table: RoutingTable, departures: readonly Departure[]): void {
    for (const departure of this.#waits.keys()) {
      if (!isRoutedAs(table, departure)) this.#cancel(departure);
    }
    for (const departure of departures) this.#begin(departure, table.epoch);
  }

  /** Returns the routing table with the departing slots blocked. */
  block(table: RoutingTable): RoutingTable {
    // An `open` owner is undecided, so commands wait.
    const owner = { kind: 'open' } as const;
    const moved = [...this.#waits.keys()].map(({ ranges }) => ({ ranges, owner }));
    return withMovedSlots(table, moved);
  }

  stop(): void {
    for (const departure of this.#waits.keys()) this.#cancel(departure);
  }

  #begin(departure: Departure, epoch: Epoch): void {
    const { clock, logger, peers, limitMs } = this.#options;
    const calls = new ProxyCalls(clock, limitMs(), peers);
    const cancelTimer = clock.after(limitMs(), () => {
      logger.warn({ proxy: departure.to, epoch }, 'timed out waiting for a proxy to get metadata');
      this.#release(departure);
    });
    this.#waits.set(departure, () => {
      cancelTimer();
      // Closes the connection.
      calls.retain([]);
    });
    // Never rejects: failures of the proxy are returned as results.
    void this.#poll(departure, epoch, calls);
  }

  async #poll(departure: Departure, epoch: Epoch, calls: ProxyCalls): Promise<void> {
    while (this.#waits.has(departure)) {
      const reply = await calls.call(departure.to, ['UMCTL', 'GETEPOCH']);
      const isBehind = reply.ok && Number(getReplyText(reply.value)) < epoch;
      if (isBehind) await sleep(this.#options.clock, POLL_INTERVAL_MS);
      else this.#release(departure);
    }
  }

  #release(departure: Departure): void {
    if (this.#cancel(departure)) this.#options.onChange();
  }

  /** Returns false if the wait had already ended. */
  #cancel(departure: Departure): boolean {
    this.#waits.get(departure)?.();
    return this.#waits.delete(departure);
  }
}
