// An address belongs to one cluster. Clients keep the addresses that they were configured with or have discovered, so a
// proxy that leaves a cluster stays assigned to it, until an operator releases it or deletes the cluster.

import type { ClusterName } from '@undermoon/cluster-meta';

/** The fields of a proxy that say which cluster it belongs to. */
export interface ProxyOwnership {
  /** The cluster that it is a member of, or `null` for a spare. */
  readonly cluster: ClusterName | null;
  readonly assignedTo?: ClusterName | undefined;
}

/** Returns the cluster that a proxy serves as a member or as a spare, or `null` if it is unassigned. */
export function getOwner({ cluster, assignedTo }: ProxyOwnership): ClusterName | null {
  return cluster ?? assignedTo ?? null;
}

/** Checks whether a proxy belongs to the cluster or to none. */
export function mayServe(proxy: ProxyOwnership, cluster: ClusterName): boolean {
  return (getOwner(proxy) ?? cluster) === cluster;
}
