// The second step of a failover. A proxy without masters is marked as failed and replaced by a free one, unless it is
// drained, is still awaited (see `replacement-delay.ts`) or may have the only copy of a shard.
//
// If no free proxy is available, the member stays in `failedProxies` and its replacement is retried after every
// mutation. A retry never switches roles, so a failed member has no masters. Only the proxies of chunks are replaced
// as a whole; see `repair-servers.ts` for other clusters. In ordered mode, proxies are neither marked nor replaced.

import { nextEpoch, type NodeAddress } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import { chooseReplacement } from '../placement/place-chunks.ts';
import { isSpare } from '../placement/proxy-pool.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommands,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { joinCluster } from '../state/epoch.ts';
import { dropReports, isDown, isReported, markFailed } from '../state/failure-reports.ts';
import { withMembership, type StoreState } from '../state/model.ts';
import { findBackendStatus } from '../state/proxy-status.ts';
import { isPromoting, replaceReplica } from '../state/shard-record.ts';
import { findMember, hostsMaster, withShards, type Member, type Shard } from '../state/shard.ts';
import { block, formatForceCommand } from './blocked-failover.ts';
import { repairServers } from './repair-servers.ts';
import { isMemberAwaited, postponeReplacement } from './replacement-delay.ts';

type Failover = StoreCommands['failover'];

/** Retries the replacement of members that were failed over while no free proxy was available. */
export function retryReplacements(state: StoreState, context: ApplyContext): StoreStep {
  let next = state;
  const events: StoreEvent[] = [];
  if (state.enableOrderedProxy) return done(state, events);
  for (const cluster of state.clusters.values()) {
    if (cluster.layout !== 'shards') continue;
    const step = repairServers(next, next.clusters.get(cluster.name) ?? cluster, [], context);
    next = step.state;
    events.push(...step.events);
  }
  if (state.failedProxies.size === 0) return done(next, events);
  // This runs after every mutation, so give up as cheaply as possible.
  if (![...state.proxies.values()].some((proxy) => isSpare(state, proxy)))
    return done(next, events);
  for (const address of [...state.failedProxies].toSorted()) {
    const member = findMember(next, address);
    // A failed member with masters was written by a broker with different rules. It needs a failover first.
    if (member?.cluster.layout !== 'chunks' || hostsMaster(member)) continue;
    if (findDownMasterProxy(next, member, context) || member.shards.some(isPromoting)) continue;
    const step = replace(next, member, [], context);
    next = step.state;
    events.push(...step.events);
  }
  return done(next, events);
}

// A coordinator may be acting on a list it read before the proxy registered again, so a free proxy is marked as
// failed only if its reports still reach the quorum.
export function failFreeProxy(
  state: StoreState,
  address: NodeAddress,
  context: ApplyContext,
): StoreStep {
  const wasFailed = state.failedProxies.has(address);
  if (!wasFailed && !isReported(state, address, context)) return done(state, []);
  const failed = markFailed(dropReports(state, address), address, true);
  return done(failed, wasFailed ? [] : [{ kind: 'proxy-failed', address }]);
}

