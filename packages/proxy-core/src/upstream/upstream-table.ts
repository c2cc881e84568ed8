import { type Epoch, parseClusterName, type ClusterName } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import type { Topology } from './topology-source.ts';
import { addTag } from '../routing/address-tag.ts';

/** The cluster name in upstream mode. A table without one would mean that the proxy is waiting for a coordinator. */
export const UPSTREAM_NAME: ClusterName | null = parseClusterName('upstream');

/** Builds the routing table for a topology. All masters count as local servers, and there are no other proxies. */
export function buildUpstreamTable(topology: Topology, epoch: Epoch): RoutingTable {
  const { kind, masters, heldSlots = [], fenced = [] } = topology;
  const isCluster = kind === 'cluster';
  const slots = EMPTY_TABLE.slots.slice();
  for (const [index, master] of masters.entries()) {
    for (const [start, end] of master.slots) slots.fill(index, start, end + 1);
  }
  const held = new Uint8Array(SLOT_COUNT);
  for (const [start, end] of heldSlots) held.fill(1, start, end + 1);
  const localNodes = masters.map(({ address }) => address);
  return {
    ...EMPTY_TABLE,
    epoch,
    clusterName: UPSTREAM_NAME,
    slots,
    localNodes,
    // The index in `localNodes` at which other proxies would begin.
    peerStart: localNodes.length,
    serverKind: isCluster ? 'clusterNode' : 'server',
    // Commands for held slots wait in the proxy, as they do at the end of a slot migration.
    handoverSlots: heldSlots.length === 0 ? null : held,
    isSingleServer: !isCluster && localNodes.length === 1,
    // Servers that a failover replaces. They get no commands, and their replies are withheld.
    fenced,
    // The tag gives replica reads their own connections, even if that server becomes a master.
    readReplicas: masters.map(({ replicas = [] }) =>
      replicas.map((each) => addTag(each, 'replica')),
    ),
  };
}
