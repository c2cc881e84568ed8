import type { Durability, NodeAddress } from '@undermoon/cluster-meta';
import {
  BackendConnection,
  type BackendEndpoint,
  type BackendOptions,
} from './backend-connection.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { ReplicaAcks } from './replica-acks.ts';
import type { BackendStats } from '../stats/proxy-stats.ts';

export interface BackendPoolOptions extends Omit<
  BackendOptions,
  keyof BackendEndpoint | 'address' | 'protocol' | 'isOwn' | 'needsPermit'
> {
  readonly connectionsPerNode: number;
  readonly endpointOf: (address: NodeAddress) => BackendEndpoint;
  /** How long the reply to a write waits for the replica. */
  readonly ackTimeoutMs: number;
}

/** The connections to one Redis server: a fixed number per protocol version, each opened when it is first used. */
export class BackendGroup {
  readonly address: NodeAddress;
  /** Whether the server has lost all its slots. Nobody waits for such a server longer than necessary. */
  isFormer = false;
  /** The tick of the event loop, by `DataLoop.nowMs`, in which the server was last known to take writes. */
  tookWritesAtMs = -1;
  /** Whether it owes a reply and was silent for a while at the last tick: a script may be running. */
  isSilent = false;
  /** Digests of scripts that the server surely has. */
  readonly scripts: Set<string> = new Set<string>();
  /** By lane; null: nobody has used it yet. Clients wait while a group is made, and a connection takes 0.1 ms. */
  readonly #resp2: (BackendConnection | null)[];
  readonly #resp3: (BackendConnection | null)[];
  /** Tells when the replica has a write. Null: no write to this server ever had to wait for that. */
  #acks: ReplicaAcks | null = null;
  readonly #loop: DataLoop;
  readonly #options: BackendPoolOptions;
  readonly #shared: Omit<BackendOptions, 'protocol'>;
  #isDraining = false;

