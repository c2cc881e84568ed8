// Derives the Redis Cluster topology that clients see from a routing table. A proxy's main address is that of its
// cluster port. A link (`ListedReplica`) advertises an address as a replica of a proxy. In the table's `slots`, a value
// of 0 or more is a local server, and one below `SLOT_UNCOVERED` is another proxy.
import { hash } from 'node:crypto';
import {
  getAddressHost,
  getAddressPort,
  getReplicaState,
  type Epoch,
  type ListedReplica,
  type NodeAddress,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { countSlots, hasSlot, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { findLocalRanges } from '../routing/departures.ts';
import { toPeerIndex, SLOT_UNCOVERED, type RoutingTable } from '../routing/routing-table.ts';
import { getSlotRuns } from '../routing/slot-runs.ts';

/**
 * A cluster node as clients see it, identified by one address. It is either a master that owns the slots of all
 * Redis servers behind that proxy, or a replica of other proxies.
 */
export interface ClusterMember {
  readonly host: string;
  readonly port: number;
  readonly nodeId: string;
  /** The ID of the master with which it shares the most slots, or `null` if it is a master. */
  readonly masterId: string | null;
  readonly isFailed: boolean;
  /** Ordered by address. */
  readonly replicas: readonly ClusterMember[];
  /** Ordered by slot. */
  readonly ranges: readonly OwnedRange[];
}

export interface OwnedRange {
  readonly start: number;
  readonly end: number;
  readonly owner: ClusterMember;
}

/** Consecutive slots with the same owner and the same replicas. */
export interface ReplicatedRange extends OwnedRange {
  /** Ordered by address. */
  readonly replicas: readonly ClusterMember[];
}

/** The topology that the CLUSTER replies describe, derived from one routing table. */
export interface ClusterView {
  readonly epoch: Epoch;
  /** Ordered by address, so that every proxy lists them in the same order. */
  readonly members: readonly ClusterMember[];
  /** Ordered by slot. */
  readonly ranges: readonly ReplicatedRange[];
}

export interface ViewSource {
  readonly table: RoutingTable;
  readonly self: NodeAddress;
  /** The replicas for CLUSTER SLOTS: those that the table lists, or else the result of `deriveReplicaLinks`. */
  readonly links: readonly ListedReplica[];
  /** If set, the host that clients are given for every node, in place of the one in its address. */
  readonly clientHost?: string | null | undefined;
  readonly idOf: (address: NodeAddress) => string;
}

export interface SlotOwners {
  /** The proxies that own at least one slot. */
  readonly addresses: ReadonlySet<NodeAddress>;
  /** The number of assigned slots. */
  readonly coveredCount: number;
}

/**
 * Derives links between main addresses from the roles of the local servers, for a cluster without replica addresses.
 * There are none unless one proxy has all slots: its clients would otherwise know no node to ask when it fails.
 */
export function deriveReplicaLinks(
  entries: readonly ReplEntry[],
  table: RoutingTable,
  self: NodeAddress,
): readonly ListedReplica[] {
  if (findSlotOwners(table, self).addresses.size !== 1) return [];
  return entries.flatMap(({ role, nodeAddress, peers, sync }) =>
    peers.flatMap(({ proxyAddress, nodeAddress: server }): ListedReplica | [] => {
      // Omit a replica that the broker has recorded as out of sync. If the local server is the master, the replica is
      // the other `server`.
      if (getReplicaState(sync, role === 'master' ? server : nodeAddress) === 'out-of-sync')
        return [];
      if (role === 'master') {
        const slots = findLocalRanges(table, [nodeAddress]);
        return { address: proxyAddress, master: self, shard: { server, slots } };
      }
      const slots = findReplicatedRanges(table, nodeAddress);
      const shard = slots === null ? undefined : { server: nodeAddress, slots };
      return { address: self, master: proxyAddress, shard };
    }),
  );
}

/** Returns `null` if the slots of a local replica are not known. */
function findReplicatedRanges({ replicas }: RoutingTable, node: NodeAddress): SlotRanges | null {
  if (replicas?.nodes.includes(node) !== true) return null;
  return findLocalRanges({ slots: replicas.slots, localNodes: replicas.nodes }, [node]);
}

/** Finds the owners of all slots. Every status report needs them, so this uses the cached slot runs. */
export function findSlotOwners(table: RoutingTable, self: NodeAddress): SlotOwners {
  const { slots, peers } = table;
  const isOwner = new Uint8Array(peers.length);
  const addresses = new Set<NodeAddress>();
  let coveredCount = 0;
  let isSelfOwner = false;
  for (const { start, end, value } of getSlotRuns(slots)) {
    if (value === SLOT_UNCOVERED) continue;
    coveredCount += end - start;
    if (value >= 0) isSelfOwner = true;
    else isOwner[toPeerIndex(value)] = 1;
  }
  if (isSelfOwner) addresses.add(self);
  for (const [index, { address }] of peers.entries()) {
    if (isOwner[index] === 1) addresses.add(address);
  }
  return { addresses, coveredCount };
}

/**
 * Maps each address that clients see as a replica to the master with which it shares the most slots, because a node
 * has only one. A replica must own no slots, and its master must own some.
 */
export function findListedMasters(
  links: readonly ListedReplica[],
  { addresses }: SlotOwners,
): ReadonlyMap<NodeAddress, NodeAddress> {
  const visible = links.filter(
    ({ address, master }) => !addresses.has(address) && addresses.has(master),
  );
  const masters = new Map<NodeAddress, NodeAddress>();
  for (const [address, own] of groupBy(visible, (link) => link.address)) {
    let most = -1;
    for (const [master, shared] of groupBy(own, (link) => link.master)) {
      // A link without `shard` covers all slots of its master, so it outweighs any partial one.
      const count = shared.reduce(
        (sum, { shard }) => sum + (shard ? countSlots(shard.slots) : SLOT_COUNT),
        0,
      );
      if (count > most) masters.set(address, master);
      most = Math.max(most, count);
    }
  }
  return masters;
}

/** A member whose lists are still being filled. */
interface MutableMember extends ClusterMember {
  readonly replicas: ClusterMember[];
  readonly ranges: OwnedRange[];
}

/** Lists the addresses in CLUSTER NODES. They include this proxy and the others in the metadata, even without slots. */
export function listNodes({
  table,
  self,
  links,
}: Pick<ViewSource, 'table' | 'self' | 'links'>): readonly NodeAddress[] {
  const replicas = findListedMasters(links, findSlotOwners(table, self)).keys();
  // A member has a `state` only if it is on standby, drained or failed.
  const withoutMasters = table.meta?.members?.filter(({ state }) => state !== undefined) ?? [];
  const proxies = [...table.peers, ...withoutMasters].map(({ address }) => address);
  return [...new Set([...replicas, ...proxies, self])].toSorted();
}

/** Builds the view. A main address is always a master, and a replica address always a replica. */
export function buildClusterView({
  table,
  self,
  links,
  clientHost,
  idOf,
}: ViewSource): ClusterView {
  const owners = findSlotOwners(table, self);
  const masters = findListedMasters(table.listed ?? [], owners);
  const failed = new Set(
    table.meta?.members?.flatMap(({ address, state }) => (state === 'failed' ? address : [])),
  );
  const peers = table.peers.map(({ address }) => address);
  const members = new Map<NodeAddress, MutableMember>();
  for (const address of listNodes({ table, self, links })) {
    const master = masters.get(address);
    members.set(address, {
      host: clientHost ?? getAddressHost(address),
      port: getAddressPort(address),
      nodeId: idOf(address),
      masterId: master === undefined ? null : idOf(master),
      isFailed: address !== self && failed.has(address),
      replicas: [],
      ranges: [],
    });
  }
  for (const [address, member] of members) {
    const master = masters.get(address);
    if (master !== undefined) members.get(master)?.replicas.push(member);
  }
  const ranges = assignRanges(
    table,
    members.get(self),
    peers.map((address) => members.get(address)),
  );
  const visible = links.filter(({ address }) => !owners.addresses.has(address));
  return {
    epoch: table.epoch,
    members: [...members.values()],
    ranges: splitByReplicas(ranges, visible, members),
  };
}

/**
 * Splits ranges where their replicas change. A replica must be listed only for the slots that it has: ioredis keeps
 * sending a read to it after MOVED.
 */
function splitByReplicas(
  ranges: readonly OwnedRange[],
  links: readonly ListedReplica[],
  members: ReadonlyMap<NodeAddress, ClusterMember>,
): readonly ReplicatedRange[] {
  const linksByOwner = groupBy(links, ({ master }) => members.get(master));
  // Marks each slot at which the set of replicas may change. Ranges are cut there, and rejoined if it does not.
  const isBoundary = new Uint8Array(SLOT_COUNT + 1);
  for (const [start, end] of links.flatMap(({ shard }) => shard?.slots ?? [])) {
    isBoundary[start] = isBoundary[end + 1] = 1;
  }
  const result: ReplicatedRange[] = [];
  for (const { start: first, end: last, owner } of ranges) {
    for (let start = first, end = first; start <= last; start = end + 1) {
      const length = isBoundary.subarray(start + 1, last + 1).indexOf(1);
      end = length < 0 ? last : start + length;
      const addresses = (linksByOwner.get(owner) ?? [])
        .filter(({ shard }) => shard === undefined || hasSlot(shard.slots, start))
        .map(({ address }) => address);
      const replicas = [...new Set(addresses)].toSorted().flatMap((one) => members.get(one) ?? []);
      const before = start === first ? undefined : result.at(-1);
      const isSame =
        before?.replicas.length === replicas.length &&
        before.replicas.every((one, i) => one === replicas[i]);
      if (isSame) result[result.length - 1] = { ...before, end };
      else result.push({ start, end, owner, replicas });
    }
  }
  return result;
}

/** Returns all assigned slot ranges, and also appends each range to its owner. */
function assignRanges(
  { slots }: RoutingTable,
  self: MutableMember | undefined,
  peers: readonly (MutableMember | undefined)[],
): readonly OwnedRange[] {
  const ranges: { start: number; end: number; owner: MutableMember }[] = [];
  for (const { start, end, value } of getSlotRuns(slots)) {
    // Unassigned slots match no peer. The `end` of a run is exclusive, and that of a range inclusive.
    const owner = value >= 0 ? self : peers[toPeerIndex(value)];
    if (owner === undefined) continue;
    const last = ranges.at(-1);
    // The slots of all local servers have the same owner.
    if (last?.owner === owner && last.end === start - 1) {
      last.end = end - 1;
      continue;
    }
    const range = { start, end: end - 1, owner };
    owner.ranges.push(range);
    ranges.push(range);
  }
  return ranges;
}

/**
 * Returns the node ID of a proxy: 40 hex characters derived from its address, so that all proxies agree on it and
 * it survives restarts.
 */
export function computeNodeId(address: NodeAddress): string {
  return hash('sha1', address);
}

/** Returns the ID of the shard that has this proxy as its master. It never equals a node ID. */
export function computeShardId(address: NodeAddress): string {
  return hash('sha1', `shard ${address}`);
}
