import type { MigrationTask, NodeAddress, NodeMeta } from '@undermoon/cluster-meta';

import { getOwnedSlots, countTaggedSlots } from '../slot-ranges.ts';

/** Counts the masters that will own slots after the migrations, plus their replicas. */
export function countNodesAfterMigrations(
  nodes: readonly NodeMeta[],
  migrations: readonly MigrationTask[],
): number {
  const masters = nodes.filter(({ role }) => role === 'master');
  const counts = new Map(
    masters.map(({ address, slots }) => [address, countTaggedSlots(getOwnedSlots(slots))]),
  );
  const add = (address: NodeAddress, count: number): void => {
    counts.set(address, (counts.get(address) ?? 0) + count);
  };
  for (const { slots } of migrations) {
    if (slots.tag.kind === 'none') continue;
    const { srcNodeAddress, dstNodeAddress } = slots.tag.meta;
    const count = countTaggedSlots([slots]);
    add(srcNodeAddress, -count);
    add(dstNodeAddress, count);
  }
  return 2 * [...counts.values()].filter((count) => count > 0).length;
}

/** Checks whether a slot is owned by a server, or by the replica that replaced it in a failover. */
export function isSlotOwnedBy(nodes: readonly NodeMeta[], slot: number, server: string): boolean {
  const owner = nodes.find(({ slots }) =>
    getOwnedSlots(slots).some(({ ranges }) =>
      ranges.some(([start, end]) => start <= slot && slot <= end),
    ),
  );
  if (owner === undefined) return false;
  return owner.address === server || owner.peers.some(({ nodeAddress }) => nodeAddress === server);
}

/** Checks whether any slots of these nodes are migrating. */
export function hasMigrations(nodes: readonly NodeMeta[]): boolean {
  return nodes.some(({ slots }) => slots.some(({ tag }) => tag.kind !== 'none'));
}
