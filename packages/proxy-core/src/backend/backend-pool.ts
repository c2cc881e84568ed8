import type { NodeAddress } from '@undermoon/cluster-meta';
import { iterateSnapshot } from '@undermoon/runtime';
import { BackendConnection } from './backend-connection.ts';
import type { BackendOptions } from './backend-options.ts';
import type { BackendEndpoint } from './backend-endpoint.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ServerGates } from './server-gate.ts';
import type { BackendStats } from '../stats/proxy-stats.ts';
import { removeTag } from '../routing/address-tag.ts';

export interface BackendPoolOptions extends Omit<
  BackendOptions,
  keyof BackendEndpoint | 'address' | 'protocol' | 'isDedicated' | 'gate'
> {
  readonly connectionsPerNode: number;
  readonly getEndpoint: (address: NodeAddress) => BackendEndpoint;
  readonly gates: ServerGates;
}

/** The shared connections to one Redis server: a fixed number per protocol version, each opened on first use. */
export class BackendGroup {
  readonly address: NodeAddress;
  /** The address without its tag, for statistics and tracing. */
  readonly name: NodeAddress;
  readonly isProxy: boolean;
  /** The replicas that serve the reads of this upstream master. */
  replicas: readonly BackendGroup[] = [];
  /** True if the server has lost all its slots. Its connections fail as soon as a reply is overdue. */
  isFormerMaster = false;
  /** True once a redirect to the server has been followed. It may then have writes even without owning a slot. */
  isRedirectTarget = false;
  /** The last tick (`DataLoop.nowMs`) in which the server was known to accept writes. */
  acceptedWritesAtMs = -1;
  /** True if a connection was unresponsive at the last tick, e.g. because a script is running. */
  isUnresponsive = false;
  /** Digests of the scripts that are known to be loaded on the server. */
  readonly scripts: Set<string> = new Set<string>();
  /**
   * Entries are `null` until first used: creating a connection takes 0.1 ms, and clients wait while a group is
   * built.
   */
  readonly #resp2: (BackendConnection | null)[];
  readonly #resp3: (BackendConnection | null)[];
  readonly #loop: DataLoop;
  readonly #shared: Omit<BackendOptions, 'protocol'>;
  #isDraining = false;

