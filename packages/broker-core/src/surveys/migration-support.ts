import type { StoredCluster } from '@undermoon/broker-api';
import type { StoreError, StoreStep } from '../core/state/command.ts';
import type { ProxyStatus } from '../core/state/proxy-status.ts';
import type { StoreState } from '../core/state/model.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { needsMigration } from '../core/state/shape.ts';

/**
 * Rejects a step that plans migrations, or adds nodes for them, in a cluster that cannot migrate slots. A
 * proxy that does not reply is no reason to reject it: the migration waits for that proxy.
 * @returns `null` at once if the step does neither.
 */
export function checkMigrationSupport(
  before: StoreState,
  { state, events }: StoreStep,
  gateway: ProxyGateway,
): Promise<StoreError | null> | null {
  const event = events.find((each) => {
    const planned = each.kind === 'shape-requested' ? state.clusters.get(each.name) : undefined;
    return planned
      ? needsMigration(planned)
      : ['migrations-planned', 'nodes-added'].includes(each.kind);
  });
  const cluster =
    event !== undefined && 'name' in event ? before.clusters.get(event.name) : undefined;
  return cluster === undefined ? null : checkServersCanMigrate(before, cluster, gateway);
}

/** Resolves to MIGRATION_UNSUPPORTED if a proxy or server of the cluster cannot migrate slots, and otherwise to `null`. */
export async function checkServersCanMigrate(
  { failedProxies }: StoreState,
  cluster: StoredCluster,
  gateway: ProxyGateway,
): Promise<StoreError | null> {
  const proxies = cluster.proxies.filter((proxy) => !failedProxies.has(proxy));
  const statuses = await collectStatuses(proxies, gateway.fetchStatus);
  const blocker = findBlocker(statuses) ?? (await findIndexes(cluster, statuses, gateway));
  if (blocker === null) return null;
  const message = `cannot migrate the slots of cluster ${cluster.name}: ${blocker}`;
  return { ok: false, code: 'MIGRATION_UNSUPPORTED', message };
}

/** A search index covers the keys of one server, so it keeps a cluster at one shard. */
async function findIndexes(
  { shards }: StoredCluster,
  statuses: readonly ProxyStatus[],
  gateway: ProxyGateway,
): Promise<string | null> {
  const [shard, ...others] = shards.filter(({ slots }) => slots.length > 0);
  if (shard === undefined || others.length > 0) return null;
  const reachable = shard.servers.filter((server) =>
    statuses.some(({ proxy, servers }) => proxy === server.proxy && servers !== null),
  );
  const lists = await Promise.all(
    reachable.map(({ proxy, address }) => gateway.fetchIndexes(proxy, [address])),
  );
  const names = lists.find((list) => list !== null);
  return names === undefined
    ? null
    : `search does not work across shards, and it has the indexes ${names}. Keep one shard, or delete them with FT.DROPINDEX`;
}

function findBlocker(statuses: readonly ProxyStatus[]): string | null {
  // A proxy without masters counts too, because a failover would make it one side of a migration.
  const legacy = statuses.find(({ servers }) => servers?.some((each) => each.isLegacy));
  if (legacy !== undefined)
    return `proxy ${legacy.proxy} runs undermoon 0.6. Upgrade all proxies first, including spares`;
  const server = statuses.flatMap(({ servers }) => servers ?? []).find((each) => each.lacksRunId);
  if (server === undefined) return null;
  return `server ${server.node} reports no run_id in INFO, as is the case with Kvrocks. Slot migration needs Redis or Valkey. Create a cluster of the desired size and copy the data to it`;
}
