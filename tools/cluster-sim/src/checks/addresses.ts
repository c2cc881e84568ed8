import { type ClusterMeta, type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';

/** Returns the replica address with which a proxy is registered. */
export function getReplicaAddress(proxy: NodeAddress): NodeAddress | null {
  return parseNodeAddress(`replica-${proxy}`);
}

/** Returns the first way in which a cluster's list of replicas would mislead clients, or `null` if there is none. */
export function findAddressProblem({
  replicas,
  replicaAddresses,
  members,
}: ClusterMeta): string | null {
  for (const { address } of replicas) {
    const proxy = replicaAddresses.find((each) => each.replicaAddress === address)?.proxyAddress;
    if (proxy === undefined) return `${address} is listed as a replica, but is no replica address`;
    if (members?.some((each) => each.address === proxy && each.state === 'failed'))
      return `${address} is listed as a replica, but its proxy as failed`;
  }
  return null;
}