  constructor(loop: DataLoop, address: NodeAddress, options: BackendPoolOptions) {
    this.address = address;
    this.name = removeTag(address);
    this.#loop = loop;
    const endpoint = options.getEndpoint(address);
    this.isProxy = endpoint.kind.speaksUmctl;
    this.#shared = {
      ...options,
      ...endpoint,
      address,
      gate: endpoint.kind.needsPermit ? options.gates.get(address) : null,
      isDedicated: false,
    };
    this.#resp2 = Array.from({ length: options.connectionsPerNode }, () => null);
    this.#resp3 = this.#resp2.slice();
  }

  /** Returns the shared connection with the given index, which must be below `connectionsPerNode`. */
  connection(protocol: 2 | 3, index: number): BackendConnection {
    return (protocol === 2 ? this.#resp2 : this.#resp3)[index] ?? this.#open(protocol, index);
  }

  // Cold path: only while a large reply is arriving or the server is unresponsive.
  /**
   * Returns the index of a connection that is established, uncongested or at least not paused by a slow client, for
   * when that with `index` is not. Falls back to `index`.
   */
  findBetterIndex(protocol: 2 | 3, index: number): number {
    const connections = protocol === 2 ? this.#resp2 : this.#resp3;
    if (connections[index]?.hasFailedToConnect === true) {
      // Connections retry independently, so another one may have found that the server is back.
      const ready = connections.findIndex((connection) => connection?.state === 'ready');
      return ready < 0 ? index : ready;
    }
    const free = connections.findIndex((connection) => connection?.reader.isCongested !== true);
    if (free >= 0) return free;
    const flowing = connections.findIndex((connection) => connection?.reader.isStopped !== true);
    return flowing < 0 ? index : flowing;
  }

  /** Returns the connections that have been created so far. */
  connections(): readonly BackendConnection[] {
    return [...this.#resp2, ...this.#resp3].filter((connection) => connection !== null);
  }

  /** Closes each connection after its pending replies, and returns the connections. */
  drain(): readonly BackendConnection[] {
    this.#isDraining = true;
    const connections = this.connections();
    for (const connection of connections) connection.drain();
    return connections;
  }

  #open(protocol: 2 | 3, index: number): BackendConnection {
    const connections = protocol === 2 ? this.#resp2 : this.#resp3;
    if (connections[index] !== null) throw new RangeError(`there is no connection ${index}`);
    const connection = new BackendConnection(this.#loop, { ...this.#shared, protocol });
    // The server may have restarted, which clears its script cache.
    connection.onLost = () => this.scripts.clear();
    connections[index] = connection;
    // Callers with a stale reference to this group get a connection that rejects requests.
    if (this.#isDraining) connection.drain();
    return connection;
  }
}

/** The shared backend connections of one event loop, kept in sync with the routing table. */
export class BackendPool {
  readonly #loop: DataLoop;
  readonly #options: BackendPoolOptions;
  #groups = new Map<NodeAddress, BackendGroup>();
  #draining = new Set<BackendConnection>();
  #masters: ReadonlySet<NodeAddress> = new Set();

  constructor(loop: DataLoop, options: BackendPoolOptions) {
    this.#loop = loop;
    this.#options = options;
  }

  /** Returns a group for each address, in the same order. Groups for other addresses are drained and closed. */
  retain(addresses: readonly NodeAddress[]): readonly BackendGroup[] {
    const kept = new Map<NodeAddress, BackendGroup>();
    for (const address of addresses) {
      const existing = kept.get(address) ?? this.#groups.get(address);
      kept.set(address, existing ?? new BackendGroup(this.#loop, address, this.#options));
    }
    const dropped = [...this.#groups].filter(([address]) => !kept.has(address));
    this.#groups = kept;
    for (const [, group] of dropped) {
      for (const connection of group.drain()) this.#draining.add(connection);
    }
    return addresses.flatMap((address) => kept.get(address) ?? []);
  }

  /** Sets which servers own slots. */
  useMasters(addresses: ReadonlySet<NodeAddress>): void {
    for (const [address, group] of this.#groups) {
      group.isFormerMaster =
        !addresses.has(address) && (group.isFormerMaster || this.#masters.has(address));
    }
    this.#masters = addresses;
  }

  /** Returns all shared connections to a server, including those that are draining. */
  connectionsTo(address: NodeAddress): readonly BackendConnection[] {
    const draining = [...this.#draining].filter(({ options }) => options.address === address);
    return [...(this.#groups.get(address)?.connections() ?? []), ...draining];
  }

  /** Has scripts loaded again into a server that may have restarted. */
  forgetScripts(address: NodeAddress): void {
    this.#groups.get(address)?.scripts.clear();
  }

  /** Reroutes the commands that are waiting for a connection. Called when the routing table changes. */
  rerouteWaiting(): void {
    for (const group of this.#groups.values()) {
      for (const connection of group.connections()) connection.rerouteWaiting();
    }
    for (const connection of iterateSnapshot(this.#draining)) connection.rerouteWaiting();
  }

  /**
   * Enforces timeouts and reconnects. Called on every tick.
   * @returns The servers with overdue replies.
   */
  tick(): Set<NodeAddress> {
    const late = new Set<NodeAddress>();
    for (const group of this.#groups.values()) {
      group.isUnresponsive = false;
      for (const connection of group.connections()) {
        connection.tick();
        if (connection.isUnresponsive) group.isUnresponsive = true;
        if (group.isFormerMaster) connection.failIfLate();
        else if (connection.checkDeadline()) late.add(group.address);
      }
    }
    for (const connection of iterateSnapshot(this.#draining)) {
      connection.failIfLate();
      if (connection.state === 'closed' || connection.pending === 0) {
        connection.destroy();
        this.#draining.delete(connection);
      }
    }
    return late;
  }

  /** Checks whether any server is unreachable or was unresponsive at the last tick. */
  hasFailingServer(): boolean {
    return this.groups().some(
      (group) => group.isUnresponsive || group.connections().some(({ isFailing }) => isFailing),
    );
  }

  groups(): readonly BackendGroup[] {
    return [...this.#groups.values()];
  }

  destroy(): void {
    for (const group of this.#groups.values()) {
      for (const connection of group.connections()) connection.destroy();
    }
    for (const connection of this.#draining) connection.destroy();
    this.#groups.clear();
    this.#draining.clear();
  }
}

export function getBackendStats(group: BackendGroup): BackendStats {
  const connections = group.connections();
  const states = new Set(connections.map((connection) => connection.state));
  const isDown = connections.some((connection) => connection.hasFailedToConnect);
  const unconnected = states.has('connecting') ? 'connecting' : 'idle';
  return {
    address: group.name,
    isProxy: group.isProxy,
    state: states.has('ready') ? 'up' : isDown ? 'down' : unconnected,
    connectionCount: connections.filter((connection) => connection.state === 'ready').length,
    pendingCount: connections.reduce((sum, connection) => sum + connection.pending, 0),
  };
}
