// To its shards, a new address is a restart: they keep their masters, in-sync sets and run IDs, so the usual rules for
// restarted servers decide which copy is served.

import type { PlannedShard, StoredCluster, StoredProxy, StoredShard } from '@undermoon/broker-api';
import {
  getAddressHost,
  nextEpoch,
  parseNodeAddress,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import {
  done,
  rejected,
  type StoreCommands,
  type StoreStep,
  proxyNotFound,
} from '../state/command.ts';
import { bumpGlobal } from '../state/epoch.ts';
import { dropReports, markFailed } from '../state/failure-reports.ts';
import { withKey, type StoreState } from '../state/model.ts';
import { storeRoleChange } from './migration-ops.ts';

type Rename = (address: NodeAddress) => NodeAddress;

/** Gives a proxy a new address, and its other addresses on the same host the new host. */
export function readdressProxy(
  state: StoreState,
  { address, proxyAddress }: StoreCommands['readdress-proxy'],
): StoreStep {
  const old = state.proxies.get(address);
  if (old === undefined) return proxyNotFound(state, address);
  const [from, to] = [getAddressHost(address), getAddressHost(proxyAddress)];
  const moved = new Set(listAddresses(old).filter((each) => getAddressHost(each) === from));
  const rename: Rename = (each) => {
    if (each === address) return proxyAddress;
    if (!moved.has(each)) return each;
    return (
      parseNodeAddress(proxyAddress.replace(/:\d+$/, each.slice(each.lastIndexOf(':')))) ?? each
    );
  };
  const proxy = {
    ...old,
    proxyAddress,
    nodeAddresses: old.nodeAddresses.map(rename),
    host: old.host === from ? to : old.host,
    replicaAddress: old.replicaAddress && rename(old.replicaAddress),
    ...(old.metricsAddress && { metricsAddress: rename(old.metricsAddress) }),
  };
  const others = withKey(state.proxies, address, null);
  const used = new Set([...others.values()].flatMap(listAddresses));
  const taken = listAddresses(proxy).find(
    (each, index, all) => used.has(each) || all.indexOf(each) < index,
  );
  if (taken !== undefined) return rejected(state, 'IN_USE', `${taken} is already registered`);

  const cleared = markFailed(dropReports(state, address), address, false);
  const renamed = { ...cleared, proxies: withKey(others, proxyAddress, proxy) };
  let next = bumpGlobal(markFailed(renamed, proxyAddress, state.failedProxies.has(address)));
  for (const cluster of state.clusters.values()) {
    const isAffected =
      cluster.name === old.cluster ||
      cluster.shards.some(({ formerReplica }) => formerReplica && moved.has(formerReplica));
    if (!isAffected) continue;
    next = storeRoleChange(
      next,
      cluster,
      renameInCluster(cluster, proxy, rename, nextEpoch(next.globalEpoch)),
    );
  }
  return done(next, [{ kind: 'proxy-readdressed', address, proxyAddress }]);
}

function listAddresses(proxy: StoredProxy): NodeAddress[] {
  const { proxyAddress, nodeAddresses, replicaAddress, metricsAddress } = proxy;
  return [proxyAddress, nodeAddresses, replicaAddress ?? [], metricsAddress ?? []].flat();
}

function renameInCluster(
  cluster: StoredCluster,
  { proxyAddress: proxy, host }: StoredProxy,
  rename: Rename,
  version: Epoch,
): StoredCluster {
  const renameServers = ({ id, servers }: PlannedShard): PlannedShard => ({
    id,
    servers: servers.map((each) =>
      rename(each.proxy) === proxy ? { address: rename(each.address), proxy, host } : each,
    ),
  });
  const renameShard = (shard: StoredShard): StoredShard => {
    const { sync, formerReplica } = shard;
    const { witness } = sync;
    const isInvolved = [...shard.servers, witness].some(
      (each) => each && rename(each.proxy) === proxy,
    );
    return {
      ...shard,
      ...renameServers(shard),
      master: rename(shard.master),
      ...(formerReplica && { formerReplica: rename(formerReplica) }),
      sync: {
        ...sync,
        // A new version rejects the masters' requests that are in flight, which name the old addresses.
        ...(isInvolved && sync.isTracked && { version }),
        inSync: sync.inSync.map(({ node, runId }) => ({ node: rename(node), runId })),
        ...(sync.formerlyInSync && { formerlyInSync: sync.formerlyInSync.map(rename) }),
        ...(witness && { witness: { node: rename(witness.node), proxy: rename(witness.proxy) } }),
      },
    };
  };
  const { plannedShards, vacatedProxies } = cluster;
  return {
    ...cluster,
    proxies: cluster.proxies.map(rename),
    shards: cluster.shards.map(renameShard),
    ...(plannedShards && { plannedShards: plannedShards.map(renameServers) }),
    ...(vacatedProxies && { vacatedProxies: vacatedProxies.map(rename) }),
  };
}
