// Finds the slots that leave this proxy, through a slot migration or because a replica on another proxy takes over.
//
// In a table's `slots`, a value of 0 or more is a local server, and one below `SLOT_UNCOVERED` is another proxy.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { type SlotRange, type SlotRanges, unionRanges } from '@undermoon/slots';
import { type RoutingTable, SLOT_UNCOVERED, toPeerIndex } from './routing-table.ts';
import { getSlotRuns } from './slot-runs.ts';

/** Slots that have moved from this proxy to another one. */
export interface Departure {
  readonly ranges: SlotRanges;
  readonly to: NodeAddress;
}

/** Lists the slots that `before` serves locally and `after` assigns to other proxies, with one entry per proxy. */
export function findDepartures(before: RoutingTable, after: RoutingTable): readonly Departure[] {
  if (before.slots === after.slots || before.clusterName !== after.clusterName) return [];
  return groupByPeer(findLocalRanges(before), after);
}

/**
 * Lists the slots that `after` redirects to a different proxy than before, and that other proxies may still expect
 * here. After a slot handover, those are the local slots of both the previous `metadata` and the `table` that was in
 * use.
 */
export function findNewDepartures(
  { metadata, table }: { readonly metadata: RoutingTable; readonly table: RoutingTable },
  after: RoutingTable,
): readonly Departure[] {
  if (metadata.clusterName !== after.clusterName) return [];
  const served = unionRanges(findLocalRanges(metadata), findLocalRanges(table));
  return groupByPeer(served, after).filter((departure) => !isRoutedAs(table, departure));
}

/** Checks whether a table redirects all slots of a departure to its proxy. */
export function isRoutedAs(table: RoutingTable, { ranges, to }: Departure): boolean {
  const owned = findPeerRanges(table, to);
  return ranges.every(([start, end]) =>
    owned.some(([first, last]) => first <= start && end <= last),
  );
}

/** Lists the slots that a table redirects to a proxy. */
export function findPeerRanges({ slots, peers }: RoutingTable, proxy: NodeAddress): SlotRanges {
  return getSlotRuns(slots)
    .filter(({ value }) => value < SLOT_UNCOVERED && peers[toPeerIndex(value)]?.address === proxy)
    .map(({ start, end }) => [start, end - 1]);
}

/** Groups the slots in `served` by the other proxy that owns them in `after`. Slots without one are left out. */
function groupByPeer(served: SlotRanges, after: RoutingTable): readonly Departure[] {
  const byPeer = new Map<NodeAddress, SlotRange[]>();
  for (const { start, end, value } of getSlotRuns(after.slots)) {
    const to = value < SLOT_UNCOVERED ? after.peers[toPeerIndex(value)]?.address : undefined;
    if (to === undefined) continue;
    const ranges = intersect(served, [start, end - 1]);
    if (ranges.length > 0) byPeer.set(to, [...(byPeer.get(to) ?? []), ...ranges]);
  }
  return [...byPeer].map(([to, ranges]) => ({ to, ranges }));
}

/** Lists the local slots that are migrating, or that belong to one of the masters in `yielding`. */
export function findLeavingSlots(
  table: RoutingTable,
  yielding: readonly NodeAddress[],
): SlotRanges {
  const served = findLocalRanges(table);
  const migrating = table.migrating.flatMap((range) => intersect(served, range));
  return [...migrating, ...findLocalRanges(table, yielding)];
}

/** Lists the slots that the given local servers serve. By default, those of all local servers. */
export function findLocalRanges(
  { slots, localNodes }: Pick<RoutingTable, 'slots' | 'localNodes'>,
  servers: readonly NodeAddress[] = localNodes,
): SlotRanges {
  const indexes = servers.map((server) => localNodes.indexOf(server));
  return getSlotRuns(slots)
    .filter(({ value }) => value >= 0 && indexes.includes(value))
    .map(({ start, end }) => [start, end - 1]);
}

/** Returns the parts of `ranges` that lie within one range. */
export function intersect(ranges: SlotRanges, [first, last]: SlotRange): SlotRange[] {
  return ranges
    .filter(([start, end]) => start <= last && end >= first)
    .map(([start, end]) => [Math.max(start, first), Math.min(end, last)]);
}
