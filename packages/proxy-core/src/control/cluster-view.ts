import {
  hostOf,
  portOf,
  type Epoch,
  type ListedReplica,
  type NodeAddress,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { peerIndexOf, SLOT_UNCOVERED, type RoutingTable } from '../routing/routing-table.ts';

/**
 * A node as clients see it: one address. It is a master with all slots of the Redis servers behind that proxy, or a
 * replica of another proxy.
 */
export interface ClusterMember {
  readonly host: string;
  readonly port: number;
  readonly nodeId: string;
  /** The id of its master. Null: it is a master itself. */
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

/** The content of the CLUSTER replies, made from one routing table. */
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
  /** Which proxy replicates which, as far as that is known. */
  readonly links: readonly ListedReplica[];
  readonly clientHost?: string | null | undefined;
  readonly idOf: (address: NodeAddress) => string;
}

export interface SlotOwners {
  readonly addresses: ReadonlySet<NodeAddress>;
  /** How many slots have an owner. */
  readonly coveredCount: number;
}

/** Which proxy replicates which, by the roles of the servers beside this proxy. */
export function replicaLinksOf(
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

/** Finds the owners of all slots in one pass over the table, which takes some ten microseconds. */
export function slotOwnersOf(table: RoutingTable, self: NodeAddress): SlotOwners {
  const { slots, peers } = table;
  const isOwner = new Uint8Array(peers.length);
  const addresses = new Set<NodeAddress>();
  let coveredCount = 0;
  let isSelfOwner = false;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const value = slots[slot] ?? SLOT_UNCOVERED;
    if (value === SLOT_UNCOVERED) continue;
    coveredCount += 1;
    if (value >= 0) isSelfOwner = true;
    else isOwner[peerIndexOf(value)] = 1;
  }
  if (isSelfOwner) addresses.add(self);
  for (const [index, { address }] of peers.entries()) {
    if (isOwner[index] === 1) addresses.add(address);
  }
  return { addresses, coveredCount };
}

/**
 * Whether clients should see this address as a replica. A replica must have no slots, and its master must have some.
 */
export function isFollowing(
  { address, master }: ListedReplica,
  { addresses }: Pick<SlotOwners, 'addresses'>,
): boolean {
  return !addresses.has(address) && addresses.has(master);
}

/** A member while the view is being made. */
interface DrawnMember extends ClusterMember {
  readonly replicas: ClusterMember[];
  readonly ranges: OwnedRange[];
}

/**
 * Makes the view. This proxy is a member even without slots, and so is every other proxy in the metadata. A proxy
 * that only holds copies is shown as a replica. Otherwise a client of a chunk that was failed over would know a
 * single node, and could ask nobody if that one died too.
 */
export function clusterViewOf({ table, self, links, clientHost, idOf }: ViewSource): ClusterView {
  const owners = slotOwnersOf(table, self);
  const following = links.filter((link) => isFollowing(link, owners));
  const masters = new Map(following.map(({ address, master }) => [address, master]));
  const peers = table.peers.map(({ address }) => address);
  const members = new Map<NodeAddress, DrawnMember>();
  for (const address of [...new Set([...masters.keys(), ...peers, self])].toSorted()) {
    const master = masters.get(address);
    members.set(address, {
      host: clientHost ?? hostOf(address),
      port: portOf(address),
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
  const ranges = rangesOf(
    table,
    members.get(self),
    peers.map((address) => members.get(address)),
  );
  return { epoch: table.epoch, members: [...members.values()], ranges };
}

/** Returns all ranges of slots that have an owner, and adds each range to its owner. */
function rangesOf(
  { slots }: RoutingTable,
  self: DrawnMember | undefined,
  peers: readonly (DrawnMember | undefined)[],
): readonly OwnedRange[] {
  const ownerOf = (slot: number): DrawnMember | undefined => {
    const value = slots[slot] ?? SLOT_UNCOVERED;
    return value >= 0 ? self : peers[peerIndexOf(value)];
  };
  const ranges: OwnedRange[] = [];
  for (let start = 0, end = 0; start < SLOT_COUNT; start = end) {
    const owner = ownerOf(start);
    while (end < SLOT_COUNT && ownerOf(end) === owner) end++;
    if (owner === undefined) continue;
    const range = { start, end: end - 1, owner };
    owner.ranges.push(range);
    ranges.push(range);
  }
  return ranges;
}

/** Returns the SHA-1 of a text in lower-case hexadecimal. It is passed in, because `core/` does not import crypto. */
export type Sha1Hex = (text: string) => string;

/**
 * The node id of a proxy: 40 hexadecimal characters that depend only on its address. So every proxy uses the same id,
 * also after a restart.
 */
export function nodeIdOf(address: NodeAddress, sha1Hex: Sha1Hex): string {
  return sha1Hex(address);
}

/** The id of the shard whose master is this proxy. It never equals a node id. */
export function shardIdOf(address: NodeAddress, sha1Hex: Sha1Hex): string {
  return sha1Hex(`shard ${address}`);
}
