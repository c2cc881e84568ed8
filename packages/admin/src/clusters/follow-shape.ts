import type { ClusterInfo, ShapeStatus } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { isDeepEqual } from '@undermoon/runtime/node';
import { sleep } from '../abort.ts';
import { retryWhileBrokerIsDown } from '../broker-retry.ts';
import { AdminError } from '../errors.ts';
import {
  followCleanup,
  followMigrations,
  type ScalingContext,
} from '../migrations/follow-migrations.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { findBlocker, MAINTENANCE_EXEMPTIONS } from '../status/judge/health.ts';
import { isUnused, type Snapshot } from '../status/snapshot.ts';

const POLL_INTERVAL_MS = 250;
/** The interval right after a cleanup, which is normally the last step. It then grows back. */
const FINAL_POLL_INTERVAL_MS = 25;
/** How long the servers may take to be ready once the broker has finished. It leaves time for a failover. */
const READY_WAIT_MS = 60_000;
/** This machine may lack access to a process or a replica port. The broker's record that the change is complete then has to suffice. */
const EXEMPTIONS = {
  codes: [...MAINTENANCE_EXEMPTIONS.codes, 'ACCESS_DENIED', 'REPLICA_ADDRESS_DOWN'],
} as const;

/**
 * Returns the current and the desired shape of a cluster.
 * @throws AdminError REFUSED if the cluster consists of chunks
 */
export function requireShape({ name, shape }: ClusterInfo): ShapeStatus {
  if (shape !== undefined) return shape;
  const message = `cluster ${name} consists of chunks; convert it first with "undermoon cluster convert ${name}", which moves no data`;
  throw new AdminError('REFUSED', message);
}

/**
 * Reports the progress of a change of shape until the cluster has `target`, and all of its servers are ready.
 * @returns The number of slot migrations that finished meanwhile.
 * @throws AdminError MIGRATION_PAUSED, MIGRATION_CANCELLED, TIMEOUT or INTERRUPTED
 */
export function followShape(
  context: ScalingContext,
  target: { readonly shards: number; readonly replicas: number },
): Promise<number> {
  const { broker, cluster, signal, emit } = context;
  const query = <T>(request: () => Promise<T>) => retryWhileBrokerIsDown(context, request);
  let previous: ShapeStatus | null = null;
  let migrationCount = 0;
  let deadline = Infinity;
  return withMonitor(context, async (monitor) => {
    for (let intervalMs = POLL_INTERVAL_MS; ; await sleep(intervalMs, signal)) {
      const status = requireShape(await query(() => broker.clusterInfo(cluster)));
      const { phase, desiredShards, desiredReplicas } = status;
      if (desiredShards !== target.shards || desiredReplicas !== target.replicas) {
        throw new AdminError('MIGRATION_CANCELLED', 'the change was cancelled or replaced');
      }
      if (!isDeepEqual(status, previous)) emit({ type: 'shape', status });
      const isCleanupNew = phase === 'cleanup' && previous?.phase !== phase;
      intervalMs = isCleanupNew
        ? FINAL_POLL_INTERVAL_MS
        : Math.min(1.5 * intervalMs, POLL_INTERVAL_MS);
      previous = status;
      if (phase === 'migrating') migrationCount += await followMigrations(context);
      if (phase === 'cleanup') await followCleanup(context);
      if (phase !== 'complete') {
        deadline = Infinity;
        continue;
      }
      const view = await query(() => monitor.next());
      // A proxy without a server in any shard is no part of the shape.
      const subjects = view.snapshot.proxies.flatMap(({ address, nodes }) =>
        nodes.every(isUnused) ? address : [],
      );
      const mismatch = findShapeProblem(view.snapshot, cluster, target);
      const problem = mismatch ?? findBlocker(view, cluster, { ...EXEMPTIONS, subjects });
      if (problem === null) return migrationCount;
      deadline = Math.min(deadline, performance.now() + READY_WAIT_MS);
      if (performance.now() < deadline) continue;
      const state =
        mismatch === null ? 'has its new shape, but is not healthy' : 'has not reached its shape';
      const message = `cluster ${cluster} ${state}: ${problem}. Run "undermoon status"`;
      throw new AdminError('TIMEOUT', message);
    }
  });
}

/** Says why a cluster does not have a shape yet, or returns `null`. */
function findShapeProblem(
  { proxies }: Pick<Snapshot, 'proxies'>,
  cluster: ClusterName,
  target: { readonly shards: number; readonly replicas: number },
): string | null {
  const servers = proxies
    .filter((proxy) => proxy.cluster === cluster)
    .flatMap((proxy) => proxy.nodes)
    .filter(({ shard }) => shard !== null);
  const masters = servers.filter(({ slotCount }) => slotCount > 0);
  if (masters.length !== target.shards) return `${masters.length} shards have slots`;
  for (const { shard } of masters) {
    const count = servers.filter((server) => server.shard === shard).length - 1;
    if (count !== target.replicas) return `shard ${shard} has ${count} replicas`;
  }
  return null;
}
