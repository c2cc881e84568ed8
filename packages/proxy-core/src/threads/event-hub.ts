import type { ClientInfo } from '../client-info.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import {
  type ClientChange,
  type ClientSnapshot,
  snapshotClient,
} from '../serving/loop-observer.ts';
import type { BackendStats } from '../stats/proxy-stats.ts';

/** The events that the hub emits. `ProxyEvents` documents them. */
interface HubEvents {
  clientConnect: ClientInfo;
  clientClose: ClientInfo;
  backendUp: { readonly address: string };
  backendDown: { readonly address: string };
  routingChange: { readonly epoch: number };
}

interface Emitter {
  listenerCount(event: keyof HubEvents): number;
  emit(event: keyof HubEvents, payload: unknown): boolean;
}

/**
 * Turns what all event loops observe into the events of the `ProxyServer`. Listeners run in a later tick, when the
 * proxy's state is consistent, so they may throw or call any of its methods.
 */
export class EventHub {
  /** A flag that all event loops share. They report their clients only once it is 1, which requires a listener. */
  readonly reportsClients: Int32Array = new Int32Array(new SharedArrayBuffer(4));
  readonly #emitter: Emitter;
  readonly #endClient: (id: number) => void;
  /** The clients for which `clientConnect` was due and `clientClose` is outstanding, by client ID. */
  readonly #clients = new Map<number, ClientInfo>();
  /** The state that was last emitted for each backend, by its address. */
  #backends = new Map<string, 'up' | 'down'>();
  /** The epoch of the last `routingChange`. */
  #epoch = 0;
  #isDestroyed = false;

  /** @param endClient Closes a client on whichever event loop serves it. */
  constructor(emitter: Emitter, endClient: (id: number) => void) {
    this.#emitter = emitter;
    this.#endClient = endClient;
  }

  /** Must be called before a connection is passed to an event loop. */
  onAccept(): void {
    if (this.#hasListeners('clientConnect', 'clientClose')) this.reportsClients[0] = 1;
  }

  /** Emits a client event, except for the close of a client that connected before there was a listener. */
  onClient(change: ClientChange, client: ClientInfo): void {
    if (this.#isDestroyed) return;
    if (change === 'clientConnect') this.#clients.set(client.id, client);
    else if (!this.#clients.delete(client.id)) return;
    this.#emit(change, client);
  }

  /** For proxies with several event loops, where listeners get a snapshot, whichever loop serves the client. */
  onClientSnapshot(change: ClientChange, client: ClientSnapshot): void {
    const { id } = client;
    this.onClient(change, { ...snapshotClient(client), close: () => this.#endClient(id) });
  }

  onTable({ epoch }: RoutingTable): void {
    if (epoch === this.#epoch) return;
    this.#epoch = epoch;
    this.#emit('routingChange', { epoch });
  }

  /** Emits the changes since the last tick. A backend that is idle or connecting keeps its previous state. */
  checkBackends(getBackends: () => readonly BackendStats[]): void {
    if (!this.#hasListeners('backendUp', 'backendDown')) return;
    const before = this.#backends;
    this.#backends = new Map();
    for (const { address, state } of getBackends()) {
      const current = state === 'up' || state === 'down' ? state : before.get(address);
      if (current === undefined) continue;
      this.#backends.set(address, current);
      if (current === before.get(address)) continue;
      this.#emit(current === 'up' ? 'backendUp' : 'backendDown', { address });
    }
  }

  /** Reports the remaining clients as closed, because a terminated thread cannot. */
  destroy(): void {
    for (const client of this.#clients.values()) this.onClient('clientClose', client);
    this.#isDestroyed = true;
  }

  #hasListeners(first: keyof HubEvents, second: keyof HubEvents): boolean {
    return this.#emitter.listenerCount(first) + this.#emitter.listenerCount(second) > 0;
  }

  #emit<Name extends keyof HubEvents>(event: Name, payload: HubEvents[Name]): void {
    if (!this.#isDestroyed) process.nextTick(() => this.#emitter.emit(event, payload));
  }
}
