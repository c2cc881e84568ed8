import { joinCluster } from '@undermoon/broker-core/core/state/epoch';
import { createEmptyCluster, type StoreState } from '@undermoon/broker-core/core/state/model';
import { type ClusterName, DEFAULT_CLUSTER_CONFIG, UNTRACKED } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';

/** Adds a cluster of the layout `shards`. Each shard takes the proxies with the most unused servers. */
export function withShardCluster(
  state: StoreState,
  name: ClusterName,
  { shards: length, replicas }: { readonly shards: number; readonly replicas: number },
): StoreState {
  const unused = [...state.proxies.values()].map(({ nodeAddresses, proxyAddress: proxy, host }) =>
    nodeAddresses.map((address) => ({ address, proxy, host })),
  );
  const getStart = (index: number): number => Math.floor((index * SLOT_COUNT) / length);
  const shards = Array.from({ length }, (_, index) => {
    unused.sort((left, right) => right.length - left.length);
    const servers = unused.slice(0, replicas + 1).flatMap((each) => each.splice(0, 1));
    const master = servers[0]?.address;
    if (master === undefined || servers.length <= replicas) throw new Error('too few servers');
    const slots = [[getStart(index), getStart(index + 1) - 1]] as const;
    return { id: index + 1, servers, master, slots, sync: UNTRACKED, leftSyncAt: null };
  });
  const proxies = [...new Set(shards.flatMap(({ servers }) => servers.map(({ proxy }) => proxy)))];
  return joinCluster(
    state,
    {
      ...createEmptyCluster(name, DEFAULT_CLUSTER_CONFIG),
      layout: 'shards',
      replicas,
      proxies,
      shards,
      nextShardId: length + 1,
    },
    proxies,
  );
}
