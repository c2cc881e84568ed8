// The connections that clients share. The pool has one group per backend, in which four things select a connection:
//
// - The binding: its database and its user, which may be a mirror of a client's user. See `protocol/binding.ts`.
// - The queue, which separates commands that must not wait for each other. See `BackendGroup.getQueue`.
// - The RESP version.
// - The lane: an index that spreads clients over otherwise equal connections.
//
// A mirror is retired when it is due for deletion. On-demand connections are all but those of the main queue with the
// default binding.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, iterateSnapshot } from '@undermoon/runtime';
import { BackendConnection } from './backend-connection.ts';
import { MAX_CLIENTS_ERROR } from './backend-handshake.ts';
import type { BackendOptions } from './backend-options.ts';
import type { BackendEndpoint } from './backend-endpoint.ts';
import type { ConnectionGate } from './connection-gate.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ServerGates } from './server-gate.ts';
import type { BackendStats } from '../stats/proxy-stats.ts';
import { removeTag } from '../routing/address-tag.ts';
import { type Binding, DEFAULT_BINDING } from '../protocol/binding.ts';
import { NOT_BOUND } from '../protocol/failure-replies.ts';
import {
  type ConnectionLimits,
  countFreeClients,
  countFreeFiles,
} from '../stats/connection-budget.ts';
import { ON_DEMAND_CONNECTIONS, NET_INPUT_BYTES } from '../stats/loop-counters.ts';
import { decodeValue } from '../protocol/decode-value.ts';
import { checkDeadline, checkSlotless } from './reply-deadline.ts';
import { sendOnce } from './reply-text.ts';
import { READ_LIMITS, ServerLimits } from './server-limits.ts';

/** How long unused connections stay open if their mirror is retired, or there are too many. */
const SHORT_IDLE_MS = 1000;
/** An event loop with more on-demand connections than this has too many. */
const ON_DEMAND_CONNECTIONS_SOFT_MAX = 2048;
/** The number of connections per binding and protocol up to which `isolatesClients` applies. */
const ISOLATED_CONNECTIONS_MAX = 64;
/** The queue of all commands that have no other. See `BackendGroup.getQueue`. */
const MAIN_QUEUE = 0;
/** The queues of the transactions that hold locks. Their commands must pass those that wait for the locks. */
export const LOCKED_WRITES_QUEUE = -2;
export const LOCKED_READS_QUEUE = -1;
const NO_FILES = `${NOT_BOUND}: its database or user needs another connection; raise the proxy's open file limit`;

export interface BackendPoolOptions extends Omit<
  BackendOptions,
  keyof BackendEndpoint | 'address' | 'protocol' | 'binding' | 'isDedicated' | 'gate'
> {
  readonly connectionsPerNode: number;
  readonly getEndpoint: (address: NodeAddress) => BackendEndpoint;
  /** Hold commands and replies while a master has no valid lease. */
  readonly gates: ServerGates;
  readonly limits: ConnectionLimits;
  /** How long unused connections stay open. Those of the main queue with the default binding always do. */
  readonly idleMs: number;
}

/**
 * The connections of one binding and queue. Entries are `null` until first used: creating a connection takes 0.1 ms,
 * and clients wait while a group is built.
 */
class Lanes {
  readonly resp2: (BackendConnection | null)[];
  readonly resp3: (BackendConnection | null)[];
  readonly binding: Binding;
  readonly queue: number;
  /** The `DataLoop.nowMs` of the last use. Not maintained for the default lanes, which are never closed as idle. */
  usedAtMs = 0;

  constructor(count: number, binding: Binding, queue: number) {
    this.binding = binding;
    this.queue = queue;
    this.resp2 = Array.from({ length: count }, () => null);
    this.resp3 = this.resp2.slice();
  }

  list(): BackendConnection[] {
    return [...this.resp2, ...this.resp3].filter((connection) => connection !== null);
  }
}

/**
 * The shared connections to one backend: a fixed number per binding, queue and protocol version, each opened on first
 * use.
 */
