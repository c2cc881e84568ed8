// Failover has two steps. Coordinators repeat the call for as long as the proxy is down.
//
// 1. Promotion (`promotion-ops.ts`). Each of the proxy's masters is replaced by one of its replicas, or
//    by its witness (`recreate-shards.ts`).
// 2. Repair (`repair-ops.ts`). A proxy without masters is replaced, unless it may have the only copy of a shard. That is
//    the case until the new master has reported, so only a forced call or one for untracked shards performs both steps.
//    A coordinator's call also waits for the proxy to return (`replacement-delay.ts`).

import type { ShardServer } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreStep,
  proxyNotFound,
} from '../state/command.ts';
import { isDown } from '../state/failure-reports.ts';
import type { StoreState } from '../state/model.ts';
import { setPinned } from '../state/pinned-masters.ts';
import { findBackendStatus, isReachable } from '../state/proxy-status.ts';
import {
  findDisplacedServer,
  findMember,
  hostsMaster,
  listMasterShards,
  listPeerProxies,
  listShards,
} from '../state/shard.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { forceFailover, listForcedShards } from './force-failover.ts';
import { promoteReplicas } from './promotion-ops.ts';
import { failDemotedMember, failFreeProxy, failMember } from './repair-ops.ts';
import { recreateShards } from './recreate-shards.ts';
import { replaceMasters } from './move-masters.ts';
import { isMemberAwaited, postponeReplacement } from './replacement-delay.ts';

/**
 * Fails over the masters of a proxy, or only `command.node`, or replaces a proxy that has no masters. If the proxy is not
 * reported as down, the request is an operator's choice and no response to a failure, so the new masters are pinned.
 */
export function failover(
  state: StoreState,
  command: StoreCommands['failover'],
  context: ApplyContext,
): StoreStep {
  const { address, node, onlyIfDown } = command;
  const step = promoteOrReplace(state, command, context);
  const member = findMember(state, address);
  const cluster = member && step.state.clusters.get(member.cluster.name);
  if (!cluster || onlyIfDown === true || isDown(state, address, context)) return step;
  const isNamed = (server: ShardServer | null): boolean =>
    server?.proxy === address && server.address === (node ?? server.address);
  const vacated = listShards(cluster).filter((shard) => {
    const before = member.shards.find(({ id }) => id === shard.id);
    if (before === undefined || findDisplacedServer(shard) === null) return false;
    if (shard.master !== before.master) return true;
    // A master that an earlier failure has moved away would return too.
    return step.outcome.ok && isNamed(findDisplacedServer(before));
  });
  return setPinned(state, step, vacated, true);
}

function promoteOrReplace(
  state: StoreState,
  command: StoreCommands['failover'],
  context: ApplyContext,
): StoreStep {
  const { address, node } = command;
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return proxyNotFound(state, address);
  if (node !== null && !proxy.nodeAddresses.includes(node)) {
    return rejected(state, 'INVALID_REQUEST', `node: ${node} is not a server of proxy ${address}`);
  }
  if (proxy.cluster === null) {
    // The proxies of a new installation may be slow to start. Reports keep one unused, and unlike the mark, end once it responds.
    if (command.onlyIfDown === true && state.clusters.size === 0) return done(state, []);
    return node === null ? failFreeProxy(state, address, context) : done(state, []);
  }
  const member = findMember(state, address);
  if (member === null) return clusterNotFound(state, proxy.cluster);
  if (command.forReplacement) {
    const shards = member.shards.filter(({ masterProxy }) => masterProxy !== address);
    if (isMemberAwaited(state, { ...member, shards }, command, context))
      return postponeReplacement(state, member);
  }
  const isRunning = (master: NodeAddress): boolean =>
    isReachable(findBackendStatus(command.statuses, address, master));
  const lost = listMasterShards(member)
    .filter(({ master, replicas }) => replicas.length === 0 && master === (node ?? master))
    .filter(({ master }) => member.cluster.config.recreateLostShards || !isRunning(master));
  const recreated = recreateShards(state, { ...member, shards: lost }, command, context);
  if (
    recreated.state !== state &&
    isMemberAwaited(state, { ...member, shards: lost }, command, context)
  )
    return postponeReplacement(state, member);
  if (recreated.state !== state || (command.isForced && lost.length > 0)) {
    const step =
      recreated.state === state ? replaceMasters(state, member.cluster, lost, context) : recreated;
    if (!step.outcome.ok || node !== null) return step;
    const rest = promoteOrReplace(step.state, command, context);
    return { ...rest, events: [...step.events, ...rest.events] };
  }
  const shards = command.isForced ? listForcedShards(state, member, command, context) : [];
  if (shards.length === 0 && node === null && !hostsMaster(member))
    return failMember(state, member, command, context);
  const step =
    shards.length > 0
      ? forceFailover(state, { ...member, shards }, command)
      : promoteReplicas(state, member, command, context);
  return step.outcome.ok && node === null ? failDemotedMember(step, command, context) : step;
}

/**
 * Returns the proxies whose status must be fetched before `address` is failed over: those that share a shard with it,
 * its witnesses, and the proxy itself if one of its masters could be recreated or may have the best copy. Otherwise
 * that proxy is probably down, and asking it would delay the failover.
 */
export function listProxiesToCheckForFailover(
  state: StoreState,
  address: NodeAddress,
  { node, isForced }: Partial<Pick<StoreCommands['failover'], 'node' | 'isForced'>> = {},
): NodeAddress[] {
  const member = findMember(state, address);
  if (member === null) return [];
  const witnesses = member.shards.flatMap(({ sync }) => sync.witness?.proxy ?? []);
  const own =
    isForced || node || listMasterShards(member).some(({ sync }) => sync.witness) ? [address] : [];
  return [...new Set([...listPeerProxies(member), ...witnesses, ...own])];
}
