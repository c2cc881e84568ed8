import type { BrokerClient } from '@undermoon/broker-api/client';
import type { ClusterMeta } from '@undermoon/cluster-meta';

import { AdminError } from '../errors.ts';

/**
 * Fetches the servers and settings of a cluster.
 * @throws AdminError CLUSTER_NOT_FOUND
 */
export async function fetchCluster(broker: BrokerClient, name: string): Promise<ClusterMeta> {
  const cluster = await broker.cluster(name);
  if (cluster !== null) return cluster;
  const message = `cluster ${name} not found. Run "undermoon cluster list" to see all clusters`;
  throw new AdminError('CLUSTER_NOT_FOUND', message);
}
