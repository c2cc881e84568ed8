// Finds the proxy and the server that have a slot's master.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { Routes } from '../../request/routes.ts';
import { type RoutingTable, SLOT_UNCOVERED, toPeerIndex } from '../../routing/routing-table.ts';
import { countShardSlots, getShards, isLocal } from '../../routing/slot-shards.ts';
import { DONE, LATER, type Request, type Response } from './messages.ts';
import type { ProxyContext } from '../../request/context.ts';

/** Returns the proxy that has a slot, `null` if that is this one, or `undefined` if none has. */
export function findOwner(table: RoutingTable, slot: number): NodeAddress | null | undefined {
  const target = table.slots[slot] ?? SLOT_UNCOVERED;
  if (isLocal(table, target)) return null;
  return target >= 0 ? table.localNodes[target] : table.peers[toPeerIndex(target)]?.address;
}

/** Returns the local master of a slot, unless the slot is blocked. */
export function findLocalServer(
  { slots, table, groups }: Routes,
  slot: number,
): BackendGroup | undefined {
  const target = slots[slot] ?? SLOT_UNCOVERED;
  return isLocal(table, target) ? groups[target] : undefined;
}

/** Returns `DONE` if one local master serves all of these slots now, or else the response that says why not. */
export function checkServed({ slots, table }: Routes, wanted: readonly number[]): Response {
  const [first = -1] = wanted;
  if (wanted.some((slot) => slots[slot] !== table.slots[slot])) return LATER;
  if (wanted.some((slot) => slots[slot] !== slots[first])) return { status: 'spread' };
  const address = findOwner(table, first);
  if (address === undefined) return LATER;
  return address === null ? DONE : { status: 'moved', address };
}

/** Checks whether a request is meant for all slots of a local shard, but that has gained or lost some. */
export function isResharded({ table }: Routes, { slot, part, direct }: Request): boolean {
  const expected = (part ?? direct)?.slotCount;
  if (expected === undefined || findOwner(table, slot) !== null) return false;
  return countShardSlots(table).get(getShards(table)[slot] ?? -1) !== expected;
}

/** Checks whether a request has keys that are moving, or that its sender has placed by outdated prefix rules. */
export function isMisplaced(
  context: ProxyContext,
  { slot, epoch, part, direct }: Request,
): boolean {
  const { prefixPause, placement, table } = context;
  const share = part ?? direct;
  if (share === undefined || (epoch === table.slotsEpoch && !prefixPause.isSealed)) return false;
  if (prefixPause.isSealed && share.isWholeShard === true) return true;
  // The keys of a part that spans databases may be in database 0, but their slots say nothing about its rules.
  const maySpan = part?.spansDatabases === true;
  return (
    (share.database === 0 || maySpan) &&
    share.keys.some((name) => {
      const key = Buffer.from(name, 'latin1');
      if (prefixPause.isSealed && prefixPause.isMoving(key)) return true;
      const own = placement.getKeySlot(key);
      return !maySpan && !share.slots.includes(own) && table.slots[own] !== table.slots[slot];
    })
  );
}