/** Marks a member without masters as failed and replaces it. */
export function failMember(
  state: StoreState,
  member: Member,
  command: Failover,
  context: ApplyContext,
): StoreStep {
  if (state.enableOrderedProxy) return done(state, []);
  const { address, isForced } = command;
  const force = formatForceCommand(command);
  const isDrained = state.proxies.get(address)?.isDrained === true;
  if (isDrained && !isForced && !state.failedProxies.has(address)) {
    const message = `${address} is drained and expected to return; "${force}" replaces it`;
    return block(state, 'DRAINED', message, force);
  }
  const down = findDownMasterProxy(state, member, context);
  if (down !== undefined) {
    const message = `${down} or one of its masters is down too, and ${address} may have the only copy of its data; restart that first`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  if (isForced) return markFailedAndReplace(state, member, [], context);
  // One coordinator may be slow to notice that the proxy is back, and its replicas may be in sync again by then.
  // Registering again removes all reports, so then only the flag tells its request from an operator's.
  const needsQuorum = command.onlyIfDown === true || state.failures.has(address);
  if (needsQuorum && !isDown(state, address, context)) return done(state, []);
  if (member.shards.some(isPromoting)) return done(state, []);
  const unavailable = findUnavailableMaster(member, command);
  if (unavailable !== undefined) {
    const message = `the master ${unavailable.master} is not known to be up, so ${address} may have the only copy of its data; "${force}" would discard that copy`;
    return block(state, 'ONLY_COPY', message, force);
  }
  if (isMemberAwaited(state, member, command, context)) return postponeReplacement(state, member);
  return markFailedAndReplace(state, member, [], context);
}

/** Continues a step that has moved all masters off a member, unless that may still have the only copy of a shard. */
export function failDemotedMember(
  step: StoreStep,
  command: Failover,
  context: ApplyContext,
): StoreStep {
  const member = findMember(step.state, command.address);
  if (member === null || hostsMaster(member) || step.state.enableOrderedProxy) return step;
  const isNeeded =
    member.shards.some(isPromoting) || findUnavailableMaster(member, command) !== undefined;
  if (isNeeded && !command.isForced) return step;
  if (isMemberAwaited(step.state, member, command, context)) return step;
  return markFailedAndReplace(step.state, member, step.events, context);
}

function findDownMasterProxy(
  state: StoreState,
  { shards }: Member,
  context: ApplyContext,
): NodeAddress | undefined {
  return shards.find(({ masterProxy }) => isDown(state, masterProxy, context))?.masterProxy;
}

function findUnavailableMaster({ shards }: Member, { statuses }: Failover): Shard | undefined {
  return shards.find(
    ({ master, masterProxy, hasSlots }) =>
      hasSlots && findBackendStatus(statuses, masterProxy, master)?.isUp !== true,
  );
}

function markFailedAndReplace(
  state: StoreState,
  member: Member,
  events: readonly StoreEvent[],
  context: ApplyContext,
): StoreStep {
  const { address } = member;
  if (state.failedProxies.has(address)) return replace(state, member, events, context);
  return replace(
    markFailed(state, address, true),
    member,
    [...events, { kind: 'proxy-failed', address }, { kind: 'replacement-pending', address }],
    context,
  );
}

function replace(
  state: StoreState,
  member: Member,
  events: readonly StoreEvent[],
  context: ApplyContext,
): StoreStep {
  const { address, cluster } = member;
  if (cluster.layout === 'shards') return replaceServers(state, member, events, context);
  const replacement = chooseReplacement(state, member, context);
  if (typeof replacement === 'string') {
    return rejected(state, 'NO_AVAILABLE_RESOURCE', replacement, events);
  }
  const { proxyAddress: by, nodeAddresses, host } = replacement;
  const version = nextEpoch(state.globalEpoch);
  const oldNodes = state.proxies.get(address)?.nodeAddresses ?? [];
  // Each server is succeeded by the one at the same index.
  const shards = member.shards.flatMap((shard) =>
    shard.replicas
      .filter(({ proxy }) => proxy === address)
      .map((replica) => {
        const successor = requireDefined(nodeAddresses[oldNodes.indexOf(replica.address)]);
        return replaceReplica(shard, replica, { address: successor, proxy: by, host }, version);
      }),
  );
  const proxies = cluster.proxies.map((proxy) => (proxy === address ? by : proxy));
  const freed = withMembership(dropReports(state, address), [address], null);
  const next = joinCluster(freed, { ...withShards(cluster, shards), proxies }, [by]);
  const replaced: StoreEvent = {
    kind: 'proxy-replaced',
    name: cluster.name,
    address,
    replacement: by,
  };
  const remaining = events.filter((event) => event.kind !== 'replacement-pending');
  return done(next, [...remaining, replaced], by);
}

function replaceServers(
  state: StoreState,
  { address, cluster }: Member,
  events: readonly StoreEvent[],
  context: ApplyContext,
): StoreStep {
  const { shortage = null, ...step } = repairServers(state, cluster, [], context);
  if (shortage !== null && findMember(step.state, address)?.shards.length) {
    const message = `cannot replace the servers of ${address}: ${shortage}`;
    return rejected(step.state, 'NO_AVAILABLE_RESOURCE', message, [...events, ...step.events]);
  }
  const remaining = events.filter(({ kind }) => kind !== 'replacement-pending');
  return done(step.state, [...remaining, ...step.events]);
}
