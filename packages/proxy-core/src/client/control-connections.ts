import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { Client, ControlBudget } from '../request/context.ts';
import {
  type ConnectionLimits,
  countFreePeers,
  getControlLimit,
} from '../stats/connection-budget.ts';
import { CONTROL_CONNECTIONS, PEER_CONNECTIONS } from '../stats/loop-counters.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';

/**
 * Limits one event loop's connections to the control port, so that there is always room for health checks and leases.
 * Peers (other proxies that forward client commands) may take only a share of the connections. Strangers (connections
 * without the control permission) are closed to make room.
 */
export class ControlConnections implements ControlBudget {
  readonly #peers = new Set<Client>();
  /**
   * The connections that are not in `#peers`, oldest first. Includes peers that have logged in since the last
   * `#recount`.
   */
  readonly #others = new Set<Client>();
  readonly #limits: ConnectionLimits;
  readonly #loopCount: number;
  readonly #counters: Float64Array;

  constructor(
    limits: ConnectionLimits,
    { loopCount, counters }: { loopCount: number; counters: Float64Array },
  ) {
    this.#limits = limits;
    this.#loopCount = loopCount;
    this.#counters = counters;
  }

  /** Returns whether another connection fits, after closing the oldest stranger if necessary. */
  makeRoom(): boolean {
    this.#recount();
    // Each loop has its own part of this limit, because it cannot close the strangers of another.
    if (this.#others.size < getControlLimit(this.#limits, this.#counters) / this.#loopCount)
      return true;
    const stranger = [...this.#others].find(isStranger);
    stranger?.destroy();
    return stranger !== undefined;
  }

  hasRoomForPeer(): boolean {
    this.#recount();
    return countFreePeers(this.#limits, this.#counters) > 0;
  }

  add(client: Client): void {
    if (client.session.port !== 'control') return;
    this.#others.add(client);
    this.#recount();
  }

  delete(client: Client): void {
    if (this.#others.delete(client) || this.#peers.delete(client)) this.#recount();
  }

  /** Moves the connections that have logged in as a peer to `#peers`, and publishes the counts to the other loops. */
  #recount(): void {
    for (const client of this.#others) {
      if (isPeerProxy(client) && this.#others.delete(client)) this.#peers.add(client);
    }
    this.#counters[PEER_CONNECTIONS] = this.#peers.size;
    this.#counters[CONTROL_CONNECTIONS] = this.#peers.size + this.#others.size;
  }
}

function isStranger(client: Client): boolean {
  return !hasPermissions(client.session.principal, PERMISSION.CONTROL);
}
