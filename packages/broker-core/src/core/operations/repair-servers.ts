// Repair by server, for the layout `shards`. A shard that lacks a replica gets a free server, and so does one whose
// replica has failed. That replica stays in its shard until then, and for as long as it may have the only copy: until
// the master has dropped it, and while the master is not known to be up. Drained proxies are expected to return.
// A new shard whose servers all fail before it gets slots is removed, and added again on other servers.

import type { PlannedShard, ShardServer, StoredCluster } from '@undermoon/broker-api';
import { deriveDeadlines, nextEpoch, type NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import { listUsableProxies, placeRepair, type Repair } from '../placement/place-shards.ts';
import { isInService } from '../placement/proxy-pool.ts';
import { done, type ApplyContext, type StoreEvent, type StoreStep } from '../state/command.ts';
import { isDown, isReported } from '../state/failure-reports.ts';
import type { StoreState } from '../state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../state/proxy-status.ts';
import { hasServer, listUsedProxies, storeShards, withServers } from '../state/shape.ts';
import { mayReplaceServer } from '../state/shard-record.ts';
import { listShards, withShards, type Shard } from '../state/shard.ts';
import { isAwaited, type ServerOutage } from './replacement-delay.ts';

/** A step, and what the repair still lacks. */
export interface RepairStep extends StoreStep {
  readonly shortage?: string | null;
}

/** Repairs a cluster, or its plan while it has one. Without `statuses`, only the servers of failed proxies are replaced. */
export function repairServers(
  state: StoreState,
  cluster: StoredCluster,
  statuses: readonly ProxyStatus[],
  context: ApplyContext,
): RepairStep {
  const isQuiet = state.failedProxies.size === 0 && statuses.length === 0;
  // The process of a standby asks for the replacement of its servers, because only it watches them.
  if (cluster.config.role === 'standby') return done(state, []);
  if (state.enableOrderedProxy || (isQuiet && !lacksReplicas(cluster))) return done(state, []);
  const shards = new Map(listShards(cluster).map((shard) => [shard.id, shard]));
  const planned = cluster.plannedShards ?? cluster.shards;
  const failed = new Map<NodeAddress, 'failed'>();
  const lost = new Set<number>();
  for (const { id, servers } of planned) {
    const shard = shards.get(id);
    const isFailed = (server: ShardServer): boolean =>
      hasFailed(
        state,
        {
          cluster,
          shard: shard && hasServer(shard, server.address) ? shard : undefined,
          server,
          statuses,
        },
        context,
      );
    if (cluster.plannedShards && shard?.hasSlots === false && shard.servers.every(isFailed))
      lost.add(id);
    for (const server of servers.filter(isFailed)) {
      const hasJoined = shard !== undefined && !lost.has(id) && hasServer(shard, server.address);
      if (hasJoined && !canDiscard(state, shard, server, { statuses, context })) continue;
      failed.set(server.address, 'failed');
    }
  }
  const repair =
    failed.size > 0 || lacksReplicas(cluster) ? plan(state, cluster, failed, context) : null;
  const changed = (repair?.shards ?? []).filter(({ servers }, index) =>
    servers.some(({ address }) => !hasServer(requireDefined(planned[index]), address)),
  );
  const { repaired, events } = removeLostShards(applyRepair(state, cluster, changed, shards), lost);
  const used = listUsedProxies(repaired);
  const freed = cluster.proxies.filter((each) => state.failedProxies.has(each) && !used.has(each));
  const isSame = repaired === cluster && freed.length === 0;
  const next = isSame ? state : storeShards(state, repaired, freed);
  return { ...done(next, events), shortage: repair?.shortage ?? null };
}

/** Describes how the servers of a shard change. */
export function listServerEvents(
  { name }: StoredCluster,
  before: PlannedShard,
  after: PlannedShard,
): StoreEvent[] {
  const list = (kind: 'server-added' | 'server-removed', from: PlannedShard, to: PlannedShard) =>
    from.servers
      .filter(({ address }) => !hasServer(to, address))
      .map(({ address: server }) => ({ kind, name, shard: before.id, server }));
  return [...list('server-removed', before, after), ...list('server-added', after, before)];
}

interface RepairedCluster {
  readonly repaired: StoredCluster;
  readonly events: StoreEvent[];
}

/** Removes those of the `lost` shards that are planned with another master. Nothing could hand over to it. */
function removeLostShards(step: RepairedCluster, lost: ReadonlySet<number>): RepairedCluster {
  const { name, shards, plannedShards = [] } = step.repaired;
  const removed = shards.filter(
    ({ id, master }) =>
      lost.has(id) && !plannedShards.some((each) => each.id === id && hasServer(each, master)),
  );
  if (removed.length === 0) return step;
  const events = removed.map(({ id }) => ({ kind: 'shard-removed', name, shard: id }) as const);
  const repaired = { ...step.repaired, shards: shards.filter((each) => !removed.includes(each)) };
  return { repaired, events: [...step.events, ...events] };
}

function applyRepair(
  state: StoreState,
  cluster: StoredCluster,
  changed: readonly PlannedShard[],
  shards: ReadonlyMap<number, Shard>,
): RepairedCluster {
  if (changed.length === 0) return { repaired: cluster, events: [] };
  if (cluster.plannedShards !== undefined) {
    const byId = new Map(changed.map((each) => [each.id, each]));
    const plannedShards = cluster.plannedShards.map((each) => byId.get(each.id) ?? each);
    const event = { kind: 'shape-replanned', name: cluster.name } as const;
    return { repaired: { ...cluster, plannedShards }, events: [event] };
  }
  const version = nextEpoch(state.globalEpoch);
  const repaired = withShards(
    cluster,
    changed.map(({ id, servers }) =>
      withServers(cluster, requireDefined(shards.get(id)), servers, version),
    ),
  );
  const events = changed.flatMap((each) =>
    listServerEvents(cluster, requireDefined(shards.get(each.id)), each),
  );
  return { repaired, events };
}

function hasFailed(state: StoreState, outage: ServerOutage, context: ApplyContext): boolean {
  const { server, statuses } = outage;
  const { address, proxy } = server;
  if (state.failedProxies.has(proxy)) return true;
  if (statuses.length === 0 || state.proxies.get(proxy)?.isDrained === true) return false;
  // Count a reported, unreachable proxy too. It is not marked as failed while it has a master that cannot be replaced.
  const isUnreachable = statuses.some((each) => each.proxy === proxy && each.servers === null);
  const { downForMs = 0, isUnresponsive } = findBackendStatus(statuses, proxy, address) ?? {};
  const { serverBusyMs, silentMs } = deriveDeadlines(context.failureTimeoutMs);
  const isConfirmed = isUnreachable
    ? isReported(state, proxy, context)
    : downForMs >= (isUnresponsive ? serverBusyMs : silentMs);
  return isConfirmed && !isAwaited(state, outage, context);
}

function canDiscard(
  state: StoreState,
  shard: Shard,
  server: ShardServer,
  { statuses, context }: { statuses: readonly ProxyStatus[]; context: ApplyContext },
): boolean {
  const { master, masterProxy, hasSlots } = shard;
  if (server.address === master || (hasSlots && !mayReplaceServer(shard, server.address)))
    return false;
  if (statuses.some(({ proxy }) => proxy === masterProxy)) {
    return findBackendStatus(statuses, masterProxy, master)?.isUp === true;
  }
  // Without the master's status, rely on the failover: it marks a proxy as failed only while its masters are up.
  return state.failedProxies.has(server.proxy) && !isDown(state, masterProxy, context);
}

// Caches `lacksReplicas`, which runs after every mutation.
const lacking = new WeakMap<StoredCluster, boolean>();

function lacksReplicas(cluster: StoredCluster): boolean {
  const { plannedShards = cluster.shards, replicas } = cluster;
  return getOrCreate(lacking, cluster, () =>
    plannedShards.some(({ servers }) => servers.length <= replicas),
  );
}

interface CachedRepair {
  readonly key: string;
  readonly repair: Repair;
}

/** For each set of server profiles, the input and result of each cluster's last placement. */
const placements = new WeakMap<object, Map<string, CachedRepair>>();

/** Placement is slow, and a repair may wait for days, so it is planned again only if its input has changed. */
function plan(
  state: StoreState,
  cluster: StoredCluster,
  failed: ReadonlyMap<NodeAddress, 'failed'>,
  context: ApplyContext,
): Repair {
  const key = JSON.stringify([
    [...failed.keys()],
    [cluster.replicas, cluster.plannedShards, cluster.vacatedProxies],
    cluster.shards.map(({ servers, master, formerReplica }) => [servers, master, formerReplica]),
    listUsableProxies(state, cluster, context).map((proxy) => [
      proxy,
      isInService(state, proxy),
      state.failures.get(proxy.proxyAddress)?.blocked.length,
    ]),
  ]);
  const last = getOrCreate(
    placements,
    context.servers ?? state.proxies,
    () => new Map<string, CachedRepair>(),
  );
  const cached = last.get(cluster.name);
  if (cached?.key === key) return cached.repair;
  const repair = placeRepair(state, cluster, failed, context);
  // Cache only a placement that changes nothing. Any other also depends on the other clusters, which the key omits.
  const planned = cluster.plannedShards ?? cluster.shards;
  const isSame = repair.shards.every(({ servers }, index) =>
    servers.every(({ address }) => hasServer(requireDefined(planned[index]), address)),
  );
  if (isSame) last.set(cluster.name, { key, repair });
  return repair;
}
