// `MOVING` is a RESP3 push (a maintenance notification of Redis Enterprise) that asks a client to reconnect to another
// address. This file decides when to send it, and `move-clients.ts` sends it on each event loop.
import { randomInt } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { sleep, withDeadline, type Clock } from '@undermoon/runtime';
import type { LoopRequest, QueryLoops } from '../event-loop/loop-request.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { EMPTY_TABLE, getServedCluster, type RoutingTable } from '../routing/routing-table.ts';

const POLL_INTERVAL_MS = 20;
/** Time limits for other proxies to name their addresses: normally, and during a shutdown. */
const LOOKUP_MS = 3000;
const CLOSING_LOOKUP_MS = 500;

export interface ClientMoverOptions {
  readonly clock: Clock;
  readonly queryLoops: QueryLoops;
  /** Fetches the standalone addresses of the other proxies, to which clients can be sent. */
  readonly fetchTargets: (
    table: RoutingTable,
    timeoutMs: number,
  ) => Promise<readonly NodeAddress[]>;
  /** The configured address of this proxy's standalone port, which may be a load balancer. */
  readonly announced: NodeAddress | null;
}

/** Decides when standalone clients get `MOVING`: when the proxy loses its last slot, and when it shuts down. */
export class ClientMover {
  readonly #options: ClientMoverOptions;
  #table = EMPTY_TABLE;
  #hasSlots = false;

  constructor(options: ClientMoverOptions) {
    this.#options = options;
  }

  /** Moves the clients if the proxy has been drained or is being removed, since its host is likely to go down next. */
  onTable(table: RoutingTable): void {
    const hasSlots = findLocalRanges(table).length > 0;
    // `formerRoutes` appears when a scale-in has removed this proxy from its cluster.
    const isFreed = table.formerRoutes !== null && this.#table.formerRoutes === null;
    const isEmptied = this.#hasSlots && !hasSlots;
    this.#table = table;
    this.#hasSlots = hasSlots;
    if (isEmptied || isFreed) void this.#move(false);
  }

  /** Moves the clients and waits until they have left, for at most `waitMs`. Idle ones may not notice in time. */
  async moveAndWait(waitMs: number): Promise<void> {
    const { clock } = this.#options;
    const expired = new AbortController();
    // An event loop that is stuck or destroyed never responds, and must not delay the shutdown.
    await withDeadline(clock, waitMs, this.#moveUntilGone(expired.signal), () => expired.abort());
  }

  async #moveUntilGone(signal: AbortSignal): Promise<void> {
    const request = await this.#move(true);
    if (request === null) return;
    // Repeating the request also reaches connections that were still in their handshake.
    while (!signal.aborted && (await this.#askLoops(request)) > 0) {
      await sleep(this.#options.clock, POLL_INTERVAL_MS);
    }
  }

  /**
   * Has every event loop send `MOVING`. Returns the request so that it can be repeated, or `null` if none was made.
   * `isClosing` is true in a shutdown, and false if the proxy keeps listening.
   */
  async #move(isClosing: boolean): Promise<LoopRequest<'move'> | null> {
    const { fetchTargets, announced } = this.#options;
    if ((await this.#askLoops({ kind: 'movable' })) === 0) return null;
    const table = this.#table;
    const others = await fetchTargets(table, isClosing ? CLOSING_LOOKUP_MS : LOOKUP_MS);
    // The clients that are connected now belong to another cluster.
    if (getServedCluster(table) !== getServedCluster(this.#table)) return null;
    // Without another proxy, a closing one names its announced address, where a load balancer may find a successor.
    const targets = others.length === 0 && isClosing && announced !== null ? [announced] : others;
    const request = { kind: 'move', id: randomInt(1, 2 ** 31), targets, isClosing } as const;
    await this.#askLoops(request);
    return request;
  }

  /** Resolves with the number of clients that have been sent `MOVING`. 'movable' also counts those that can be. */
  #askLoops(request: LoopRequest<'move' | 'movable'>): Promise<number> {
    return new Promise((resolve) => this.#options.queryLoops(request, resolve));
  }
}