export class BackendGroup {
  readonly address: NodeAddress;
  /** The address for statistics and tracing, without the internal tag that tells apart servers at one address. */
  readonly name: NodeAddress;
  readonly isProxy: boolean;
  /** The replicas that serve the reads of this upstream master. */
  replicas: readonly BackendGroup[] = [];
  /** Identifies the shard of each slot, if the backend is another proxy with several shards. See `indexShards`. */
  shards: Int16Array | null = null;
  /** True if the server has lost all its slots. Its connections time out sooner. */
  isFormerMaster = false;
  /** True once a redirect to the server has been followed. It may then have writes even without owning a slot. */
  isRedirectTarget = false;
  /** For each shard (see `getShard`), the last tick (`DataLoop.nowMs`) in which a probe found that it accepts writes. */
  readonly acceptedWritesAtMs: Map<number, number> = new Map();
  /** True if a connection was unresponsive at the last tick, e.g. because a script is running. */
  isUnresponsive = false;
  /** True if the server replied BUSY when a client's PING last checked it. */
  wasBusy = false;
  /**
   * True if clients should not share a connection at the same time, because the server may close it for one of them.
   */
  isolatesClients = false;
  /** Digests of the scripts that are known to be loaded on the server. */
  readonly scripts: Set<string> = new Set<string>();
  /** The lanes of the main queue, in database 0 and as the proxy's own user. */
  readonly #default: Lanes;
  /** All other lanes, by binding and queue. They are closed when idle. */
  readonly #onDemand = new Map<Binding, Map<number, Lanes>>();
  /** The on-demand lanes that were used last, which saves their lookup, or else `#default`. */
  #recent: Lanes;
  readonly #limits: ConnectionLimits;
  readonly #loop: DataLoop;
  /** The options that all connections of the group have in common. */
  readonly #shared: Omit<BackendOptions, 'protocol' | 'binding'>;
  /** True once the backend has left the routing table. New connections then reject all requests. */
  #isDraining = false;

  constructor(loop: DataLoop, address: NodeAddress, options: BackendPoolOptions) {
    this.address = address;
    this.name = removeTag(address);
    this.#loop = loop;
    const endpoint = options.getEndpoint(address);
    this.isProxy = endpoint.kind.isProxy;
    this.#shared = {
      ...options,
      ...endpoint,
      address,
      gate: endpoint.kind.needsPermit ? options.gates.get(address) : null,
      isDedicated: false,
      roundTrip: { fastestMs: 0 },
      serverLimits:
        endpoint.isExternal === true ? new ServerLimits(() => this.#updateIsolation()) : undefined,
    };
    this.#limits = options.limits;
    this.#default = new Lanes(options.connectionsPerNode, DEFAULT_BINDING, MAIN_QUEUE);
    this.#recent = this.#default;
  }

  /**
   * Returns the number of a command's queue. Replies on a connection arrive in order, so commands that must not wait
   * for each other have separate queues, each with its own connections: those for different shards of another proxy,
   * and reads, which must not wait for the replicas behind writes (see `dispatch/admit-command.ts`).
   * @param slot Negative if the command is not for one shard. It is then not ordered with the commands that are.
   */
  getQueue(slot: number, isRead: boolean): number {
    // Each shard has two consecutive numbers, the second for reads. Commands without a shard have 0 and 1.
    return 2 * (this.getShard(slot) + 1) + Number(isRead);
  }

  /** The gate of a local server, or else `null`. */
  get gate(): ConnectionGate | null {
    return this.#shared.gate;
  }

  /** Returns the id of a slot's shard, or -1 if the slot is negative or `shards` does not list it. */
  getShard(slot: number): number {
    return this.shards === null || slot < 0 ? -1 : (this.shards[slot] ?? -1);
  }

  /** Returns one of the slots if they are all in one shard, or else -1. */
  pickSlot(slots: Iterable<number>): number {
    let picked = -1;
    for (const slot of slots) {
      if (picked >= 0 && this.shards?.[slot] !== this.shards?.[picked]) return -1;
      picked = slot;
    }
    return picked;
  }

  /** Returns the shared connection with the given index. A mirror has only one per queue. */
  connection(
    protocol: 2 | 3,
    index: number,
    binding: Binding,
    queue: number = MAIN_QUEUE,
  ): BackendConnection {
    const lanes = this.#useLanes(binding, queue);
    const lane = binding.mirror === null ? index : 0;
    return (protocol === 2 ? lanes.resp2 : lanes.resp3)[lane] ?? this.#open(lanes, protocol, lane);
  }

