// A replacement copies a whole shard, while a server that returns usually needs only the writes that it has missed. So
// every automatic replacement waits, like Elasticsearch's delayed allocation. Meanwhile its proxy is only reported and
// not marked as failed, so it is back in service as soon as the coordinators withdraw their reports.
//
// The start of an outage is stored with the reports or measured by the server's proxy, so it survives a change of leader.

import type { AwaitedServer, ShardServer, StoredCluster } from '@undermoon/broker-api';
import { getReplicaState, type NodeAddress } from '@undermoon/cluster-meta';
import type { ApplyContext, StoreCommands, StoreStep } from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import type { StoreState } from '../state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../state/proxy-status.ts';
import { listShards, type Member, type Shard } from '../state/shard.ts';
import { block } from './blocked-failover.ts';

/** A server that is down, and what is known about that. */
export interface ServerOutage {
  readonly cluster: StoredCluster;
  /** `undefined` if the server is only planned. */
  readonly shard: Shard | undefined;
  readonly server: ShardServer;
  readonly statuses: readonly ProxyStatus[];
  /** How long the coordinator that requests the replacement has seen the outage. */
  readonly downForMs?: number | undefined;
}

/** Checks whether a server that is down still keeps its place. */
export function isAwaited(state: StoreState, outage: ServerOutage, context: ApplyContext): boolean {
  const { server, statuses, downForMs } = outage;
  const delayMs = getDelayMs(state, outage, context);
  // A silent proxy has used up the failure timeout before it is reported. A longer delay does not rely on one coordinator.
  const measuredMs =
    delayMs <= context.failureTimeoutMs && downForMs !== undefined
      ? downForMs
      : findBackendStatus(statuses, server.proxy, server.address)?.downForMs;
  if (measuredMs !== undefined) return measuredMs < delayMs;
  const since = findOutageStart(state, server, outage.shard) ?? context.nowSeconds;
  return delayMs > 0 && context.nowSeconds < getDueTime(since, delayMs);
}

/** Checks whether a request to replace the member's servers in `member.shards` must wait. An administrator's never does. */
export function isMemberAwaited(
  state: StoreState,
  { address, cluster, shards }: Member,
  { onlyIfDown, isForced, statuses, downForMs }: StoreCommands['failover'],
  context: ApplyContext,
): boolean {
  if (onlyIfDown !== true || isForced || state.failedProxies.has(address)) return false;
  return shards.some((shard) =>
    shard.servers.some(
      (server) =>
        server.proxy === address &&
        isAwaited(state, { cluster, shard, server, statuses, downForMs }, context),
    ),
  );
}

/** Rejects a coordinator's request, which it repeats for as long as the outage lasts. */
export function postponeReplacement(state: StoreState, { address }: Member): StoreStep {
  const command = `undermoon proxy failover ${address}`;
  const message = `the servers of ${address} keep their place for now, in case they return; "${command}" replaces them at once`;
  return block(state, 'AWAITED', message, command);
}

/** Lists the servers that may be down, with the time for which they keep their place if so. */
export function listAwaitedServers(state: StoreState, context: ApplyContext): AwaitedServer[] {
  if (state.enableOrderedProxy) return [];
  return [...state.clusters.values()].flatMap((cluster) =>
    listShards(cluster).flatMap((shard) =>
      shard.replicas.flatMap((server) => {
        const { address: node, proxy } = server;
        const since = findOutageStart(state, server, shard);
        if (state.failedProxies.has(proxy) || state.proxies.get(proxy)?.isDrained) return [];
        if (since === undefined && getReplicaState(shard.sync, node) === 'in-sync') return [];
        const delayMs = getDelayMs(state, { cluster, shard, server, statuses: [] }, context);
        return [{ node, delayMs, until: since === undefined ? null : getDueTime(since, delayMs) }];
      }),
    ),
  );
}

/** Lists the proxies that other operations need not wait for: failed ones, and reported ones that have no master here. */
export function listAbsentProxies(state: StoreState, cluster: StoredCluster): Set<NodeAddress> {
  const serving = new Set(listShards(cluster).map(({ masterProxy }) => masterProxy));
  const awaited = [...state.failures.keys()].filter((proxy) => !serving.has(proxy));
  return new Set([...state.failedProxies, ...awaited]);
}

/** Waits only for the failure timeout if there is no data to keep, or if the shard rejects commands meanwhile. */
function getDelayMs(
  state: StoreState,
  { cluster, shard, server, statuses }: ServerOutage,
  context: ApplyContext,
): number {
  const { replacementDelayMs, failureTimeoutMs } = context;
  const isOtherReplicaUp = ({ address, proxy }: ShardServer): boolean => {
    const status = findBackendStatus(statuses, proxy, address);
    const isUp = status ? status.downForMs === undefined : !isDown(state, proxy, context);
    return address !== server.address && isUp;
  };
  const isUrgent =
    shard?.hasSlots !== true ||
    shard.replicas.length === 0 ||
    (cluster.config.durability === 'replicated_strict' && !shard.replicas.some(isOtherReplicaUp));
  return isUrgent ? Math.min(failureTimeoutMs, replacementDelayMs) : replacementDelayMs;
}

/** The reports about a proxy can be older than this outage, because they also cover each of its masters. */
function findOutageStart(
  state: StoreState,
  { proxy }: ShardServer,
  shard: Shard | undefined,
): number | undefined {
  const since = state.failures.get(proxy)?.since;
  return since === undefined ? undefined : Math.max(since, shard?.leftSyncAt ?? since);
}

/** Adds a second, because `since` is rounded down. */
function getDueTime(since: number, delayMs: number): number {
  return since + Math.ceil(delayMs / 1000) + 1;
}
