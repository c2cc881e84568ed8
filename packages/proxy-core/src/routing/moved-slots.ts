import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { createPeerTarget, type RoutingTable, SLOT_UNCOVERED } from './routing-table.ts';
import { type SlotRun, withRuns } from './slot-runs.ts';

/** Migrating slots whose current owner differs from the one in the metadata. */
export interface MovedSlots {
  readonly ranges: SlotRanges;
  readonly owner:
    | { readonly kind: 'server'; readonly address: NodeAddress }
    | { readonly kind: 'proxy'; readonly address: NodeAddress }
    /** A handover is in progress, so commands are blocked. */
    | { readonly kind: 'open' }
    /** The owner has been unknown for too long, so commands are rejected. */
    | { readonly kind: 'unknown' };
}

/** Returns the routing table with these ownership changes applied ahead of the metadata. */
export function withMovedSlots(table: RoutingTable, moved: readonly MovedSlots[]): RoutingTable {
  if (moved.length === 0) return table;
  const changes: SlotRun[] = [];
  const route = (ranges: SlotRanges, value: number): void => {
    for (const [start, end] of ranges) changes.push({ start, end: end + 1, value });
  };
  const localNodes = [...table.localNodes];
  const peers = [...table.peers];
  let handedOver: Uint8Array | null = null;
  for (const { ranges, owner } of moved) {
    if (owner.kind === 'open') {
      handedOver ??= table.handoverSlots?.slice() ?? new Uint8Array(SLOT_COUNT);
      for (const [start, end] of ranges) handedOver.fill(1, start, end + 1);
    } else if (owner.kind === 'unknown') route(ranges, SLOT_UNCOVERED);
    else if (owner.kind === 'server') route(ranges, findOrAppend(localNodes, owner.address));
    else {
      let index = peers.findIndex(({ address }) => address === owner.address);
      if (index < 0) index = peers.push(createPeerTarget(owner.address)) - 1;
      // This is how `RoutingTable.slots` encodes an index into `peers`.
      route(ranges, -2 - index);
    }
  }
  return {
    ...table,
    slots: changes.length === 0 ? table.slots : withRuns(table.slots, changes),
    localNodes,
    // All of `localNodes` are Redis servers, including any that were appended.
    peerStart: localNodes.length,
    peers,
    handoverSlots: handedOver ?? table.handoverSlots,
  };
}

function findOrAppend(addresses: NodeAddress[], address: NodeAddress): number {
  const index = addresses.indexOf(address);
  return index < 0 ? addresses.push(address) - 1 : index;
}
