import { groupBy } from '@undermoon/runtime';
import type { ClusterMeta, ProxyMeta } from './cluster.ts';
import type { NodeAddress } from './node-address.ts';
import { isShardMaster, type NodeMeta } from './node.ts';
import { UNTRACKED } from './shard-sync.ts';

/**
 * Returns a function that derives a member's metadata from that of its cluster. The broker and the coordinators both use
 * it, because a proxy must get the same metadata for an epoch from either.
 */
export function createMemberView(cluster: ClusterMeta): (address: NodeAddress) => ProxyMeta {
  const nodesByProxy = groupBy(cluster.nodes, ({ proxyAddress }) => proxyAddress);
  const peers = [...nodesByProxy].flatMap(([proxyAddress, nodes]) => {
    const masters = nodes.filter(isShardMaster);
    return masters.length > 0 ? { proxyAddress, slots: masters.flatMap(({ slots }) => slots) } : [];
  });
  const markIfNew = (node: NodeMeta): NodeMeta =>
    cluster.layout === 'shards' && node.shard !== undefined && node.sync === undefined
      ? { ...node, sync: { ...UNTRACKED, isNew: true } }
      : node;
  return (address) => {
    const { replicaAddress = null } =
      cluster.replicaAddresses.find(({ proxyAddress }) => proxyAddress === address) ?? {};
    return {
      address,
      replicaAddress,
      clusterName: cluster.name,
      ...(cluster.id && { clusterId: cluster.id }),
      epoch: cluster.epoch,
      nodes: nodesByProxy.get(address)?.map(markIfNew) ?? [],
      peers: peers.filter(({ proxyAddress }) => proxyAddress !== address),
      // A proxy without a replica address may run undermoon 0.6.2, which rejects the REPLICA section.
      replicas: replicaAddress === null ? null : cluster.replicas,
      ...(cluster.members && { members: cluster.members }),
      clusterConfig: cluster.config,
      ...(cluster.users === undefined ? {} : { users: cluster.users }),
    };
  };
}
