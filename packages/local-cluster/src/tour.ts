import type { LocalCluster } from './local-cluster.ts';
import { resolveTarget } from './shape.ts';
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

/**
 * Adds two shards to a cluster, kills one host and removes two shards, while a cluster client writes and reads.
 * The cluster must be healthy and have replicas. With `async` durability, the report can show lost writes.
 * @returns What the client observed.
 * @throws LocalClusterError INVALID_ARGUMENT for a cluster of chunks, NOT_READY if a step does not finish, or INTERRUPTED
 */
export async function runTour(
  cluster: LocalCluster,
  { signal = new AbortController().signal, onStep }: TourOptions = {},
): Promise<WorkloadReport> {
  const { name, brokerClient: broker } = cluster;
  const { shards } = resolveTarget({}, await broker.clusterInfo(name));
  const wait = { signal, timeoutMs: STEP_TIMEOUT_MS };
  const workload = await TourWorkload.start(cluster);
  const stop = (): void => workload.stop();
  signal.addEventListener('abort', stop);
  try {
    onStep?.('grow');
    await cluster.scale({ shards: shards + 2 }, wait);
    onStep?.('lose-host');
    await cluster.killHost(0, wait);
    onStep?.('shrink');
    await cluster.scale({ shards }, wait);
    return await workload.finish();
  } finally {
    signal.removeEventListener('abort', stop);
    workload.stop();
  }
}
