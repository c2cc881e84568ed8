import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { withoutMasters } from '../../routing/held-slots.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';

export interface AwaitedMastersOptions {
  readonly clock: Clock;
  readonly limitMs: () => number;
  /** Commands for a master have waited too long, so the routing table has to be made again. */
  readonly onLate: () => void;
}

/**
 * Lets commands wait for masters that are moving from one proxy to another. The time is limited. After that they are
 * refused, as for a slot without an owner.
 */
export class AwaitedMasters {
  readonly #options: AwaitedMastersOptions;
  readonly #since = new Map<NodeAddress, number>();
  #cancelTimer: CancelTimer = () => undefined;

  constructor(options: AwaitedMastersOptions) {
    this.#options = options;
  }

  /** The routing table while exactly these masters are moving. */
  tableOf(table: RoutingTable, masters: ReadonlySet<NodeAddress>): RoutingTable {
    const { clock, limitMs, onLate } = this.#options;
    const now = clock.monotonicMs();
    for (const master of this.#since.keys()) if (!masters.has(master)) this.#since.delete(master);
    for (const master of masters) if (!this.#since.has(master)) this.#since.set(master, now);
    const awaited = new Set<NodeAddress>();
    const late = new Set<NodeAddress>();
    let nextMs = Infinity;
    for (const [master, since] of this.#since) {
      const leftMs = since + limitMs() - now;
      (leftMs > 0 ? awaited : late).add(master);
      if (leftMs > 0) nextMs = Math.min(nextMs, leftMs);
    }
    this.#cancelTimer();
    if (nextMs < Infinity) this.#cancelTimer = clock.after(nextMs, onLate);
    return { ...withoutMasters(table, late), awaited };
  }

  stop(): void {
    this.#cancelTimer();
  }
}