  /** Returns the lanes of a binding and queue, creates them if necessary, and marks them as used. */
  #useLanes(binding: Binding, queue: number): Lanes {
    if (binding === DEFAULT_BINDING && queue === MAIN_QUEUE) return this.#default;
    let lanes = this.#recent;
    if (lanes.binding !== binding || lanes.queue !== queue)
      lanes = this.#recent =
        this.#onDemand.get(binding)?.get(queue) ?? this.#addLanes(binding, queue);
    lanes.usedAtMs = this.#loop.nowMs;
    return lanes;
  }

  // Cold path: on first use.
  #addLanes(binding: Binding, queue: number): Lanes {
    const lanes = new Lanes(
      binding.mirror === null ? this.#default.resp2.length : 1,
      binding,
      queue,
    );
    getOrCreate(this.#onDemand, binding, () => new Map<number, Lanes>()).set(queue, lanes);
    return lanes;
  }

  // Cold path: only while a large reply is arriving, the server is unresponsive, or clients are isolated.
  /**
   * Returns the lane to use if that with `index` is down, congested or must not be shared. It prefers a connection that
   * is established, uncongested, or at least not paused by a slow client, and falls back to `index`.
   */
  findBetterIndex(protocol: 2 | 3, index: number, binding: Binding, queue: number): number {
    const lanes = this.#useLanes(binding, queue);
    const connections = protocol === 2 ? lanes.resp2 : lanes.resp3;
    if (connections[index]?.hasFailedToConnect === true) {
      // Connections retry independently, so another one may have found that the server is back.
      const ready = connections.findIndex((connection) => connection?.state === 'ready');
      return ready < 0 ? index : ready;
    }
    if (this.isolatesClients && binding.mirror === null) {
      // Give the client a connection that nobody is using. An index past the end adds a lane.
      const idle = connections.findIndex((connection) => connection === null || isIdle(connection));
      if (idle >= 0) return idle;
      if (connections.length < ISOLATED_CONNECTIONS_MAX) return connections.length;
      if (connections[index]?.reader.isCongested !== true) return index;
    }
    // A lane that has not been opened (`null`) counts as uncongested too.
    const free = connections.findIndex((connection) => connection?.reader.isCongested !== true);
    if (free >= 0) return free;
    const flowing = connections.findIndex((connection) => connection?.reader.isStopped !== true);
    return flowing < 0 ? index : flowing;
  }

  /** Reads the limits of an upstream server again if that is due. Called on every tick. */
  refreshLimits(): void {
    const { serverLimits, counters } = this.#shared;
    if (serverLimits?.beginRead(this.#loop.nowMs, counters[NET_INPUT_BYTES] ?? 0) !== true) return;
    this.#updateIsolation();
    // The other bindings may belong to users that lack the permission.
    const ready = this.#default.list().find(({ state }) => state === 'ready');
    // `isHidden` means that the server does not reveal its limits, so asking again is pointless.
    if (ready === undefined || serverLimits.isHidden) return;
    sendOnce(ready, READ_LIMITS, (text) => {
      const reply = text === null ? null : decodeValue(Buffer.from(`${text}\r\n`, 'latin1'));
      if (reply) serverLimits.accept(reply);
    });
  }

  #updateIsolation(): void {
    const { serverLimits } = this.#shared;
    this.isolatesClients = serverLimits?.needsIsolation(this.#loop.nowMs) === true;
    // The server has `maxmemory-clients`. The flag makes clients keep fewer commands in flight.
    if (serverLimits?.evicts === true) this.#loop.hasEvictingServer = true;
  }

  /** Returns the connections that have been created so far. */
  connections(): readonly BackendConnection[] {
    return [this.#default, ...this.#listOnDemand()].flatMap((lanes) => lanes.list());
  }

  /** Checks whether a connection is one of this group's. */
  has(connection: BackendConnection): boolean {
    const queues = this.#onDemand.get(connection.binding)?.values() ?? [];
    return [this.#default, ...queues].some((lanes) => lanes.list().includes(connection));
  }

  /** Closes the on-demand connections that have not been used for `idleMs`. */
  closeIdle(idleMs: number): void {
    for (const lanes of this.#listOnDemand()) {
      const limitMs = lanes.binding.mirror?.isRetired === true ? SHORT_IDLE_MS : idleMs;
      if (this.#loop.nowMs - lanes.usedAtMs < limitMs) continue;
      const connections = lanes.list();
      if (connections.some(({ pending }) => pending > 0)) continue;
      this.#remove(lanes);
      for (const connection of connections) connection.destroy();
      // No connection may be left to notice a restart.
      this.scripts.clear();
    }
  }

  #listOnDemand(): Lanes[] {
    return [...this.#onDemand.values()].flatMap((queues) => Array.from(queues.values()));
  }

  #remove(lanes: Lanes): void {
    const queues = this.#onDemand.get(lanes.binding);
    queues?.delete(lanes.queue);
    this.#recent = this.#default;
    if (queues?.size === 0) this.#onDemand.delete(lanes.binding);
    this.#countOnDemand(-lanes.list().length);
  }

  #countOnDemand(change: number): void {
    const { counters } = this.#shared;
    counters[ON_DEMAND_CONNECTIONS] = (counters[ON_DEMAND_CONNECTIONS] ?? 0) + change;
  }

  /** Closes each connection after its pending replies, and returns the connections. */
  drain(): readonly BackendConnection[] {
    this.#isDraining = true;
    const connections = this.connections();
    for (const lanes of this.#listOnDemand()) this.#remove(lanes);
    for (const connection of connections) connection.drain();
    return connections;
  }

  /**
   * Creates the connection of a lane. At the open file limit, returns one that rejects requests, and does not keep it.
   */
  #open(lanes: Lanes, protocol: 2 | 3, index: number): BackendConnection {
    const { binding } = lanes;
    const connections = protocol === 2 ? lanes.resp2 : lanes.resp3;
    while (connections.length <= index) connections.push(null);
    // The queues for a shard's reads and writes have consecutive numbers.
    const ignoresLocks = lanes.queue < 0;
    const shardName = ignoresLocks ? undefined : `${this.address} ${lanes.queue >> 1}`;
    const options = { ...this.#shared, protocol, binding, shardName, ignoresLocks };
    const connection = new BackendConnection(this.#loop, options);
    const isBound = binding !== DEFAULT_BINDING;
    const isOverLimit = isBound && countFreeFiles(this.#limits, this.#shared.counters) <= 0;
    if (isOverLimit) connection.rejection = NO_FILES;
    // Callers with a stale reference to this group also get a connection that rejects requests.
    if (isOverLimit || this.#isDraining) connection.drain();
    else {
      connection.onLost = () => {
        // The server may have restarted, which clears its script cache.
        this.scripts.clear();
        // If the server hides its limits, assume that one of them closed the connection, and isolate clients.
        if (connection.sentCount > 0) this.#shared.serverLimits?.onLoss(this.#loop.nowMs);
      };
      if (lanes.queue % 2 === 1)
        connection.findSubstitute = () => this.#findSubstitute(connection, lanes);
      connections[index] = connection;
      if (lanes !== this.#default) this.#countOnDemand(1);
    }
    return connection;
  }

  // Cold path: only after a failure.
  /** Returns an open connection of these lanes for reads, or else one of the same shard's lanes for writes. */
  #findSubstitute(rejected: BackendConnection, reads: Lanes): BackendConnection | null {
    if (!rejected.hasFailedToConnect || !rejected.rejection.startsWith(MAX_CLIENTS_ERROR))
      return null;
    const writes = this.#useLanes(reads.binding, reads.queue - 1);
    const open = [...reads.list(), ...writes.list()].filter(({ state }) => state === 'ready');
    return open.find(({ options }) => options.protocol === rejected.options.protocol) ?? null;
  }
}

/** The shared backend connections of one event loop, kept in sync with the routing table. */
export class BackendPool {
  readonly #loop: DataLoop;
  readonly #options: BackendPoolOptions;
  #groups = new Map<NodeAddress, BackendGroup>();
  /** Connections to backends that have left the routing table. They are removed once no reply is pending. */
  #draining = new Set<BackendConnection>();
  /** The servers that had slots at the last `useMasters`. */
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

  /** Returns the shared connections to all servers, including those that are draining. */
  connections(): readonly BackendConnection[] {
    return [...this.groups().flatMap((group) => group.connections()), ...this.#draining];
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
    const { counters, limits, idleMs } = this.#options;
    // With many connections or no room for new clients, idle connections give up their file descriptors sooner.
    const isCrowded =
      (counters[ON_DEMAND_CONNECTIONS] ?? 0) > ON_DEMAND_CONNECTIONS_SOFT_MAX ||
      countFreeClients(limits, counters) <= 0;
    for (const group of this.#groups.values()) {
      group.closeIdle(isCrowded ? SHORT_IDLE_MS : idleMs);
      group.refreshLimits();
      group.isUnresponsive = false;
      for (const connection of group.connections()) {
        connection.tick();
        if (connection.isUnresponsive) group.isUnresponsive = true;
        // Both fail a connection that has timed out, and return `true` if a reply is merely overdue.
        const isLate = group.isFormerMaster ? checkSlotless(connection) : checkDeadline(connection);
        if (isLate) late.add(group.address);
      }
    }
    for (const connection of iterateSnapshot(this.#draining)) {
      if (checkSlotless(connection)) late.add(connection.options.address);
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

/** Checks whether a connection is unused, and not known to be down. */
function isIdle({ pending, state, isFailing }: BackendConnection): boolean {
  return pending === 0 && (state === 'ready' || !isFailing);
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
