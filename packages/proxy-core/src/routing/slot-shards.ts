import { getOrCreate } from '@undermoon/runtime';
import type { RoutingTable } from './routing-table.ts';
import { getSlotRuns, indexShards } from './slot-runs.ts';

const SHARDS = new WeakMap<RoutingTable, Int16Array>();

/**
 * Names the shard of each slot by its first slot, which gives all proxies the same order of shards. A slot without a
 * known shard has -1.
 */
export function getShards(table: RoutingTable): Int16Array {
  return SHARDS.get(table) ?? nameShards(table);
}

function nameShards(table: RoutingTable): Int16Array {
  const shards = indexShards(table.slots, table.peerShards);
  const firstSlots = new Map<number, number>();
  for (const { start, end, value } of getSlotRuns(table.slots)) {
    if (isLocal(table, value))
      shards.fill(
        getOrCreate(firstSlots, value, () => start),
        start,
        end,
      );
  }
  SHARDS.set(table, shards);
  return shards;
}

/** Returns the number of slots of each shard, by its name in `getShards`. */
export function countShardSlots(table: RoutingTable): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  for (const { start, end, value } of getSlotRuns(getShards(table)))
    if (value >= 0) counts.set(value, (counts.get(value) ?? 0) + end - start);
  return counts;
}

export function isLocal({ peerStart }: RoutingTable, target: number): boolean {
  return target >= 0 && target < peerStart;
}