  constructor(loop: DataLoop, address: NodeAddress, options: BackendPoolOptions) {
    this.address = address;
    this.#loop = loop;
    this.#options = options;
    const endpoint = options.endpointOf(address);
    this.#shared = {
      ...options,
      ...endpoint,
      address,
      needsPermit: !endpoint.isPeer,
      isOwn: false,
    };
    this.#resp2 = Array.from({ length: options.connectionsPerNode }, () => null);
    this.#resp3 = this.#resp2.slice();
  }

  /** One of the connections of a protocol; `lane` is below `connectionsPerNode`. */
  connection(protocol: 2 | 3, lane: number): BackendConnection {
    return (protocol === 2 ? this.#resp2 : this.#resp3)[lane] ?? this.#open(protocol, lane);
  }

  // Cold path: only while a large reply is coming, or the server is silent.
  /** A connection on which nobody waits for long, or at least not for a slow client; `lane` itself if there is none. */
  laneBeside(protocol: 2 | 3, lane: number): number {
    const connections = protocol === 2 ? this.#resp2 : this.#resp3;
    const free = connections.findIndex((connection) => connection?.reader.isLong !== true);
    if (free >= 0) return free;
    const flowing = connections.findIndex((connection) => connection?.reader.isStopped !== true);
    return flowing < 0 ? lane : flowing;
  }

  get acks(): ReplicaAcks | null {
    return this.#acks;
  }

  /** Sets whether replies to writes wait for the replica. It takes effect with the next reply. */
  set durability(durability: Durability) {
    if (this.#acks === null && durability !== 'async') {
      const { address } = this;
      const options = { ...this.#options, ...this.#options.endpointOf(address), address };
      const own = {
        ...options,
        isOwn: true,
        needsPermit: true,
        waitMs: 0,
        resendBytesMax: 0,
        protocol: 2 as const,
      };
      const connect = (): BackendConnection => new BackendConnection(this.#loop, own);
      this.#acks = new ReplicaAcks(this.#loop, { ...options, connect });
      for (const connection of this.connections()) connection.awaitReplica(this.#acks);
    }
    if (this.#acks !== null) this.#acks.durability = durability;
  }

  /** Those that were used. */
  connections(): readonly BackendConnection[] {
    return [...this.#resp2, ...this.#resp3].filter((connection) => connection !== null);
  }

  /** Lets the connections finish their replies and close. Returns them. */
  drain(): readonly BackendConnection[] {
    this.#isDraining = true;
    const connections = this.connections();
    for (const connection of connections) connection.drain();
    return connections;
  }

  #open(protocol: 2 | 3, lane: number): BackendConnection {
    const connections = protocol === 2 ? this.#resp2 : this.#resp3;
    if (connections[lane] !== null) throw new RangeError(`there is no connection ${lane}`);
    const connection = new BackendConnection(this.#loop, { ...this.#shared, protocol });
    // The server may have been restarted, which makes it forget its scripts.
    connection.onLost = () => this.scripts.clear();
    connection.awaitReplica(this.#acks);
    connections[lane] = connection;
    // Whoever still knows this group gets a connection that refuses.
    if (this.#isDraining) connection.drain();
    return connection;
  }
}

/** The server connections of one event loop. They follow the routing table. */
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

  /**
   * Returns a group for each address, in the same order. Groups of servers that are no longer named finish their
   * replies and close.
   */
  retain(addresses: readonly NodeAddress[]): readonly BackendGroup[] {
    const kept = new Map<NodeAddress, BackendGroup>();
    for (const address of addresses) {
      const known = kept.get(address) ?? this.#groups.get(address);
      kept.set(address, known ?? new BackendGroup(this.#loop, address, this.#options));
    }
    const dropped = [...this.#groups].filter(([address]) => !kept.has(address));
    this.#groups = kept;
    for (const [, group] of dropped) {
      for (const connection of group.drain()) this.#draining.add(connection);
    }
    return addresses.flatMap((address) => kept.get(address) ?? []);
  }

  /** Says which servers own slots, and whether writes to them wait for the replica. */
  useMasters(addresses: ReadonlySet<NodeAddress>, durability: Durability): void {
    for (const [address, group] of this.#groups) {
      group.durability = addresses.has(address) ? durability : 'async';
      group.isFormer = !addresses.has(address) && (group.isFormer || this.#masters.has(address));
    }
    this.#masters = addresses;
  }

  /** Tells when the replica of a server has a write; null: nobody has to wait for that. */
  acksOf(address: NodeAddress): ReplicaAcks | null {
    return this.#groups.get(address)?.acks ?? null;
  }

  /** All connections that clients use to this server, also those that are about to close. */
  connectionsTo(address: NodeAddress): readonly BackendConnection[] {
    const draining = [...this.#draining].filter(({ options }) => options.address === address);
    return [...(this.#groups.get(address)?.connections() ?? []), ...draining];
  }

  /** The routing table has changed: commands that wait for a connection go where it says now. */
  rerouteWaiting(): void {
    for (const group of this.#groups.values()) {
      for (const connection of group.connections()) connection.rerouteWaiting();
    }
    for (const connection of this.#draining) connection.rerouteWaiting();
  }

  /** Closes connections to servers that do not answer. The coarse timer calls it. Returns the servers that are late. */
  tick(): Set<NodeAddress> {
    const late = new Set<NodeAddress>();
    for (const group of this.#groups.values()) {
      group.acks?.tick();
      group.isSilent = false;
      for (const connection of group.connections()) {
        connection.tick();
        if (connection.isSilent) group.isSilent = true;
        if (group.isFormer) connection.failIfLate();
        else if (connection.checkDeadline()) late.add(group.address);
      }
    }
    for (const connection of this.#draining) {
      connection.failIfLate();
      if (connection.state === 'closed' || connection.pending === 0) {
        connection.destroy();
        this.#draining.delete(connection);
      }
    }
    return late;
  }

  groups(): readonly BackendGroup[] {
    return [...this.#groups.values()];
  }

  destroy(): void {
    for (const group of this.#groups.values()) {
      group.acks?.destroy();
      for (const connection of group.connections()) connection.destroy();
    }
    for (const connection of this.#draining) connection.destroy();
    this.#groups.clear();
    this.#draining.clear();
  }
}

export function backendStatsOf(group: BackendGroup): BackendStats {
  const connections = group.connections();
  const states = new Set(connections.map((connection) => connection.state));
  return {
    address: group.address,
    state: states.has('ready') ? 'up' : states.has('connecting') ? 'connecting' : 'idle',
    connectionCount: connections.filter((connection) => connection.state === 'ready').length,
    pendingCount: connections.reduce((sum, connection) => sum + connection.pending, 0),
  };
}
