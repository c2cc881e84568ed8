// Which proxy the Sentinels name for each group of clients. See docs/design/proxy.md#sentinel.
//
// Invariant: a group moves only when its proxy has no slots and is not on standby, or when the cluster is scaled. Only
// metadata changes an assignment, so proxies that disagree about each other's health cannot move a group back and
// forth.
//
// A group is one of `CLIENT_GROUPS` sets into which clients are divided by their IP address.
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { computeNodeId } from '../control/cluster-view.ts';
import { CLIENT_GROUPS } from '../control/sentinel-view.ts';

/** The proxy of each client group, or `undefined` if it has none. */
type Groups = readonly (NodeAddress | undefined)[];

export interface Assignment {
  /** The epoch of the last metadata that was applied. */
  readonly epoch: number;
  /** How often groups have had to leave their proxy. A proxy that has restarted or was cut off has counted fewer. */
  readonly departures: number;
  /**
   * The most proxies that have had slots since the last slot migration. Exceeding it counts as scaling, and rebalances
   * the groups. A proxy that merely returns after a failure does not exceed it.
   */
  readonly ownersMax: number;
  /** The proxies that have slots, or are on standby and still have groups, in the order that breaks ties. */
  readonly owners: readonly NodeAddress[];
  readonly groups: Groups;
}

/** The part of the metadata that an assignment depends on. */
export interface MasterOwners {
  readonly epoch: number;
  readonly owners: ReadonlySet<NodeAddress>;
  /** The working members that have only replicas, such as one that has given its only master back. */
  readonly standbys: ReadonlySet<NodeAddress>;
  readonly isMigrating: boolean;
}

export const NO_ASSIGNMENT: Assignment = {
  epoch: 0,
  departures: 0,
  ownersMax: 0,
  owners: [],
  groups: Array.from({ length: CLIENT_GROUPS }),
};

/** Applies metadata, unless the assignment already reflects it. */
export function advanceAssignment(before: Assignment, next: MasterOwners): Assignment {
  if (next.epoch <= before.epoch || next.owners.size === 0) return before;
  const isScaled = next.owners.size > before.ownersMax;
  // A proxy that has become a standby keeps its groups until the next rebalancing.
  const kept = before.owners.filter(
    (proxy) => !isScaled && next.standbys.has(proxy) && before.groups.includes(proxy),
  );
  const usable = new Set([...next.owners, ...kept]);
  // Sort by node ID, so that every proxy breaks ties in the same order.
  const ids = new Map(Array.from(usable, (owner) => [computeNodeId(owner), owner]));
  const owners = [...ids.keys()].toSorted().flatMap((id) => ids.get(id) ?? []);
  // Prefer the previous owners for orphaned groups. Sentinels notice a failure before the failover, and have already
  // sent the clients to those proxies.
  const remaining = before.owners.filter((owner) => usable.has(owner));
  const groups = reassignGroups(before.groups, remaining.length > 0 ? remaining : owners);
  const hasDeparture = before.groups.some((proxy) => proxy !== undefined && !usable.has(proxy));
  return {
    epoch: next.epoch,
    departures: before.departures + Number(hasDeparture),
    // Zero makes the next metadata count as scaling, even if the migration removes proxies.
    ownersMax: next.isMigrating ? 0 : Math.max(before.ownersMax, next.owners.size),
    owners,
    groups: isScaled ? balanceGroups(groups, owners) : groups,
  };
}

/** Returns the assignment with the longer history. The order is total, so all proxies end up with the same one. */
export function chooseAssignment(a: Assignment, b: Assignment): Assignment {
  const lead = a.departures - b.departures || a.epoch - b.epoch || a.ownersMax - b.ownersMax;
  return lead > 0 || (lead === 0 && encodeAssignment(a) >= encodeAssignment(b)) ? a : b;
}

/** Moves each group that is on none of `proxies` to the one that has the fewest. */
export function reassignGroups(groups: Groups, proxies: readonly NodeAddress[]): Groups {
  const counts = proxies.map((proxy) => groups.filter((each) => each === proxy).length);
  return groups.map((proxy) => {
    if (proxy !== undefined && proxies.includes(proxy)) return proxy;
    const fewest = Math.min(...counts);
    const index = counts.indexOf(fewest);
    if (index >= 0) counts[index] = fewest + 1;
    return proxies[index];
  });
}

/** Moves the groups that exceed a proxy's even share. */
function balanceGroups(groups: Groups, proxies: readonly NodeAddress[]): Groups {
  const share = Math.floor(CLIENT_GROUPS / proxies.length);
  let remainder = CLIENT_GROUPS % proxies.length;
  const counts = new Map<NodeAddress | undefined, number>();
  const kept = groups.map((proxy) => {
    const count = counts.get(proxy) ?? 0;
    counts.set(proxy, count + 1);
    // The first `remainder` proxies that exceed their share keep one extra group.
    return count < share || (count === share && remainder-- > 0) ? proxy : undefined;
  });
  return reassignGroups(kept, proxies);
}

/** Every probe and every reply carries the assignment, which rarely changes. */
const encodings = new WeakMap<Assignment, string>();

/** Encodes an assignment for UMCTL SENTINEL: its numbers, with an owner's index for each group, and then its owners. */
export function encodeAssignment(assignment: Assignment): string {
  return getOrCreate(encodings, assignment, () => {
    const { epoch, departures, ownersMax, owners, groups } = assignment;
    const indexes = groups.map((proxy) => (proxy === undefined ? -1 : owners.indexOf(proxy)));
    return [[epoch, departures, ownersMax, ...indexes].join(), ...owners].join(' ');
  });
}

/** Returns `null` if the text is malformed. */
export function parseAssignment(text: string): Assignment | null {
  const [head = '', ...addresses] = text.split(' ');
  const numbers = head.split(',').map(Number);
  const [epoch = 0, departures = 0, ownersMax = 0, ...indexes] = numbers;
  if (indexes.length !== CLIENT_GROUPS || !numbers.every(Number.isSafeInteger)) return null;
  const owners = addresses.flatMap((address) => parseNodeAddress(address) ?? []);
  return { epoch, departures, ownersMax, owners, groups: indexes.map((index) => owners[index]) };
}
