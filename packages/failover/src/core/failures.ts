// Derives from the probes what has failed. Whether a replica may be promoted is the broker's decision.

import {
  getReplicaState,
  hasServerFailed,
  isShardMaster,
  type ClusterName,
  type NodeAddress,
  type NodeMeta,
  type ReplPeer,
  type ServerHealth,
} from '@undermoon/cluster-meta';
import { findCluster } from './broker-view.ts';
import { getHeartbeat, hasFailed, isAlive } from './detector.ts';
import { countServedSlots } from './documents.ts';
import type { Outage } from './effect.ts';
import type { FailoverScope } from './failure-handler.ts';
import type { CoordinatorState } from './state.ts';

/** The time for a master to have its replicas marked as lagging, and for its failover, as a multiple of `leaseMs`. */
const SOLO_MARGIN_LEASES = 3;

/** Lists the proxies that need a failover, each with what is to be failed over. */
export function findFailures(
  state: CoordinatorState,
  at: number,
): ReadonlyMap<NodeAddress, readonly FailoverScope[]> {
  const failures = new Map<NodeAddress, readonly FailoverScope[]>();
  for (const [address, target] of state.detector.targets) {
    const isDown = hasFailed(target, state.settings, at);
    const scopes = isDown
      ? ['proxy' as const]
      : [
          ...new Set([
            ...findServerFailures(state, address),
            ...listIsolatedMasters(state, address).filter(
              (master) => at >= (state.isolatedDeadlines.get(master) ?? Infinity),
            ),
          ]),
        ];
    if (scopes.length > 0) failures.set(address, scopes);
  }
  return failures;
}

/** Updates `isolatedDeadlines`. Called on every tick, with the time for which this process was stalled. */
export function trackIsolatedMasters(
  state: CoordinatorState,
  at: number,
  lateMs: number,
): CoordinatorState {
  const isolatedDeadlines = new Map<NodeAddress, number>();
  for (const address of state.broker.laggingByProxy.keys()) {
    // The master goes solo after `failover_max_loss`, and can then no longer be failed over.
    const maxLossMs = (findCluster(state.broker, address)?.config.failoverMaxLoss ?? 0) * 1000;
    const waitMs = Math.min(
      state.settings.deadlines.linkSilentMs,
      maxLossMs - SOLO_MARGIN_LEASES * state.settings.leaseMs,
    );
    for (const master of listIsolatedMasters(state, address)) {
      const deadline = state.isolatedDeadlines.get(master);
      isolatedDeadlines.set(master, deadline === undefined ? at + waitMs : deadline + lateMs);
    }
  }
  return { ...state, isolatedDeadlines };
}

/** Describes one of the results of `findFailures`. */
export function describeOutage(
  state: CoordinatorState,
  address: NodeAddress,
  scope: FailoverScope,
  at: number,
): Outage {
  const unhealthy = listUnhealthyServers(state, address);
  const master = unhealthy.find(({ node }) => node === scope);
  const silentMs = at - (state.detector.targets.get(address)?.waitingSince ?? at);
  const longestMs = Math.max(0, silentMs, ...unhealthy.map(({ downForMs }) => downForMs));
  const isChunk = findCluster(state.broker, address)?.layout !== 'shards';
  return {
    downForMs: Math.ceil(master?.downForMs ?? longestMs),
    forReplacement: isChunk && scope !== 'proxy' && master === undefined,
  };
}

/** Returns the servers of a live proxy that have a problem, however recent. */
export function listUnhealthyServers(
  state: CoordinatorState,
  address: NodeAddress,
): readonly ServerHealth[] {
  const servers = getHeartbeat(state.detector, address)?.servers ?? [];
  return servers.filter(({ problem }) => problem !== null);
}

/** Returns the masters of a live proxy that have been down for long enough to be failed over. */
export function listDownMasters(
  state: CoordinatorState,
  address: NodeAddress,
): readonly NodeAddress[] {
  return listUnhealthyServers(state, address)
    .filter(({ problem }) => problem !== 'write-error')
    .filter((server) => hasLasted(state, server))
    .map(({ node }) => node)
    .filter((node) => listMasters(state, address).some((master) => master.address === node));
}

/** Checks whether a live proxy reports that this replica has completed a sync. */
export function hasSynced(state: CoordinatorState, proxy: NodeAddress, node: NodeAddress): boolean {
  const servers = getHeartbeat(state.detector, proxy)?.servers ?? [];
  return servers.some((server) => server.node === node && server.hasSynced);
}

/**
 * Returns a function that counts the unserved slots on the other proxies of a proxy's cluster. This includes slots
 * whose failover is blocked.
 */
export function createDownSlotCounter(state: CoordinatorState): (address: NodeAddress) => number {
  const own = new Map<NodeAddress, number>();
  const all = new Map<ClusterName | undefined, number>();
  for (const [address, { health }] of state.detector.targets) {
    const nodes = health === 'down' ? [null] : listDownMasters(state, address);
    const cluster = nodes.length === 0 ? null : findCluster(state.broker, address);
    if (cluster === null) continue;
    const count = nodes.reduce((sum, node) => sum + countServedSlots(cluster, address, node), 0);
    own.set(address, count);
    all.set(cluster.name, (all.get(cluster.name) ?? 0) + count);
  }
  return (address) =>
    (all.get(state.broker.clusterByProxy.get(address)) ?? 0) - (own.get(address) ?? 0);
}

