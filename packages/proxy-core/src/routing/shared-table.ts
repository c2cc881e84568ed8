import type { NodeAddress } from '@undermoon/cluster-meta';
import { peerTargetOf, type RoutingTable } from './routing-table.ts';

/** A routing table that can be sent to other threads. Its slots are in shared memory, which nobody changes any more. */
export interface SharedTable extends Omit<RoutingTable, 'peers' | 'listed' | 'meta'> {
  readonly peers: readonly NodeAddress[];
}

/** Makes a form of the table that every thread can read without a copy. */
export function shareTable(table: RoutingTable): SharedTable {
  const { listed: _listed, meta: _meta, ...facts } = table;
  const peers = table.peers.map(({ address }) => address);
  const replicas =
    table.replicas === null ? null : { ...table.replicas, slots: shared(table.replicas.slots) };
  return { ...facts, slots: shared(table.slots), peers, replicas };
}

function shared(slots: Int16Array): Int16Array {
  const copy = new Int16Array(new SharedArrayBuffer(slots.byteLength));
  copy.set(slots);
  return copy;
}

/** Makes the routing table in another thread. The metadata stays with the control loop. */
export function takeTable(table: SharedTable): RoutingTable {
  return { ...table, peers: table.peers.map(peerTargetOf), listed: null, meta: null };
}
