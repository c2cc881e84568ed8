// Which keys of a source go to which master. The two sides can give a key different slots.
import { getKeyPlacement, type NodeMeta } from '@undermoon/cluster-meta';
import type { PlacedSlots } from '@undermoon/migration';
import { countSlots, hasSlot, intersectRanges, SLOT_COUNT } from '@undermoon/slots';

import { getSlotRanges } from './import-source.ts';
import type { SourceDatabase } from './source-server.ts';
import { getTargetDatabase, listOwners, type TargetServers } from './target-clients.ts';

/** The keys that one transfer copies, as options of `startSlotTransfer`. */
type Keys = PlacedSlots & { readonly within?: PlacedSlots };

interface Share {
  readonly node: NodeMeta;
  readonly from: SourceDatabase;
  readonly keys: Keys;
}

/** Lists the masters that can get keys from a database of a source server, each with those keys. */
export function listShares(from: SourceDatabase, target: TargetServers): Share[] {
  const to = getTargetDatabase(target, from.database);
  const own = { placement: getKeyPlacement(from.server), slots: from.slots };
  return listOwners(target, to).flatMap((node) => {
    const keys =
      to === 0
        ? intersectKeys(own, { placement: target.placement, slots: getSlotRanges(node) })
        : own;
    return keys === null ? [] : [{ node, from, keys }];
  });
}

/** Returns `null` if no key can be in both. */
function intersectKeys(source: PlacedSlots, target: PlacedSlots): Keys | null {
  if (countSlots(source.slots) === SLOT_COUNT) return target;
  const mayOverlap =
    intersectRanges(source.slots, target.slots).length > 0 ||
    hasOwnPrefix(source, target) ||
    hasOwnPrefix(target, source);
  return mayOverlap ? { ...target, within: source } : null;
}

/** Checks whether the slots have the keys of a prefix that the other side can spread over all of its slots. */
function hasOwnPrefix({ placement, slots }: PlacedSlots, other: PlacedSlots): boolean {
  return placement.prefixes.some(
    (prefix) =>
      !other.placement.prefixes.includes(prefix) && hasSlot(slots, placement.getKeySlot(prefix)),
  );
}
