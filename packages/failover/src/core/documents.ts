import {
  isShardMaster,
  type ClusterMeta,
  type NodeAddress,
  type NodeMeta,
  type PeerMeta,
  type ProxyMeta,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

/** The metadata of one proxy with its push priority. Lower ranks are pushed first. */
export interface RankedDocument {
  readonly meta: ProxyMeta;
  readonly rank: number;
}

/** The rank of a proxy that imports slots. */
export const RANK_IMPORTING = 0;
const RANK_WITHOUT_SLOTS = 1;
/** The rank of a proxy that no other has to wait for. */
export const RANK_OTHER = 2;

/**
 * Derives the per-proxy documents that the broker would serve for a cluster. Proxies in `first` rank highest, in
 * that order. Importing proxies follow, so that the new owner is updated before the old one redirects clients to
 * it.
 */
export function buildDocuments(
  cluster: ClusterMeta,
  first: readonly NodeAddress[],
): readonly RankedDocument[] {
  const nodesByProxy = groupBy(cluster.nodes, (node) => node.proxyAddress);
  const peers: PeerMeta[] = [];
  for (const [proxyAddress, nodes] of nodesByProxy) {
    const masters = nodes.filter(isShardMaster);
    if (masters.length === 0) continue;
    peers.push({ proxyAddress, slots: masters.flatMap((node) => node.slots) });
  }
  const replicaAddresses = new Map(
    cluster.replicaAddresses.map((proxy) => [proxy.proxyAddress, proxy.replicaAddress]),
  );
  return [...nodesByProxy].map(([address, nodes]) => {
    const replicaAddress = replicaAddresses.get(address) ?? null;
    return {
      rank: computeRank(address, nodes, first),
      meta: {
        address,
        replicaAddress,
        clusterName: cluster.name,
        ...(cluster.id && { clusterId: cluster.id }),
        epoch: cluster.epoch,
        nodes,
        peers: peers.filter((peer) => peer.proxyAddress !== address),
        // Proxies without a replica address may run an older version that rejects the REPLICA section.
        replicas: replicaAddress === null ? null : cluster.replicas,
        ...(cluster.members && { members: cluster.members }),
        clusterConfig: cluster.config,
        ...(cluster.users === undefined ? {} : { users: cluster.users }),
      },
    };
  });
}

/** The proxies of a cluster, each once, in order. */
export function listMembers(cluster: ClusterMeta): readonly NodeAddress[] {
  return [...groupBy(cluster.nodes, (node) => node.proxyAddress).keys()];
}

/** Counts the slots that a proxy serves from one master, or from all of its masters if `node` is `null`. */
export function countServedSlots(
  cluster: ClusterMeta,
  address: NodeAddress,
  node: NodeAddress | null,
): number {
  const masters = cluster.nodes.filter(
    ({ role, proxyAddress, address: own }) =>
      role === 'master' && proxyAddress === address && (node === null || node === own),
  );
  // Importing slots are still served by their source.
  const served = listMasterSlots(masters).filter(({ tag }) => tag.kind !== 'importing');
  const ranges = served.flatMap((entry) => entry.ranges);
  return ranges.reduce((sum, [start, end]) => sum + end - start + 1, 0);
}

function computeRank(
  address: NodeAddress,
  nodes: readonly NodeMeta[],
  first: readonly NodeAddress[],
): number {
  const index = first.indexOf(address);
  if (index >= 0) return index - first.length;
  if (isImporting(nodes)) return RANK_IMPORTING;
  return listMasterSlots(nodes).length === 0 ? RANK_WITHOUT_SLOTS : RANK_OTHER;
}

/** Checks whether any of the nodes imports slots. */
export function isImporting(nodes: readonly NodeMeta[]): boolean {
  return listMasterSlots(nodes).some((entry) => entry.tag.kind === 'importing');
}

function listMasterSlots(nodes: readonly NodeMeta[]): readonly TaggedSlots[] {
  return nodes.filter((node) => node.role === 'master').flatMap((node) => node.slots);
}
