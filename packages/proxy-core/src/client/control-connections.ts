import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { Client, ControlBudget } from '../request/context.ts';
import { CONTROL_CONNECTIONS } from '../stats/loop-counters.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';

/** Clients can make other proxies open any number of connections, with blocking commands for example. */
const PEER_SHARE = 3 / 4;

/**
 * One event loop's connections to the control port. Whatever clients and strangers do, there is room for health checks
 * and leases: connections for forwarded commands may take only a share, and those without a system login give way.
 */
export class ControlConnections implements ControlBudget {
  /** Oldest first. */
  readonly #open = new Set<Client>();
  readonly #countMax: number;
  readonly #counters: Float64Array;

  constructor(countMax: number, counters: Float64Array) {
    this.#countMax = countMax;
    this.#counters = counters;
  }

  /** Returns whether another connection fits, after closing one that has no system login if necessary. */
  makeRoom(): boolean {
    if (this.#open.size < this.#countMax) return true;
    const stranger = [...this.#open].find(isStranger);
    stranger?.destroy();
    return stranger !== undefined;
  }

  hasRoomForPeer(): boolean {
    const peersMax = Math.floor(PEER_SHARE * this.#countMax);
    return this.#open.size <= peersMax || [...this.#open].filter(isPeerProxy).length < peersMax;
  }

  add(client: Client): void {
    if (client.session.port !== 'control') return;
    this.#counters[CONTROL_CONNECTIONS] = this.#open.add(client).size;
  }

  delete(client: Client): void {
    if (this.#open.delete(client)) this.#counters[CONTROL_CONNECTIONS] = this.#open.size;
  }
}

function isStranger(client: Client): boolean {
  return !isPeerProxy(client) && !hasPermissions(client.session.principal, PERMISSION.CONTROL);
}
