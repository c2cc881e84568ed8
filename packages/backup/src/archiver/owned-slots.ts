import type { NodeMeta } from '@undermoon/cluster-meta';
import { subtractRanges, unionRanges, type SlotRanges } from '@undermoon/slots';

/**
 * Returns the slots whose current data is on a master. The metadata lags behind a handover, so the destination's own
 * record decides about a migrating range. Without that record, the range belongs to neither end.
 * @param samples By server, the slots that its migration record lists as taken.
 */
export function findOwnedSlots(
  node: NodeMeta,
  samples: ReadonlyMap<string, { readonly taken: SlotRanges }>,
): SlotRanges {
  const owned = node.slots.filter(({ ranges, tag }) => {
    if (tag.kind === 'none') return true;
    const destination = samples.get(tag.meta.dstNodeAddress);
    if (destination === undefined) return false;
    const isTaken = subtractRanges(ranges, destination.taken).length === 0;
    return isTaken === (tag.kind === 'importing');
  });
  return owned.reduce<SlotRanges>((all, { ranges }) => unionRanges(all, ranges), []);
}
