import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Compression } from '../protocol/compressed-arguments.ts';
import { type SlotMarks, withHeld } from '../routing/held-slots.ts';
import { replicaTableOf, tableOfCopies } from '../routing/replica-slots.ts';
import { peerAddressesOf, plainTableOf, type RoutingTable } from '../routing/routing-table.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import type { ProxyContext, SessionMode, Balancer } from '../request/proxy-context.ts';

/** Returns the connections to these servers, in the same order. */
type Retain = (addresses: readonly NodeAddress[]) => readonly BackendGroup[];

/**
 * The shared state of an event loop's connections. There is one object for each port, and further ones for clients in
 * READONLY mode and for other proxies.
 */
export class PortContexts {
  readonly cluster: ProxyContext;
  readonly plain: ProxyContext;
  /** The other proxies in the newest routing table. */
  peers: ReadonlySet<NodeAddress> = new Set();
  readonly #replica: ProxyContext;
  /** For clients of the replica port, without READONLY and with it. */
  readonly #copies: ProxyContext;
  readonly #readCopies: ProxyContext;
  /** For other proxies that use the cluster port. They are redirected even where clients never are. */
  readonly #redirecting: ProxyContext;
  /** Whether commands of clients that are told where slots go are sent on at present, instead of being redirected. */
  isSendingOn = false;
  readonly #sendingOn: ProxyContext;
  readonly #hasPlainClients: boolean;

  constructor(facts: Omit<ProxyContext, 'contextOf'>, hasPlainClients: boolean) {
    const contextOf = (session: SessionMode): ProxyContext => this.of(session);
    this.cluster = { ...facts, contextOf };
    this.#replica = { ...facts, contextOf };
    this.#copies = { ...facts, contextOf };
    this.#readCopies = { ...facts, contextOf };
    this.#redirecting = facts.isPlain ? { ...facts, contextOf, isPlain: false } : this.cluster;
    this.plain = { ...facts, contextOf, isPlain: true };
    this.#sendingOn = { ...facts, contextOf, isPlain: true };
    this.plain.splitBy = this.plain;
    if (facts.isPlain) this.#splitByPlain(true);
    this.#hasPlainClients = hasPlainClients;
  }

  set addresses(addresses: PortAddresses) {
    for (const context of this.#all()) context.addresses = addresses;
  }

  of({ port, isReadonly, isRedirected, isToldMoves }: SessionMode): ProxyContext {
    if (port === 'plain') return this.plain;
    if (isRedirected && this.cluster.isPlain) return this.#redirecting;
    if (port === 'replica') return isReadonly ? this.#readCopies : this.#copies;
    if (isReadonly) return this.#replica;
    return isToldMoves && this.isSendingOn ? this.#sendingOn : this.cluster;
  }

  /** From now on clients may move to other event loops. */
  balanceBy(balancer: Balancer): void {
    for (const context of this.#all()) context.balancer = balancer;
  }

  set laneCount(count: number) {
    for (const context of this.#all()) context.laneCount = count;
  }

  set compression(compression: Compression | null) {
    for (const context of this.#all()) context.compression = compression;
  }

  /** Takes another routing table. `retain`: makes the connections to its servers. Returns all servers. */
  useTable(table: RoutingTable, retain: Retain): readonly NodeAddress[] {
    const { cluster, plain } = this;
    const isSplitting = cluster.isPlain || table.config.splitCommands;
    // A proxy without a server of its own publishes through other proxies.
    const hasPeerServers = this.#hasPlainClients || isSplitting || table.localNodes.length === 0;
    const wholeTable = hasPeerServers || this.isSendingOn ? plainTableOf(table) : table;
    const plainTable = hasPeerServers ? wholeTable : table;
    // It has to be known before connections to them are made.
    this.peers = new Set(peerAddressesOf(table));
    const addresses = [...wholeTable.localNodes, ...(table.replicas?.nodes ?? [])];
    const groups = retain(addresses);
    setServers(plain, plainTable, groups.slice(0, plainTable.localNodes.length));
    setServers(this.#sendingOn, wholeTable, groups.slice(0, wholeTable.localNodes.length));
    setServers(this.#redirecting, table, groups.slice(0, table.localNodes.length));
    const own = cluster.isPlain ? plainTable : table;
    setServers(cluster, own, groups.slice(0, own.localNodes.length));
    // Other proxies ask this port for the keys here, so commands for all servers must not go back to them.
    cluster.servers = groups.slice(0, table.localNodes.length);
    const copies = groups.slice(wholeTable.localNodes.length);
    setServers(this.#replica, replicaTableOf(table), [...cluster.groups, ...copies]);
    this.#replica.owners = table;
    this.#replica.servers = cluster.groups.length > 0 ? cluster.groups : copies;
    if (!cluster.isPlain && table.localNodes.length === 0) setServers(cluster, table, copies);
    this.#useCopies(table, copies);
    this.#splitByPlain(isSplitting);
    return addresses;
  }

  /** The replica port is a node of its own while CLUSTER NODES lists it, and the same as the proxy otherwise. */
  #useCopies(table: RoutingTable, copies: readonly BackendGroup[]): void {
    const { options, addresses, isPlain } = this.cluster;
    const own = options.announceReplicaAddress ?? addresses.replicaAddress;
    const isListed = table.listed?.some(({ address }) => address === own) === true;
    if (isPlain || !isListed) {
      Object.assign(this.#copies, routesOf(this.cluster));
      Object.assign(this.#readCopies, routesOf(this.#replica));
      return;
    }
    const owners = tableOfCopies(table, options.announceAddress ?? addresses.address);
    setServers(this.#copies, owners, copies);
    setServers(this.#readCopies, replicaTableOf(owners), copies);
    this.#readCopies.owners = owners;
    this.#copies.ownPort = 'replica';
    this.#readCopies.ownPort = 'replica';
  }

  /** Stops all commands for these slots; null: no slot is held. */
  routeBy(held: SlotMarks | null): void {
    // Contexts with the same routing table share its slots, and the copy in which some are held.
    const copies = new Map<Int16Array, Int16Array>();
    for (const context of this.#all()) {
      const { slots } = context.table;
      const copy = held === null ? slots : (copies.get(slots) ?? withHeld(slots, held));
      copies.set(slots, copy);
      context.slots = copy;
    }
  }

  #splitByPlain(isOn: boolean): void {
    for (const context of this.#all()) {
      if (context !== this.plain) context.splitBy = isOn ? this.plain : null;
    }
  }

  #all(): readonly ProxyContext[] {
    return [
      this.cluster,
      this.#replica,
      this.#copies,
      this.#readCopies,
      this.#redirecting,
      this.#sendingOn,
      this.plain,
    ];
  }
}

function setServers(
  context: ProxyContext,
  table: RoutingTable,
  groups: readonly BackendGroup[],
): void {
  context.table = table;
  context.owners = table;
  context.groups = groups;
  context.servers = groups;
}

function routesOf({ table, owners, groups, servers }: ProxyContext): Partial<ProxyContext> {
  return { table, owners, groups, servers, ownPort: null };
}