function findServerFailures(
  state: CoordinatorState,
  address: NodeAddress,
): readonly FailoverScope[] {
  const unhealthy = listUnhealthyServers(state, address);
  if (unhealthy.length === 0) return [];
  // While the cluster documents are being read, a member would look like a spare.
  const clusterName = state.broker.clusterByProxy.get(address) ?? null;
  if (state.sync.entries.get(address)?.desired?.clusterName !== clusterName) return [];
  const { silentMs, serverBusyMs } = state.settings.deadlines;
  const masters = listMasters(state, address);
  // Outside chunks, the broker itself replaces a replica that stays down, and leaves its proxy in service.
  const replaceable = findCluster(state.broker, address)?.layout === 'shards' ? [] : unhealthy;
  if (masters.length === 0) {
    // No client is waiting for these servers.
    return replaceable.some((server) => hasLasted(state, server, silentMs)) ? ['proxy'] : [];
  }
  const down = listDownMasters(state, address);
  if (state.broker.isLegacy === false) {
    // Replacing a replica moves the master next to it, so a restart gets time.
    const hasFailedReplica = replaceable.some(
      (server) =>
        masters.every((master) => master.address !== server.node) &&
        hasLasted(state, server, serverBusyMs),
    );
    const isReplaced = hasFailedReplica && hasSpare(state);
    return [...new Set([...down, ...listSwitchovers(state, masters, unhealthy, isReplaced)])];
  }
  if (down.length === 0) return [];
  // The broker of undermoon 0.6.2 moves all masters of the proxy, and checks nothing.
  const isReplaceable = ({ peers: [peer] }: NodeMeta): boolean =>
    peer !== undefined &&
    !state.broker.failed.has(peer.proxyAddress) &&
    listUnhealthyServers(state, peer.proxyAddress).length === 0 &&
    hasSynced(state, peer.proxyAddress, peer.nodeAddress);
  return masters.every(isReplaceable) ? ['proxy'] : [];
}

/**
 * Returns the running masters of a proxy that should hand over to their replicas: those that cannot write, and all of
 * them if a spare can replace a failed replica next to them, since only a proxy without masters is replaced. The
 * replica must be healthy and in sync, so nothing is lost, and a master does not move back to a server that has failed.
 */
function listSwitchovers(
  state: CoordinatorState,
  masters: readonly NodeMeta[],
  unhealthy: readonly ServerHealth[],
  isReplaced: boolean,
): readonly NodeAddress[] {
  const isDue = ({ address, sync }: NodeMeta, replica: ReplPeer): boolean => {
    if (getReplicaState(sync, replica.nodeAddress) !== 'in-sync') return false;
    if (!hasSynced(state, replica.proxyAddress, replica.nodeAddress)) return false;
    const others = listUnhealthyServers(state, replica.proxyAddress);
    if (isReplaced && others.length === 0) return true;
    const own = unhealthy.find(({ node }) => node === address);
    const cannotWrite = own?.problem === 'write-error' && hasLasted(state, own);
    return cannotWrite && others.every(({ node }) => node !== replica.nodeAddress);
  };
  return masters
    .filter((master) => master.peers.some((replica) => isDue(master, replica)))
    .map(({ address }) => address);
}

/**
 * Returns the masters of a proxy that hear from none of their replicas, although two of those are healthy. The master
 * is then the likely culprit. Only the replicated modes fail it over, because they block writes meanwhile and lose none.
 */
function listIsolatedMasters(state: CoordinatorState, address: NodeAddress): NodeAddress[] {
  const lagging = state.broker.laggingByProxy.get(address) ?? [];
  const isHealthy = ({ proxyAddress, nodeAddress }: ReplPeer): boolean =>
    isAlive(state.detector, proxyAddress) &&
    listUnhealthyServers(state, proxyAddress).every(({ node }) => node !== nodeAddress);
  return lagging
    .filter(({ peers, sync }) => {
      const healthy = peers.filter(isHealthy);
      const hasSuccessor = healthy.some(
        ({ nodeAddress }) => getReplicaState(sync, nodeAddress) === 'lagging',
      );
      return (
        hasSuccessor &&
        healthy.length >= 2 &&
        findCluster(state.broker, address)?.config.durability !== 'async'
      );
    })
    .map((master) => master.address);
}

function hasSpare(state: CoordinatorState): boolean {
  const { registered, clusterByProxy, failed } = state.broker;
  return registered.some(
    (proxy) =>
      !clusterByProxy.has(proxy) &&
      !failed.has(proxy) &&
      isAlive(state.detector, proxy) &&
      listUnhealthyServers(state, proxy).length === 0,
  );
}

function hasLasted({ settings }: CoordinatorState, server: ServerHealth, minMs = 0): boolean {
  return hasServerFailed(server, settings.deadlines) && server.downForMs >= minMs;
}

function listMasters({ broker }: CoordinatorState, address: NodeAddress): readonly NodeMeta[] {
  const nodes = findCluster(broker, address)?.nodes ?? [];
  return nodes.filter((node) => node.proxyAddress === address && isShardMaster(node));
}
