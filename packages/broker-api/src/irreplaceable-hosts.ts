// Predicts whether the broker could replace all servers of a host that fails.
//
// A chunk is repaired one proxy at a time, in any order. If the host has m proxies of chunks, the others take at most
// m - 1 spares first, so a proxy is sure of a replacement if m spares fit it.
// Other clusters are repaired by server: each shard needs a free server of its own, on a host that it does not use yet.
// That is a bipartite matching. A proxy belongs to one cluster, so a spare that one cluster takes is lost to the next.

import type { ClusterName } from '@undermoon/cluster-meta';
import { findMatching, groupBy } from '@undermoon/runtime';
import { mayServe, type ProxyOwnership } from './proxy-owner.ts';

/** A shard that has replicas, or should have them. */
export interface ReplicatedShard {
  readonly cluster: ClusterName;
  readonly layout: 'chunks' | 'shards';
  /** The master first. */
  readonly servers: readonly { readonly proxy: string; readonly host: string }[];
}

/** A working server that is in no shard. */
export interface UnusedServer extends ProxyOwnership {
  readonly proxy: string;
  readonly host: string;
}

/** The number of Redis servers behind each proxy of a chunk. */
export const CHUNK_PROXY_SERVERS = 2;

/**
 * Lists the hosts whose servers might not all be replaced, once for each cluster that would lack a replica.
 * @param isSuitable Checks whether a server has the version and memory to replicate the survivor, which would be the shard's master.
 */
export function listIrreplaceableHosts<Shard extends ReplicatedShard, Server extends UnusedServer>(
  shards: readonly Shard[],
  free: readonly Server[],
  isSuitable: (server: Server, survivor: Shard['servers'][number], shard: Shard) => boolean,
): { cluster: ClusterName; host: string }[] {
  const chunkSpares = [...groupBy(free, ({ proxy }) => proxy).values()].filter(
    (servers) => servers[0].cluster === null && servers.length === CHUNK_PROXY_SERVERS,
  );
  const members = shards.flatMap((shard) =>
    shard.servers.map(({ proxy, host }) => ({ shard, proxy, host })),
  );
  return [...groupBy(members, ({ host }) => host)].flatMap(([host, own]) => {
    const fits = (shard: Shard, server: Server): boolean => {
      if (!mayServe(server, shard.cluster)) return false;
      if (shard.servers.some((each) => each.host === server.host)) return false;
      const survivor = shard.servers.find((each) => each.host !== host);
      return survivor !== undefined && isSuitable(server, survivor, shard);
    };
    const exposed = new Set<ClusterName>();
    const taken = new Set<string>();
    const byLayout = groupBy(own, ({ shard }) => shard.layout);
    const chunkProxies = groupBy(byLayout.get('chunks') ?? [], ({ proxy }) => proxy);
    for (const lost of chunkProxies.values()) {
      let missing = chunkProxies.size;
      for (const servers of chunkSpares) {
        if (!lost.every(({ shard }) => servers.every((server) => fits(shard, server)))) continue;
        taken.add(servers[0].proxy);
        if (--missing === 0) break;
      }
      if (missing > 0) exposed.add(lost[0].shard.cluster);
    }
    const clusters = groupBy(byLayout.get('shards') ?? [], ({ shard }) => shard.cluster);
    for (const [cluster, lost] of clusters) {
      const matched = findMatching(
        lost,
        free,
        ({ shard }, server) => !taken.has(server.proxy) && fits(shard, server),
      );
      for (const { proxy } of matched) taken.add(proxy);
      if (matched.length < lost.length) exposed.add(cluster);
    }
    return Array.from(exposed, (cluster) => ({ cluster, host }));
  });
}
