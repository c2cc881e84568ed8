import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { withoutMasters } from '../../routing/blocked-slots.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';

export interface AwaitedMastersOptions {
  readonly clock: Clock;
  /** Returns how long commands may wait for a master. */
  readonly limitMs: () => number;
  /** Called when the wait for a master has timed out and the routing table must be rebuilt. */
  readonly onLate: () => void;
}

/**
 * Blocks commands for masters that are being handed over between proxies. After a timeout the commands are
 * rejected, as for an unassigned slot.
 */
export class AwaitedMasters {
  readonly #options: AwaitedMastersOptions;
  /** The monotonic time at which the wait for each master began. */
  readonly #since = new Map<NodeAddress, number>();
  /** Cancels the call of `onLate` for the wait that times out next. */
  #cancelTimer: CancelTimer = () => undefined;

  constructor(options: AwaitedMastersOptions) {
    this.#options = options;
  }

  /** Returns the routing table to use while exactly these masters are being handed over. */
  block(table: RoutingTable, masters: ReadonlySet<NodeAddress>): RoutingTable {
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
    return { ...withoutMasters(table, late), awaitedMasters: awaited };
  }

  stop(): void {
    this.#cancelTimer();
  }
}
