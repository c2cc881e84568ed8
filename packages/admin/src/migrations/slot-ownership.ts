import type { MigrationTask, NodeAddress, NodeMeta } from '@undermoon/cluster-meta';
import { hasSlot } from '@undermoon/slots';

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
  const owner = findSlotOwner(nodes, slot);
  if (owner === undefined) return false;
  return owner.address === server || owner.peers.some(({ nodeAddress }) => nodeAddress === server);
}

/** Checks whether any slots of these nodes are migrating. */
export function hasMigrations(nodes: readonly NodeMeta[]): boolean {
  return nodes.some(({ slots }) => slots.some(({ tag }) => tag.kind !== 'none'));
}

/** Returns the master that serves a slot, which is the source while the slot migrates. */
export function findSlotOwner(nodes: readonly NodeMeta[], slot: number): NodeMeta | undefined {
  return nodes.find(({ slots }) =>
    getOwnedSlots(slots).some(({ ranges }) => hasSlot(ranges, slot)),
  );
}
