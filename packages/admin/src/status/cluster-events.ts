import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';

import { findClusterProblems } from './problems.ts';
import { type NodeStatus, type ProxyStatus, type Snapshot } from './snapshot.ts';

/** A change that `watchCluster` observed. */
export type ClusterEvent = Variants<ClusterEvents, 'event'>;

/** The fields of each `ClusterEvent`, by its name. */
export interface ClusterEvents {
  'broker-unreachable': { reason: string };
  'broker-reachable': object;
  /** The cluster was deleted, or one with the same name was created. */
  'cluster-deleted': { cluster: string };
  'cluster-created': { cluster: string };
  /** One or both masters of the proxy `failed` were replaced by their replicas. */
  failover: { cluster: string; failed: string; promoted: readonly string[] };
  /** Running masters of the proxy `from` swapped roles with their replicas, in a drain or a role balance. */
  switchover: { cluster: string; from: string; promoted: readonly string[] };
  /** A spare proxy replaced a member of the cluster. */
  'proxy-replaced': { cluster: string; removed: string; added: string };
  'cluster-unhealthy': { cluster: string; problems: readonly string[] };
  /** Every slot is served and every replica is in sync again. */
  'cluster-healthy': { cluster: string; afterMs: number };
}

/** Lists the changes of a cluster's metadata between two snapshots, causes first. */
export function diffMetadata(
  before: Snapshot,
  after: Snapshot,
  cluster: ClusterName,
): ClusterEvent[] {
  const events: ClusterEvent[] = [];
  const [existed, exists] = [before, after].map((seen) => getMembers(seen, cluster).length > 0);
  if (existed && !exists) return [{ event: 'cluster-deleted', cluster }];
  if (!existed) return exists ? [{ event: 'cluster-created', cluster }] : [];
  const masters = new Set(listMasters(after.proxies, cluster).map(({ address }) => address));
  for (const proxy of before.proxies) {
    const promoted = listMasters([proxy], cluster).flatMap(({ peer }) =>
      peer !== null && masters.has(peer) ? [peer] : [],
    );
    if (promoted.length === 0) continue;
    const now = after.proxies.find(({ address }) => address === proxy.address);
    if (now !== undefined && isSwitchover(proxy, now, cluster))
      events.push({ event: 'switchover', cluster, from: proxy.address, promoted });
    else events.push({ event: 'failover', cluster, failed: proxy.address, promoted });
  }
  const members = getMembers(before, cluster);
  const membersNow = getMembers(after, cluster);
  const removed = members.filter((address) => !membersNow.includes(address));
  const added = membersNow.filter((address) => !members.includes(address));
  for (const [index, address] of removed.entries()) {
    const replacement = added[index];
    if (replacement === undefined) break;
    events.push({ event: 'proxy-replaced', cluster, removed: address, added: replacement });
  }
  return events;
}

/** The metadata does not say why roles have changed. A drain or a balance of a proxy that stayed healthy is planned. */
function isSwitchover(before: ProxyStatus, after: ProxyStatus, cluster: ClusterName): boolean {
  const isHealthy = ({ epoch, isFailed, isReported, nodes }: ProxyStatus): boolean =>
    epoch !== null &&
    !isFailed &&
    !isReported &&
    nodes.every(({ replication, hasDataLoss }) => replication !== null && !hasDataLoss);
  const isBalanced =
    listMasters([before], cluster).length === 2 && listMasters([after], cluster).length === 1;
  return (after.isDrained || isBalanced) && isHealthy(before) && isHealthy(after);
}

/** Reports each change of a cluster's health once. A deleted cluster is not reported as unhealthy. */
export class HealthTracker {
  readonly #cluster: ClusterName;
  #unhealthySince: number | null = null;

  constructor(cluster: ClusterName) {
    this.#cluster = cluster;
  }

  /** `now` in milliseconds. */
  update(snapshot: Snapshot, now: number): ClusterEvent[] {
    const cluster = this.#cluster;
    if (getMembers(snapshot, cluster).length === 0) {
      this.#unhealthySince = null;
      return [];
    }
    const problems = findClusterProblems(snapshot, cluster);
    if (problems.length > 0) {
      if (this.#unhealthySince !== null) return [];
      this.#unhealthySince = now;
      return [{ event: 'cluster-unhealthy', cluster, problems }];
    }
    if (this.#unhealthySince === null) return [];
    const afterMs = now - this.#unhealthySince;
    this.#unhealthySince = null;
    return [{ event: 'cluster-healthy', cluster, afterMs }];
  }
}

function getMembers(snapshot: Snapshot, cluster: ClusterName): NodeAddress[] {
  return snapshot.proxies
    .filter((proxy) => proxy.cluster === cluster)
    .map(({ address }) => address);
}

/** Lists the Redis servers of these proxies that own slots of the cluster. */
function listMasters(proxies: readonly ProxyStatus[], cluster: ClusterName): NodeStatus[] {
  return proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap(({ nodes }) => nodes.filter(({ slotCount }) => slotCount > 0));
}
