import type { Context } from '../context.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { affectsHealth } from '../status/judge/health.ts';
import { listShards } from '../status/judge/shards.ts';

/** Probes a cluster, and says why not every shard takes writes. Returns `null` if they do, whatever their replicas do. */
export async function findServiceObstacle(
  context: Context,
  cluster: string,
): Promise<string | null> {
  const { snapshot, problems } = await withMonitor(context, (monitor) => monitor.next());
  const service = snapshot.service?.clusters.find((each) => each.cluster === cluster);
  const [failure] = [...(service?.failures ?? []), ...(service?.unconfirmed ?? [])];
  const shards = listShards(snapshot.proxies.filter((proxy) => proxy.cluster === cluster));
  const isServed = service !== undefined && service.served.length >= shards.length;
  if (isServed && failure === undefined) return null;
  const problem = problems.find((each) => affectsHealth(each, cluster));
  if (failure !== undefined)
    return `shard ${failure.shard} fails at ${failure.address}: ${failure.error}`;
  return problem?.message ?? 'not all shards have answered a probe';
}
