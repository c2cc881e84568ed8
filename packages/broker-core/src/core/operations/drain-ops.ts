// Planned switchovers: draining a proxy and balancing a cluster.

import type { StopBlocker, StoredCluster, StoredProxy } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import {
  findServerMisfit,
  getSyncState,
  nextEpoch,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getOrCreate, groupBy } from '@undermoon/runtime';
import {
  canHostMasters,
  canSwitchOver,
  listPromotions,
  promote,
  type Promotion,
} from '../placement/promotion.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
  proxyNotFound,
} from '../state/command.ts';
import { isDamped } from '../state/damping.ts';
import { bumpGlobal } from '../state/epoch.ts';
import { isDown } from '../state/failure-reports.ts';
import { withKey, type StoreState } from '../state/model.ts';
import { isPinned, setPinned } from '../state/pinned-masters.ts';
import { findBackendStatus, type ProxyStatus, type ServerProfiles } from '../state/proxy-status.ts';
import {
  findDisplacedServer,
  findMember,
  hostsMaster,
  listMasterShards,
  listShards,
  type Member,
} from '../state/shard.ts';
import { isPromoting } from '../state/shard-record.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { storeRoleChange } from './migration-ops.ts';
import { toPromotionEvent } from './promotion-ops.ts';
import { moveMasters } from './move-masters.ts';
import { findProfile } from '../placement/proxy-pool.ts';

/**
 * Drains a proxy so that it can be stopped: promotes a replica of each of its masters, and excludes it from placement.
 * Changes nothing unless each master has a replica that is in sync, or the cluster has no replicas.
 */
export function drain(
  state: StoreState,
  command: StoreCommands['drain'],
  context: ApplyContext,
): StoreStep {
  const { address, graceSeconds, owner } = command;
  const step = handOverMasters(state, command, context);
  const [before, after] = [state, step.state].map(({ proxies }) => proxies.get(address));
  if (after?.isDrained !== true || (before?.isDrained && !replacesDrain(before, command)))
    return step;
  const proxy = {
    ...omitDrainTerms(after),
    ...(graceSeconds !== undefined && {
      drainedUntil: Math.ceil(context.nowSeconds) + graceSeconds,
    }),
    ...(owner !== undefined && { drainOwner: owner }),
  };
  const next = { ...step.state, proxies: withKey(step.state.proxies, address, proxy) };
  return { ...step, state: before?.isDrained ? bumpGlobal(next) : next };
}

/**
 * Checks whether a request replaces the owner and the deadline of an existing drain. A procedure never takes over an
 * operator's drain, which has no owner, and a grace period never limits a drain that has none.
 */
function replacesDrain(
  { drainOwner, drainedUntil }: StoredProxy,
  { owner, graceSeconds }: StoreCommands['drain'],
): boolean {
  if (drainedUntil !== undefined) return owner === undefined || drainOwner !== undefined;
  return drainOwner !== undefined && owner === undefined && graceSeconds === undefined;
}

function omitDrainTerms(proxy: StoredProxy): StoredProxy {
  const { drainedUntil: _until, drainOwner: _owner, ...rest } = proxy;
  return rest;
}

// Coordinators ask every second.
const limitedDrains = new WeakMap<StoreState['proxies'], readonly StoredProxy[]>();

/** Lists the drained proxies whose grace period is over. */
export function listExpiredDrains({ proxies }: StoreState, context: ApplyContext): StoredProxy[] {
  return getOrCreate(limitedDrains, proxies, () =>
    [...proxies.values()].filter(({ drainedUntil }) => drainedUntil !== undefined),
  ).filter(({ drainedUntil = Infinity }) => drainedUntil <= context.nowSeconds);
}

/** Undrains those proxies. One that is still down is then replaced like any other. */
export function expireDrains(state: StoreState, context: ApplyContext): StoreStep {
  return listExpiredDrains(state, context).reduce(
    (step, { proxyAddress }) => setDrained(step.state, proxyAddress, false, step.events),
    done(state, []),
  );
}

