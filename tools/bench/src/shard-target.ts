import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { requestBroker } from '@undermoon/e2e/broker-http';
import type * as ClusterState from '@undermoon/e2e/cluster-state';
import type * as TestCluster from '@undermoon/e2e/test-cluster';
import type * as LocalClusters from '@undermoon/local-cluster';
import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { type Cores, pinProcess } from './machine.ts';
import { listMasters } from './masters.ts';
import { preload } from './redis-target.ts';
import type { ComparedDurability } from './targets.ts';
import { PRELOADED } from './workloads.ts';

const READY_MS = 60_000;

/** A cluster of one master and one replica, with the proxy and the server of the master. */
export interface ReplicatedShard {
  readonly cluster: LocalCluster;
  readonly proxy: LocalProxy;
  readonly server: LocalProcess;
}

/** Imports the functions that start a checkout's own programs, because their protocols can differ between commits. */
export async function importClusterTools(
  checkout: string,
): Promise<typeof LocalClusters & typeof TestCluster & typeof ClusterState> {
  const load = (file: string): Promise<unknown> =>
    import(pathToFileURL(path.join(checkout, file)).href);
  return {
    ...((await load('packages/local-cluster/src/index.ts')) as typeof LocalClusters),
    ...((await load('tools/e2e/src/test-cluster.ts')) as typeof TestCluster),
    ...((await load('tools/e2e/src/cluster-state.ts')) as typeof ClusterState),
  };
}

/** Starts a cluster from the checkout of `proxyFile`. The master's proxy gets a core of its own. */
export async function startReplicatedShard(
  proxyFile: string,
  durability: ComparedDurability,
  { cores, keyCount }: { readonly cores: Cores; readonly keyCount: number },
): Promise<ReplicatedShard> {
  const { startIdleCluster, untilHealthy } = await importClusterTools(
    path.join(proxyFile, '../../../..'),
  );
  const shape = { shards: 1, replicas: 1, spareProxies: 0 };
  const cluster = await startIdleCluster({ ...shape, preset: 'production', coordinators: 1 });
  try {
    const route = `/clusters/config/${cluster.name}`;
    const { status, text } = await requestBroker(cluster.brokerUrl, 'PATCH', route, { durability });
    if (status !== 200) throw new Error(`durability ${durability}: ${status} ${text}`);
    const { proxy, server } = requireDefined((await listMasters(cluster))[0]);
    await preload(server.port, keyCount, PRELOADED.slice(0, 1));
    await untilHealthy(cluster, READY_MS);
    for (const { pid } of cluster.processes)
      pinProcess(pid, pid === proxy.pid ? cores.proxy : cores.rest);
    return { cluster, proxy, server };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
