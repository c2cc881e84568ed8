import { SLOT_COUNT } from '@undermoon/slots';
import type { ProxyContext } from '../request/proxy-context.ts';
import { ALL_SLOTS } from '../session/script-guard.ts';

/** What `ownSlots` found for each server, by the slots of the routing table. */
const FOUND = new WeakMap<Int16Array, Map<number, string>>();

/**
 * The slots that a script may use at the server with this index in `groups`, as "0-99,200-200".
 * @returns `null` if scripts run there without a guard: it is another proxy, which guards them itself, or there is
 * nothing to protect, because the server has all slots and one database, and every client is an administrator.
 */
export function ownSlots({ table, isPlain, options }: ProxyContext, target: number): string | null {
  if (isPlain && target >= table.peerStart) return null;
  const own = findOwnSlots(table, target);
  const isUnprotected = options.databases === 1 && options.controlPassword === null;
  return isUnprotected && own === ALL_SLOTS ? null : own;
}

function findOwnSlots(table: ProxyContext['table'], target: number): string {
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

function rangesOf(slots: Int16Array, target: number): string {
  const ranges: string[] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (slots[slot] !== target) continue;
    const start = slot;
    while (slots[slot + 1] === target) slot++;
    ranges.push(`${start}-${slot}`);
  }
  return ranges.join(',');
}

/** Whether scripts get a guard before they run at some server of this port. */
export function isAnyGuarded(routes: ProxyContext): boolean {
  return routes.servers.some((_, target) => ownSlots(routes, target) !== null);
}