function handOverMasters(
  state: StoreState,
  { address, statuses, isStepwise }: StoreCommands['drain'],
  context: ApplyContext,
): StoreStep {
  if (!state.proxies.has(address)) return proxyNotFound(state, address);
  const member = findMember(state, address);
  if (member === null || !hostsMaster(member)) return setDrained(state, address, true);
  const { cluster } = member;
  if (cluster.replicas === 0) return drainByMoving(state, member, context);
  const promotions: Promotion[] = [];
  for (const shard of listMasterShards(member)) {
    const available = listPromotions(shard).filter(({ replica }) =>
      canHostMasters(state, replica.proxy),
    );
    const [first] = available;
    if (first === undefined) {
      const proxies = shard.replicas.map(
        ({ proxy }) => `proxy ${proxy} is drained, down or accepts no clients`,
      );
      const message = `no replica can take over shard ${shard.id}: ${proxies.join(', and ') || 'it has none'}`;
      return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
    }
    const ready = available.filter((each) => findDrainBlocker(each, statuses) === null);
    const stable = ready.find(({ replica }) => !isDamped(state, replica.proxy, context));
    promotions.push(stable ?? ready[0] ?? first);
  }
  const [blocker] = promotions.flatMap((each) => findDrainBlocker(each, statuses) ?? []);
  if (blocker !== undefined) return rejected(state, 'PROXY_NOT_SYNC', blocker);
  const due = isStepwise ? promotions.slice(0, 1) : promotions;
  const changed = promote(cluster, due, statuses, nextEpoch(state.globalEpoch));
  const moved = storeRoleChange(state, cluster, changed);
  const events = due.map((each) => toPromotionEvent(cluster, each));
  return due.length < promotions.length
    ? done(moved, events)
    : setDrained(moved, address, true, events);
}

/** Says why a master must not stop yet, because this replica could not take its place, or returns `null`. */
function findDrainBlocker(promotion: Promotion, statuses: readonly ProxyStatus[]): string | null {
  const { shard, replica } = promotion;
  const status = findBackendStatus(statuses, replica.proxy, replica.address);
  if (status?.needsUpgrade)
    return `proxy ${replica.proxy} must be upgraded before it can take over ${shard.master}`;
  if (!canSwitchOver(promotion, statuses))
    return `the replica ${replica.address} is not in sync with ${shard.master}`;
  return status?.isAofIncomplete
    ? `the replica ${replica.address} is still writing its AOF, and would lose new writes in a crash`
    : null;
}

/** Returns those reasons of `findStopBlocker` that follow from the metadata alone. */
export function findHandoverBlocker(state: StoreState, address: NodeAddress): StopBlocker | null {
  const member = findMember(state, address);
  const shards = member?.shards ?? [];
  const mastered = shards.find(({ masterProxy }) => masterProxy === address);
  if (mastered) {
    const message = `${mastered.master} is still a master, or its switchover was reversed. Run "undermoon status", and drain it again`;
    return { reason: 'has-masters', message };
  }
  if (state.proxies.get(address)?.isDrained !== true)
    return { reason: 'not-drained', message: `proxy ${address} is not drained` };
  // In a cluster without replicas, a former master grants a lease until it has left its shard.
  const pending = shards.find((shard) => isPromoting(shard) || member?.cluster.replicas === 0);
  if (pending) {
    const message = `the switchover to ${pending.master} has not finished, so the old master is still needed. Run "undermoon status" to see why`;
    return { reason: 'taking-over', message };
  }
  return null;
}

/**
 * Says why the host of a proxy must keep running, or returns `null`. The reasons that risk no data come last, because
 * callers may give up on them.
 * @param statuses Those of `listProxiesToCheckForStop`, fetched for this decision.
 */
