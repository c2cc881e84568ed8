import { type Inspector, findClusterProblems } from '@undermoon/admin';
import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import { LocalClusterError } from './errors.ts';
import type { LaunchedCluster } from './launch.ts';
import type { ClusterPlan } from './plan.ts';
import { waitUntilComplete } from './readiness.ts';
import { type WorkloadReport, TourWorkload } from './tour-workload.ts';

/** A step of the tour. */
export type TourStep = 'grow' | 'lose-host' | 'shrink';

/** Progress of the tour: a step has started, or the workload has finished. */
export type TourEvent =
  | { readonly event: 'tour-step'; readonly cluster: string; readonly step: TourStep }
  | ({ readonly event: 'tour-ended' } & WorkloadReport);

/** What a tour needs: a cluster that is whole, and at least three proxies to spare. */
export interface TourParts {
  readonly plan: ClusterPlan;
  readonly launched: LaunchedCluster;
  readonly broker: BrokerClient;
  readonly inspector: Inspector;
  readonly signal: AbortSignal;
  readonly onEvent: (event: TourEvent) => void;
}

const STEP_MS_MAX = 180_000;
const LOOK_MS = 200;

/**
 * Shows what the cluster is for: it grows, loses a host and shrinks while clients work. Returns what they saw.
 * @throws LocalClusterError NOT_READY when a step does not come to its end
 */
export async function runTour(parts: TourParts): Promise<WorkloadReport> {
  const { plan, broker, signal } = parts;
  const { cluster, nodeCount } = plan;
  // The tour promises that nothing is lost, also with a host.
  await broker.changeClusterConfig(cluster, [['durability', 'replicated']]);
  const clients = new TourWorkload(await membersOf(parts));
  const stop = (): void => clients.stop();
  signal.addEventListener('abort', stop);
  try {
    await play(parts, 'grow', async () => {
      await scale(parts, 2 * nodeCount);
      return [];
    });
    await play(parts, 'lose-host', async () => [await killHost(parts)]);
    await play(parts, 'shrink', async () => {
      await scale(parts, nodeCount);
      return [];
    });
    await broker.deleteFreeNodes(cluster);
    const sight = await clients.finish();
    parts.onEvent({ event: 'tour-ended', ...sight });
    return sight;
  } finally {
    signal.removeEventListener('abort', stop);
    clients.stop();
  }
}

/** Does a step, and waits until the cluster is whole without the proxies that it took away, and nothing moves. */
async function play(
  { plan: { cluster }, broker, inspector, signal, onEvent }: TourParts,
  step: TourStep,
  act: () => Promise<readonly NodeAddress[]>,
): Promise<void> {
  onEvent({ event: 'tour-step', cluster, step });
  const gone = await act();
  await waitUntilComplete({
    deadline: { at: Date.now() + STEP_MS_MAX, limitMs: STEP_MS_MAX, signal },
    intervalMs: LOOK_MS,
    missing: async () => {
      const [snapshot, { migrations }] = await Promise.all([
        inspector.snapshot(),
        broker.migrations(cluster),
      ]);
      const members = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
      const left = members.filter(({ address }) => gone.includes(address));
      return [
        ...left.map(({ address }) => `proxy ${address} has not been replaced`),
        ...migrations.map(({ task }) => `slots of ${task.clusterName} are being moved`),
        ...findClusterProblems(snapshot, cluster),
      ];
    },
  });
}

/** It can take a moment until new proxies know the cluster. */
async function scale({ plan, broker, signal }: TourParts, nodeCount: number): Promise<void> {
  const deadline = { at: Date.now() + STEP_MS_MAX, limitMs: STEP_MS_MAX, signal };
  await waitUntilComplete({
    deadline,
    intervalMs: LOOK_MS,
    missing: async () => {
      try {
        await broker.scaleCluster(plan.cluster, nodeCount);
        return [];
      } catch (error) {
        if (error instanceof BrokerClientError) return [error.message];
        throw error;
      }
    },
  });
}

/** A proxy and both of its Redis servers end at once. */
async function killHost(parts: TourParts): Promise<NodeAddress> {
  const members = await membersOf(parts);
  const host = parts.launched.proxies.find(({ plan }) => members.includes(plan.address));
  if (host === undefined)
    throw new LocalClusterError('NOT_READY', 'the cluster has lost its proxies');
  for (const { pid } of [host.child, ...host.redis]) process.kill(pid, 'SIGKILL');
  return host.plan.address;
}

async function membersOf({ inspector, plan }: TourParts): Promise<NodeAddress[]> {
  const { proxies } = await inspector.snapshot();
  return proxies.filter(({ cluster }) => cluster === plan.cluster).map(({ address }) => address);
}
