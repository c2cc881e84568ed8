import { SLOT_COUNT } from '@undermoon/slots';
import type { Routes } from '../request/routes.ts';

/** What `ownSlots` found for each server, by the slots of the routing table. */
const FOUND = new WeakMap<Int16Array, Map<number, string | null>>();

/**
 * The slots of the server with this index in `groups`, as "0-99,200-200". Null: it has all slots, or is another
 * proxy, which takes care of its own scripts.
 */
export function ownSlots({ table, isPlain }: Routes, target: number): string | null {
  if (isPlain && target >= table.peerStart) return null;
  if (table.shared.length > 0) {
    // Nobody fetches the keys that a script finds by itself.
    const slots = table.slots.slice();
    for (const [start, end] of table.shared.flatMap(({ arriving }) => arriving))
      slots.fill(-1, start, end + 1);
    return rangesOf(slots, target);
  }
  let found = FOUND.get(table.slots);
  if (found === undefined) {
    found = new Map();
    FOUND.set(table.slots, found);
  }
  let own = found.get(target);
  if (own === undefined) {
    own = rangesOf(table.slots, target);
    found.set(target, own);
  }
  return own;
}

function rangesOf(slots: Int16Array, target: number): string | null {
  const ranges: string[] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (slots[slot] !== target) continue;
    const start = slot;
    while (slots[slot + 1] === target) slot++;
    ranges.push(`${start}-${slot}`);
  }
  return ranges[0] === `0-${SLOT_COUNT - 1}` ? null : ranges.join(',');
}

/** Whether some server of this port has only a part of the slots. Then scripts are changed before they run there. */
export function isAnyPartial(routes: Routes): boolean {
  return routes.servers.some((_, target) => ownSlots(routes, target) !== null);
}
