import { findClusterProblems } from '@undermoon/admin';
import { BrokerClientError } from '@undermoon/broker-api/client';

import { LocalClusterError } from './errors.ts';
import type { LocalCluster } from './local-cluster.ts';
import { waitUntilReady } from './readiness.ts';
import { TourWorkload, type WorkloadReport } from './tour-workload.ts';

/** A step of the tour. */
export type TourStep = 'grow' | 'lose-host' | 'shrink';

/** Options of `runTour`. */
export interface TourOptions {
  readonly signal?: AbortSignal;
  /** Called when a step begins. */
  readonly onStep?: (step: TourStep) => void;
}

const STEP_TIMEOUT_MS = 180_000;
const POLL_INTERVAL_MS = 200;

/**
 * Doubles a cluster, kills one host and scales back in, while a cluster client writes and reads.
 * The cluster must be healthy and have enough spare proxies to double, plus one. Its durability
 * is set to `replicated`.
 * @returns What the client observed.
 * @throws LocalClusterError NOT_READY if a step does not finish, or INTERRUPTED
 */
export async function runTour(
  cluster: LocalCluster,
  { signal = new AbortController().signal, onStep }: TourOptions = {},
): Promise<WorkloadReport> {
  const { name, brokerClient: broker } = cluster;
  const { nodeNumber } = await broker.clusterInfo(name);
  // With asynchronous replication, killing a host could lose acknowledged writes.
  await broker.changeClusterConfig(name, [['durability', 'replicated']]);
  const workload = await TourWorkload.start(cluster);
  const stop = (): void => workload.stop();
  signal.addEventListener('abort', stop);
  try {
    onStep?.('grow');
    await scale(cluster, 2 * nodeNumber, signal);
    onStep?.('lose-host');
    await waitUntilStable(cluster, await killHost(cluster), signal);
    onStep?.('shrink');
    await scale(cluster, nodeNumber, signal);
    await broker.deleteFreeNodes(name);
    return await workload.finish();
  } finally {
    signal.removeEventListener('abort', stop);
    workload.stop();
  }
}

async function scale(cluster: LocalCluster, nodes: number, signal: AbortSignal): Promise<void> {
  // The broker rejects the request until new proxies have received the cluster's metadata.
  await poll(signal, async () => {
    try {
      await cluster.brokerClient.scaleCluster(cluster.name, nodes);
      return [];
    } catch (error) {
      if (error instanceof BrokerClientError) return [error.message];
      throw error;
    }
  });
  await waitUntilStable(cluster, null, signal);
}

/** Kills a proxy and its Redis servers at the same time, and returns the proxy's address. */
async function killHost(cluster: LocalCluster): Promise<string> {
  const [proxy] = await cluster.getMembers();
  if (proxy === undefined) throw new LocalClusterError('NOT_READY', 'the cluster has no proxies');
  await Promise.all([proxy, ...proxy.redis].map((process) => process.kill()));
  return proxy.address;
}

/** Waits until the cluster is healthy, no slots are migrating, and `killed` has been replaced. */
function waitUntilStable(
  cluster: LocalCluster,
  killed: string | null,
  signal: AbortSignal,
): Promise<void> {
  const { name } = cluster;
  return poll(signal, async () => {
    const [snapshot, { migrations }] = await Promise.all([
      cluster.snapshot(),
      cluster.brokerClient.migrations(name),
    ]);
    const isMember = snapshot.proxies.some(
      (each) => each.cluster === name && each.address === killed,
    );
    return [
      ...(isMember ? [`proxy ${killed} has not been replaced`] : []),
      ...(migrations.length > 0 ? [`slots of ${name} are migrating`] : []),
      ...findClusterProblems(snapshot, name),
    ];
  });
}

function poll(signal: AbortSignal, check: () => Promise<readonly string[]>): Promise<void> {
  const deadline = { at: Date.now() + STEP_TIMEOUT_MS, limitMs: STEP_TIMEOUT_MS, signal };
  return waitUntilReady({ check, deadline, intervalMs: POLL_INTERVAL_MS });
}
