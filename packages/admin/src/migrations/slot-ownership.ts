import type { NodeMeta } from '@undermoon/cluster-meta';
import { hasSlot } from '@undermoon/slots';

import { getOwnedSlots } from '../slot-ranges.ts';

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
