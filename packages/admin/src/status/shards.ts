import type { NodeAddress, NodeMeta } from '@undermoon/cluster-meta';

import { getOwnedSlots } from '../slot-ranges.ts';

/**
 * Numbers the shards (a master and its replica) of a cluster from 1, in slot order. Shards without slots come last.
 * The result includes every Redis server whose master is among `nodes`.
 */
export function numberShards(nodes: readonly NodeMeta[]): ReadonlyMap<NodeAddress, number> {
  const masters = nodes.filter(({ role }) => role === 'master');
  const ordered = masters.toSorted((a, b) => firstSlot(a) - firstSlot(b));
  const numbers = new Map(ordered.map(({ address }, index) => [address, index + 1]));
  for (const { address, role, peers } of nodes) {
    const number = role === 'replica' ? numbers.get(peers[0]?.nodeAddress ?? address) : undefined;
    if (number !== undefined) numbers.set(address, number);
  }
  return numbers;
}

function firstSlot({ slots }: NodeMeta): number {
  const starts = getOwnedSlots(slots).flatMap(({ ranges }) => ranges.map(([start]) => start));
  // Not Infinity, because the comparator would compute Infinity - Infinity, which is NaN.
  return Math.min(Number.MAX_SAFE_INTEGER, ...starts);
}