export function findStopBlocker(
  state: StoreState,
  address: NodeAddress,
  statuses: readonly ProxyStatus[],
  context: ApplyContext,
): StopBlocker | null {
  const handover = findHandoverBlocker(state, address);
  if (handover !== null) return handover;
  const member = findMember(state, address);
  const shards = member?.shards ?? [];
  const own = shards.flatMap(({ replicas }) => replicas.filter(({ proxy }) => proxy === address));
  // The shards in which this host has an in-sync replica, or the best that is left.
  const backed = shards.filter(
    ({ sync }) =>
      getSyncState(sync) === 'out-of-sync' ||
      sync.inSync.some(({ node }) => own.some((each) => each.address === node)),
  );
  for (const { master, masterProxy, replicas, sync } of backed) {
    const isMasterUp = findBackendStatus(statuses, masterProxy, master)?.isUp === true;
    if (!isMasterUp && !isDown(state, address, context)) {
      const message = `${address} is drained, but has a replica of ${master}, which is not known to be up. Keep it running, and run "undermoon status"`;
      return { reason: 'last-replica', message };
    }
    const behind = replicas.find(
      ({ proxy }) => proxy !== address && !isDown(state, proxy, context),
    );
    if (behind && sync.inSync.length === 1) {
      const message = `${address} is drained, but has the only replica of ${master} that is in sync. Keep it running until ${behind.address} has caught up`;
      return { reason: 'last-replica', message };
    }
  }
  // The record can list a former master as in sync before it follows its successor. A missing status proves nothing,
  // unless the coordinators have found the proxy down.
  const demoting = own.find((server) => {
    const status = findBackendStatus(statuses, address, server.address);
    return status ? status.master === null || status.mayBeMaster : !isDown(state, address, context);
  });
  if (demoting)
    return { reason: 'demoting', message: `${demoting.address} may still run as a master` };
  const needy = backed.find(({ sync }) => sync.inSync.length === 1);
  if (!needy || member?.cluster.config.durability !== 'replicated_strict') return null;
  const message = `${needy.master} rejects writes while ${address} is down, because the durability is replicated_strict and no other replica is in sync`;
  return { reason: 'blocks-writes', message };
}

/** Lists a proxy and those with the masters of its shards. */
export function listProxiesToCheckForStop(state: StoreState, address: NodeAddress): NodeAddress[] {
  return [address, ...(findMember(state, address)?.shards ?? []).map((one) => one.masterProxy)];
}

