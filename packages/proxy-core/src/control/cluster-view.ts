import { hash } from 'node:crypto';
import {
  getAddressHost,
  getAddressPort,
  type Epoch,
  type ListedReplica,
  type NodeAddress,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { toPeerIndex, SLOT_UNCOVERED, type RoutingTable } from '../routing/routing-table.ts';
import { getSlotRuns } from '../routing/slot-runs.ts';

/**
 * A cluster node as clients see it, identified by one address. It is either a master that owns the slots of all
 * Redis servers behind that proxy, or a replica of another proxy.
 */
export interface ClusterMember {
  readonly host: string;
  readonly port: number;
  readonly nodeId: string;
  /** The ID of its master, or `null` if it is a master. */
  readonly masterId: string | null;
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

/** The topology that the CLUSTER replies describe, derived from one routing table. */
export interface ClusterView {
  readonly epoch: Epoch;
  /** Ordered by address, so that every proxy lists them in the same order. */
  readonly members: readonly ClusterMember[];
  /** Ordered by slot. */
  readonly ranges: readonly OwnedRange[];
}

export interface ViewSource {
  readonly table: RoutingTable;
  readonly self: NodeAddress;
  /** The known replication links between proxies. */
  readonly links: readonly ListedReplica[];
  readonly clientHost?: string | null | undefined;
  readonly idOf: (address: NodeAddress) => string;
}

export interface SlotOwners {
  readonly addresses: ReadonlySet<NodeAddress>;
  /** The number of assigned slots. */
  readonly coveredCount: number;
}

/** Derives the replication links between proxies from the roles of the local servers. */
export function deriveReplicaLinks(
  entries: readonly ReplEntry[],
  self: NodeAddress,
): readonly ListedReplica[] {
  return entries.flatMap(({ role, peers }) =>
    peers.map(({ proxyAddress }) =>
      role === 'master'
        ? { address: proxyAddress, master: self }
        : { address: self, master: proxyAddress },
    ),
  );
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

/** Checks whether to show an address to clients as a replica: it must own no slots, and its master must own some. */
export function isVisibleReplica(
  { address, master }: ListedReplica,
  { addresses }: Pick<SlotOwners, 'addresses'>,
): boolean {
  return !addresses.has(address) && addresses.has(master);
}

/** A member whose lists are still being filled. */
interface MutableMember extends ClusterMember {
  readonly replicas: ClusterMember[];
  readonly ranges: OwnedRange[];
}

/**
 * Builds the view. This proxy and every other proxy in the metadata are members, even without slots. A proxy that
 * has only replicas is listed as a replica. Otherwise clients of a failed-over chunk would know a single node, and
 * could not refresh the topology if that node failed too.
 */
export function buildClusterView({
  table,
  self,
  links,
  clientHost,
  idOf,
}: ViewSource): ClusterView {
  const owners = findSlotOwners(table, self);
  const following = links.filter((link) => isVisibleReplica(link, owners));
  const masters = new Map(following.map(({ address, master }) => [address, master]));
  const peers = table.peers.map(({ address }) => address);
  const members = new Map<NodeAddress, MutableMember>();
  for (const address of [...new Set([...masters.keys(), ...peers, self])].toSorted()) {
    const master = masters.get(address);
    members.set(address, {
      host: clientHost ?? getAddressHost(address),
      port: getAddressPort(address),
      nodeId: idOf(address),
      masterId: master === undefined ? null : idOf(master),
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
  return { epoch: table.epoch, members: [...members.values()], ranges };
}

/** Returns all assigned slot ranges, and also appends each range to its owner. */
function assignRanges(
  { slots }: RoutingTable,
  self: MutableMember | undefined,
  peers: readonly (MutableMember | undefined)[],
): readonly OwnedRange[] {
  const ranges: { start: number; end: number; owner: MutableMember }[] = [];
  for (const { start, end, value } of getSlotRuns(slots)) {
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
