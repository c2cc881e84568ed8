// Each node of a Redis Cluster has its own view, which may be stale. A view therefore only proposes changes. A slot
// changes hands when its new owner claims it, and its old owner has given it up or has been outranked. A stale view
// cannot meet these conditions, so the routing table does not flap.
import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  equalRanges,
  intersectRanges,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import type { ClusterNode, UpstreamCluster } from './cluster-view.ts';

/** What each master says about itself. A master that did not reply is missing. */
export type Claims = ReadonlyMap<NodeAddress, ClusterNode>;

/** Lists the masters that would gain or lose slots if `view` were right. */
export function listContested(
  masters: readonly ClusterNode[],
  view: UpstreamCluster,
): readonly NodeAddress[] {
  const addresses = new Set([...masters, ...view].map(({ address }) => address));
  return [...addresses].filter(
    (address) => !equalRanges(getSlots(masters, address), getSlots(view, address)),
  );
}

/**
 * Applies the changes in `view` that `claims` confirm.
 * @returns The masters by their lowest slot, and then the working masters without slots, which ASK may name.
 */
export function applyView(
  masters: readonly ClusterNode[],
  view: UpstreamCluster,
  claims: Claims,
): readonly ClusterNode[] {
  const viewEpoch = Math.max(0, ...view.map(({ epoch }) => epoch));
  // First, take from each known master the slots that it has given up, or that a higher epoch has claimed.
  const kept = masters.map((master) => {
    const contested = subtractRanges(master.slots, getSlots(view, master.address));
    if (contested.length === 0) return master;
    const own = claims.get(master.address);
    // The address has been reused, possibly by a master of another cluster that has the same slots there.
    if (own !== undefined && own.id !== master.id) {
      return { ...master, slots: subtractRanges(master.slots, contested) };
    }
    let lost = own === undefined ? [] : subtractRanges(contested, own.slots);
    for (const other of view) {
      const claim = claims.get(other.address);
      // Skip a node that has made no claim, or whose address now belongs to another node.
      if (claim?.id !== other.id) continue;
      // If the old owner did not reply, it is enough that the view is not older than that owner's last epoch.
      const isOutranked = own === undefined ? viewEpoch >= master.epoch : claim.epoch > own.epoch;
      const taken = intersectRanges(contested, intersectRanges(other.slots, claim.slots));
      if (isOutranked) lost = unionRanges(lost, taken);
    }
    return { ...master, slots: subtractRanges(master.slots, lost) };
  });
  // Then give the slots that are left without an owner to the nodes that have them in the view.
  const covered = kept.reduce<SlotRanges>((all, { slots }) => unionRanges(all, slots), []);
  const next = new Map(kept.filter(hasSlots).map((master) => [master.address, master]));
  for (const node of view) {
    const before = next.get(node.address);
    const slots = unionRanges(before?.slots ?? [], subtractRanges(node.slots, covered));
    const epoch = Math.max(node.epoch, before?.epoch ?? 0, claims.get(node.address)?.epoch ?? 0);
    const isMaster = claims.get(node.address)?.isMaster ?? node.isMaster;
    if (slots.length > 0 || (isMaster && !node.isFailing)) {
      next.set(node.address, { ...node, slots, epoch });
    }
  }
  return [...next.values()].toSorted(
    (a, b) => getLowestSlot(a) - getLowestSlot(b) || (a.address < b.address ? -1 : 1),
  );
}

export function hasSlots({ slots }: ClusterNode): boolean {
  return slots.length > 0;
}

function getLowestSlot({ slots }: ClusterNode): number {
  return slots[0]?.[0] ?? Number.MAX_SAFE_INTEGER;
}

function getSlots(nodes: readonly ClusterNode[], address: NodeAddress): SlotRanges {
  return nodes.find((node) => node.address === address && hasSlots(node))?.slots ?? [];
}