/** Starts to move the masters to free servers. The drain succeeds once the proxy has none left. */
function drainByMoving(state: StoreState, member: Member, context: ApplyContext): StoreStep {
  const { address, cluster } = member;
  if (isDown(state, address, context)) {
    const message = `${address} or one of its masters is down, and no replica has their data; start it, or give up the data with "undermoon proxy failover ${address} --force"`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  const drained = setDrained(state, address, true);
  const shards = listMasterShards(member);
  const step = moveMasters(drained.state, cluster, shards, context);
  if (!step.outcome.ok) return { ...step, state };
  const planned = step.state.clusters.get(cluster.name)?.plannedShards ?? [];
  const down = planned
    .flatMap(({ id, servers }) => (shards.some((each) => each.id === id) ? servers : []))
    .find(({ proxy }) => isDown(state, proxy, context));
  if (down !== undefined) {
    const message = `the masters of ${address} cannot move while ${down.proxy} is down; run "undermoon status", and drain again`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  const message = `the masters of ${address} have no replicas, and are being copied to free servers`;
  return rejected(step.state, 'PROXY_NOT_SYNC', message, [...drained.events, ...step.events]);
}

/**
 * Moves masters back to their preferred servers, if both proxies are healthy. Shards where that server is not in sync,
 * or whose master could not follow it, are skipped and named in the returned error; the others are still balanced.
 */
export function balance(
  state: StoreState,
  { name, statuses, isForced, isStepwise, skipDamped }: StoreCommands['balance'],
  context: ApplyContext,
): StoreStep {
  const { servers = {} } = context;
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const behind: NodeAddress[] = [];
  const misfits: string[] = [];
  const returns = listReturns(state, cluster).filter(
    ({ shard, replica }) =>
      !skipDamped || !(isDamped(state, replica.proxy, context) || isPinned(state, shard)),
  );
  // Moving only one of two masters that have swapped their proxies would put both on the same host.
  const groups = groupBy(returns, ({ shard, replica }) =>
    [shard.masterProxy, replica.proxy].toSorted().join(),
  );
  const promotions = [...groups.values()].flatMap((group) => {
    if (isForced) return group;
    const blocked = group.filter((each) => !canSwitchOver(each, statuses));
    behind.push(...blocked.map(({ replica }) => replica.address));
    if (blocked.length > 0) return [];
    const [misfit] = group.flatMap((each) => describeMisfit(state, each, servers) ?? []);
    if (misfit === undefined) return group;
    misfits.push(misfit);
    return [];
  });
  const isSame = promotions.length === 0;
  const due = isStepwise ? promotions.slice(0, 1) : promotions;
  const balanced = promote(cluster, due, statuses, nextEpoch(state.globalEpoch));
  const next = isSame ? state : storeRoleChange(state, cluster, balanced);
  if (due.length < promotions.length) return done(next, []);
  const events: StoreEvent[] = isSame ? [] : [{ kind: 'cluster-balanced', name }];
  if (behind.length === 0 && misfits.length > 0) {
    const message = `masters not moved because their servers could not sync as replicas; upgrade them first: ${misfits.slice(0, 5).join(', ')}`;
    return rejected(next, 'VERSIONS_DIFFER', message, events);
  }
  if (behind.length === 0) return done(next, events);
  const message = `replicas not promoted because they are not in sync: ${behind.slice(0, 5).join(', ')}`;
  return rejected(next, 'PROXY_NOT_SYNC', message, events);
}

/** Returns the proxies whose status must be fetched before a cluster is balanced. */
export function listProxiesToCheckForBalance(state: StoreState, name: ClusterName): NodeAddress[] {
  const cluster = state.clusters.get(name);
  return cluster === undefined
    ? []
    : listReturns(state, cluster).map(({ replica }) => replica.proxy);
}

/** Lists the promotions that would give shards their preferred masters again, between healthy proxies. */
export function listReturns(state: StoreState, cluster: StoredCluster): Promotion[] {
  return listShards(cluster).flatMap((shard) => {
    const replica = findDisplacedServer(shard);
    if (replica === null) return [];
    const isHealthy = [shard.masterProxy, replica.proxy].every((each) =>
      canHostMasters(state, each),
    );
    return isHealthy ? [{ shard, replica }] : [];
  });
}

/** Says why the current master could not replicate its successor, or returns `null` if it can. */
function describeMisfit(
  state: StoreState,
  { shard, replica }: Promotion,
  profiles: ServerProfiles,
): string | null {
  const [demoted, promoted] = [getMaster(shard), replica].map((each) =>
    findProfile(state, each, profiles),
  );
  const misfit = demoted && promoted && findServerMisfit(demoted, promoted, true);
  return misfit ? `${shard.masterProxy} (${misfit})` : null;
}

/** Returns the proxies whose status must be fetched before `address` is drained. */
export function listProxiesToCheckForDrain(
  state: StoreState,
  address: NodeAddress,
): readonly NodeAddress[] {
  const member = findMember(state, address);
  const replicas = member === null ? [] : listMasterShards(member).flatMap((each) => each.replicas);
  return [...new Set(replicas.map(({ proxy }) => proxy))];
}

/** Allows a proxy to host masters again, which it gets when its cluster is balanced. Without an owner, this also ends its damping, and the pins that keep masters from it. */
export function undrain(state: StoreState, command: StoreCommands['undrain']): StoreStep {
  const { address, owner } = command;
  const shards = owner === undefined ? (findMember(state, address)?.shards ?? []) : [];
  const away = shards.filter((shard) => findDisplacedServer(shard)?.proxy === address);
  return setPinned(state, endDrain(state, command), away, false);
}

function endDrain(state: StoreState, { address, owner }: StoreCommands['undrain']): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return proxyNotFound(state, address);
  if (owner !== undefined && owner !== proxy.drainOwner) return done(state, []);
  const { clientOutage, damping, ...fields } = proxy;
  const isRecovering = clientOutage?.phase === 'recovering';
  if (!isRecovering && damping === undefined) return setDrained(state, address, false);
  const trusted = {
    ...fields,
    ...(damping && owner !== undefined && { damping }),
    ...(clientOutage && !isRecovering && { clientOutage }),
  };
  const next = bumpGlobal({ ...state, proxies: withKey(state.proxies, address, trusted) });
  return setDrained(next, address, false, isRecovering ? [{ kind: 'proxy-usable', address }] : []);
}

export function drainedProxies(state: StoreState): NodeAddress[] {
  return [...state.proxies.values()]
    .filter(({ isDrained }) => isDrained)
    .map(({ proxyAddress }) => proxyAddress)
    .toSorted();
}

function setDrained(
  state: StoreState,
  address: NodeAddress,
  isDrained: boolean,
  events: readonly StoreEvent[] = [],
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined || proxy.isDrained === isDrained) return done(state, events);
  const proxies = withKey(state.proxies, address, { ...omitDrainTerms(proxy), isDrained });
  const kind = isDrained ? 'proxy-drained' : 'proxy-undrained';
  return done(bumpGlobal({ ...state, proxies }), [...events, { kind, address }]);
}
