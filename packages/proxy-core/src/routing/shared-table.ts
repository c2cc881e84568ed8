import type { NodeAddress } from '@undermoon/cluster-meta';
import { createPeerTarget, type RoutingTable } from './routing-table.ts';

/** A routing table that can be posted to other threads. Its slot arrays are in shared memory and are never modified. */
export interface SharedTable extends Omit<RoutingTable, 'peers' | 'meta' | 'formerRoutes'> {
  readonly formerRoutes: SharedTable | null;
  readonly peers: readonly NodeAddress[];
}

/** Converts a table to a form whose slot arrays all threads can read without copying. */
export function shareTable(table: RoutingTable): SharedTable {
  const { meta: _meta, ...rest } = table;
  const peers = table.peers.map(({ address }) => address);
  const replicas =
    table.replicas === null
      ? null
      : { ...table.replicas, slots: copyToSharedMemory(table.replicas.slots) };
  const formerRoutes = table.formerRoutes && shareTable(table.formerRoutes);
  return { ...rest, slots: copyToSharedMemory(table.slots), peers, replicas, formerRoutes };
}

function copyToSharedMemory(slots: Int16Array): Int16Array {
  const copy = new Int16Array(new SharedArrayBuffer(slots.byteLength));
  copy.set(slots);
  return copy;
}

/** Rebuilds a routing table in a worker thread. The raw metadata stays on the control loop. */
export function fromSharedTable(table: SharedTable): RoutingTable {
  const formerRoutes = table.formerRoutes && fromSharedTable(table.formerRoutes);
  return {
    ...table,
    peers: table.peers.map(createPeerTarget),
    formerRoutes,
    meta: null,
  };
}
