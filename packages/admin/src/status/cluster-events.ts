import type { TimelineEvent } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';

import { findBlocker, judgeCluster, type JudgedView } from './judge/health.ts';

/** A change that `watchCluster` observed. */
export type ClusterEvent = Variants<ClusterEvents, 'event'> | ClusterChange;

/** An event from the broker's timeline that changes the masters or members of a cluster. */
export interface ClusterChange extends Pick<TimelineEvent, 'cluster' | 'proxy' | 'message'> {
  /** The `kind` of the timeline event. */
  readonly event:
    | 'cluster-created'
    | 'cluster-deleted'
    | 'cluster-balanced'
    | 'failover'
    | 'proxy-drained'
    | 'proxy-replaced'
    | 'server-added'
    | 'server-removed'
    | 'shard-added'
    | 'shard-removed';
}

/** The fields of each other `ClusterEvent`, by its name. */
export interface ClusterEvents {
  'broker-unreachable': { reason: string };
  'broker-reachable': object;
  'cluster-unhealthy': { cluster: string; problems: readonly string[] };
  /** Every slot is served and every replica is in sync again. */
  'cluster-healthy': { cluster: string; afterMs: number };
}

/** Reports each change of a cluster's health once. A deleted cluster is not reported as unhealthy. */
export class HealthTracker {
  readonly #cluster: ClusterName;
  #unhealthySince: number | null = null;

  constructor(cluster: ClusterName) {
    this.#cluster = cluster;
  }

  /** `now` in milliseconds. */
  update(view: JudgedView, now: number): ClusterEvent[] {
    const cluster = this.#cluster;
    if (!view.snapshot?.clusters.includes(cluster)) {
      this.#unhealthySince = null;
      return [];
    }
    const { problems } = judgeCluster(view.problems, cluster);
    if (problems.length > 0) {
      if (this.#unhealthySince !== null) return [];
      this.#unhealthySince = now;
      return [{ event: 'cluster-unhealthy', cluster, problems }];
    }
    if (this.#unhealthySince === null || findBlocker(view, cluster) !== null) return [];
    const afterMs = now - this.#unhealthySince;
    this.#unhealthySince = null;
    return [{ event: 'cluster-healthy', cluster, afterMs }];
  }
}
