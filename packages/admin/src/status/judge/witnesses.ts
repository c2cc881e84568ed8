import type { ClusterName } from '@undermoon/cluster-meta';

import { createFinding, type Finding } from '../problem.ts';
import { getShape, listShards, type Shard } from './shards.ts';
import { nameShards } from '../describe/shard-texts.ts';
import { isUnresponsive, type Snapshot } from '../snapshot.ts';

/** Lists the shards of a cluster that could not be recreated now. Returns `null` if it never recreates any. */
export function listUnwitnessedShards(snapshot: Snapshot, cluster: ClusterName): Shard[] | null {
  const { witnesses } = getShape(snapshot, cluster);
  if (witnesses === undefined) return null;
  const proxies = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  const nodes = proxies.flatMap((proxy) => (proxy.epoch === null ? [] : proxy.nodes));
  const running = new Set(nodes.flatMap((node) => (isUnresponsive(node) ? [] : node.address)));
  return listShards(proxies).filter(({ master, replicas }) => {
    const witness = witnesses[master.address];
    const isCovered =
      witness === undefined ? replicas.some(({ isInSync }) => isInSync) : running.has(witness);
    return master.slotCount > 0 && !isCovered;
  });
}

/** Warns about each cluster with `recreate_lost_shards` that could not recreate all its shards. */
export function findWitnessWarnings(snapshot: Snapshot): Finding[] {
  return snapshot.clusters.flatMap((cluster) => {
    const shards = listUnwitnessedShards(snapshot, cluster) ?? [];
    if (shards.length === 0) return [];
    return createFinding('NO_WITNESS', 'warning', cluster, {
      cluster,
      message: `cluster ${cluster} has no witness for ${nameShards(shards)}, so a recreation would have to be forced: nothing could stop a master that is only cut off from serving outdated data`,
      remediation:
        'A free server on another host becomes the witness. Each master of a host needs its own',
    });
  });
}
