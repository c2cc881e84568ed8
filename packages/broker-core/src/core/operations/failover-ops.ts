// Failover has two steps. Coordinators repeat the call for as long as the proxy is down.
//
// 1. Promotion. Each of the proxy's masters is replaced by its replica if the promotion rule allows it. Otherwise the
//    shard keeps its master, and the reason is stored with the proxy's failure reports (FAILOVER_BLOCKED).
// 2. Replacement. A proxy without masters is marked as failed and replaced by a free one, unless it is drained or may
//    have the only copy of a shard. That is the case until the new master has reported, so only a forced call or one
//    for untracked shards performs both steps.
//
// If no free proxy is available, the member stays in `failedProxies` and its replacement is retried after every
// mutation. A retry never switches roles, so a failed member has no masters. In ordered mode, proxies are neither
// marked nor replaced.

import {
  DEFAULT_WEIGHT,
  type BlockedFailover,
  type BlockedReasonCode,
  type BlockedReason,
  type Chunk,
  type StoredProxy,
} from '@undermoon/broker-api';
import { findMisfit, getReleaseKey, nextEpoch, type NodeAddress } from '@undermoon/cluster-meta';
import { isSpare } from '../placement/allocate.ts';
import {
  findLaggingBlocker,
  findPromotionBlocker,
  promote,
  type PromotionBlocker,
} from '../placement/promotion.ts';
import { chooseReplacement, findFormerPartner } from '../placement/replacement.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { joinCluster } from '../state/epoch.ts';
import {
  dropReports,
  isDown,
  isReported,
  markBlocked,
  markFailed,
} from '../state/failure-reports.ts';
import {
  compareText,
  findMember,
  getPartner,
  hostsMaster,
  otherHalf,
  withChunk,
  withEntry,
  withMembership,
  type MemberPosition,
  type StoreState,
} from '../state/model.ts';
import { findBackendStatus } from '../state/proxy-status.ts';
import {
  createOutOfSync,
  listMasterShards,
  listShards,
  mapTrackedShards,
  type Shard,
} from '../state/shard.ts';
import { clusterNotFound } from './cluster-ops.ts';
import { storeRoleChange } from './migration-ops.ts';

type Failover = Extract<StoreCommand, { kind: 'failover' }>;

/** Fails over the masters of a proxy, or only `command.node`, or replaces a proxy that has no masters. */
export function failover(state: StoreState, command: Failover, context: ApplyContext): StoreStep {
  const { address, node } = command;
  const proxy = state.proxies.get(address);
  if (proxy === undefined) {
    return rejected(state, 'PROXY_NOT_FOUND', `proxy ${address} is not registered`);
  }
  if (node !== null && !proxy.nodeAddresses.includes(node)) {
    return rejected(state, 'INVALID_REQUEST', `node: ${node} is not a server of proxy ${address}`);
  }
  if (proxy.cluster === null) {
    return node === null ? failFreeProxy(state, address, context) : done(state, []);
  }
  const member = findMember(state, address);
  if (member === null) return clusterNotFound(state, proxy.cluster);
  if (node === null && !hostsMaster(member)) return failMember(state, member, command, context);
  const step = promoteReplicas(state, member, command, context);
  if (!step.outcome.ok || node !== null || state.enableOrderedProxy) return step;
  const { chunk } = findMember(step.state, address) ?? member;
  const isNeeded = isPromoting(chunk) || findUnavailableMaster(chunk, command) !== undefined;
  if (isNeeded && !command.isForced) return step;
  return markFailedAndReplace(step.state, address, step.events, context);
}

/** Returns the proxies whose status must be fetched before `address` is failed over. That is only its partner. */
export function listProxiesToCheckForFailover(
  state: StoreState,
  address: NodeAddress,
): NodeAddress[] {
  const member = findMember(state, address);
  return member === null ? [] : [getPartner(member)];
}

/** Lists the blocked failovers, sorted by master. */
export function listBlockedFailovers(state: StoreState): BlockedFailover[] {
  const failovers: BlockedFailover[] = [];
  for (const [address, { blocked }] of state.failures) {
    const member = blocked.length === 0 ? null : findMember(state, address);
    if (member === null) continue;
    for (const reason of blocked) {
      const shard = listMasterShards(member).find(({ master }) => master === reason.node);
      if (shard === undefined) continue;
      const cluster = member.cluster.name;
      failovers.push({ address, cluster, survivor: shard.replicaProxy, ...reason });
    }
  }
  return failovers.toSorted((left, right) => compareText(left.node, right.node));
}

/** Retries the replacement of members that were failed over while no free proxy was available. */
export function retryReplacements(state: StoreState, context: ApplyContext): StoreStep {
  let next = state;
  const events: StoreEvent[] = [];
  if (state.enableOrderedProxy || state.failedProxies.size === 0) return done(state, events);
  const hasFree = [...state.proxies.values()].some((proxy) => isSpare(state, proxy));
  for (const address of [...state.failedProxies].toSorted()) {
    const member = findMember(next, address);
    // A failed half with masters was written by a broker with different rules. It needs a failover first.
    if (member === null || hostsMaster(member)) continue;
    // This runs after every mutation, so skip halves that cannot be replaced as cheaply as possible.
    if (!hasFree || isDown(next, getPartner(member), context)) continue;
    if (isPromoting(member.chunk)) continue;
    const step = replace(next, address, [], context);
    next = step.state;
    events.push(...step.events);
  }
  return done(next, events);
}

// A coordinator may be acting on a list it read before the proxy registered again, so a free proxy is marked as
// failed only if its reports still reach the quorum.
function failFreeProxy(state: StoreState, address: NodeAddress, context: ApplyContext): StoreStep {
  const wasFailed = state.failedProxies.has(address);
  if (!wasFailed && !isReported(state, address, context)) return done(state, []);
  const failed = markFailed(dropReports(state, address), address, true);
  return done(failed, wasFailed ? [] : [{ kind: 'proxy-failed', address }]);
}

function promoteReplicas(
  state: StoreState,
  member: MemberPosition,
  command: Failover,
  context: ApplyContext,
): StoreStep {
  const { address, node, statuses, isForced } = command;
  const { cluster, chunk, chunkIndex } = member;
  const { name } = cluster;
  const promoted: Shard[] = [];
  const blocked: BlockedReason[] = [];
  const events: StoreEvent[] = [];
  const findLiveBlocker = (shard: Shard): PromotionBlocker | null =>
    isDown(state, address, context) ? null : findLaggingBlocker(shard, cluster.config);
  let next = state;
  for (const shard of listMasterShards(member)) {
    const { master, replica } = shard;
    if (node !== null && master !== node) continue;
    const blocker = isForced
      ? null
      : (findPromotionBlocker(shard, statuses) ?? findLiveBlocker(shard));
    if (blocker === null) {
      promoted.push(shard);
      events.push({ kind: 'replica-promoted', name, address, master, replica });
      next = markBlocked(next, address, master, null);
      continue;
    }
    const loss = blocker.loss + describeFormerReplica(shard);
    const explanation = { ...blocker, loss, node: master, command: formatForceCommand(command) };
    const entry = { ...explanation, since: context.nowSeconds };
    blocked.push(entry);
    // A shard without slots needs no manual action.
    if (!shard.hasSlots) continue;
    const marked = markBlocked(next, address, master, entry);
    // Coordinators keep retrying, so emit the event only when the reason changes.
    if (marked !== next || !state.failures.has(address)) {
      events.push({ kind: 'failover-blocked', name, address, ...explanation });
    }
    next = marked;
  }
  if (promoted.length > 0) {
    const changed = promote(chunk, promoted, statuses, nextEpoch(next.globalEpoch));
    next = storeRoleChange(next, cluster, withChunk(cluster, chunkIndex, changed));
    // The partner now hosts masters, so it must not be replaced.
    next = markFailed(next, getPartner(member), false);
  }
  const [first] = blocked;
  if (first === undefined) return done(next, events);
  const reasons = [...new Set(blocked.map(({ message }) => message))].join(', and ');
  const loss = blocked.map((each) => each.loss).join(', and ');
  const message = `${reasons}; "${first.command}" would lose ${loss}`;
  return { ...block(next, first.reason, message, first.command), events };
}

function describeFormerReplica({ formerReplica }: Shard): string {
  if (formerReplica === undefined) return '';
  return ` (the former replica ${formerReplica} may still have that data: first run SAVE there and copy its RDB file, which "undermoon import" can restore afterwards)`;
}

// Marks a half without masters as failed and replaces it.
function failMember(
  state: StoreState,
  member: MemberPosition,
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
  const survivor = getPartner(member);
  if (isDown(state, survivor, context)) {
    const message = `${survivor} or one of its masters is down too, and ${address} may have the only copy of its data; restart that first`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  if (isForced) return markFailedAndReplace(state, address, [], context);
  // One coordinator may be slow to notice that the proxy is back, and its replicas may be in sync again by then.
  if (state.failures.has(address) && !isDown(state, address, context)) return done(state, []);
  if (isPromoting(member.chunk)) return done(state, []);
  const unavailable = findUnavailableMaster(member.chunk, command);
  if (unavailable !== undefined) {
    const message = `the master ${unavailable.master} is not known to be up, so ${address} may have the only copy of its data; "${force}" would discard that copy`;
    return block(state, 'ONLY_COPY', message, force);
  }
  return markFailedAndReplace(state, address, [], context);
}

/** Until a new master has reported, the old one may have the only copy, and the promotion can be reversed. */
function isPromoting(chunk: Chunk): boolean {
  return listShards(chunk).some(({ sync, hasSlots }) => hasSlots && sync.state === 'promoting');
}

function findUnavailableMaster(chunk: Chunk, { statuses }: Failover): Shard | undefined {
  return listShards(chunk).find(
    ({ master, masterProxy, hasSlots }) =>
      hasSlots && findBackendStatus(statuses, masterProxy, master)?.isUp !== true,
  );
}

function formatForceCommand({ address, node }: Failover): string {
  return `undermoon proxy failover ${address}${node === null ? '' : ` --node ${node}`} --force`;
}

function block(
  state: StoreState,
  reason: BlockedReasonCode,
  message: string,
  command: string,
): StoreStep {
  return {
    state,
    events: [],
    outcome: { ok: false, code: 'FAILOVER_BLOCKED', message, reason, command },
  };
}

function markFailedAndReplace(
  state: StoreState,
  address: NodeAddress,
  events: readonly StoreEvent[],
  context: ApplyContext,
): StoreStep {
  if (state.failedProxies.has(address)) return replace(state, address, events, context);
  return replace(
    markFailed(state, address, true),
    address,
    [...events, { kind: 'proxy-failed', address }, { kind: 'replacement-pending', address }],
    context,
  );
}

function replace(
  state: StoreState,
  address: NodeAddress,
  events: readonly StoreEvent[],
  context: ApplyContext,
): StoreStep {
  const member = findMember(state, address);
  if (member === null) throw new Error(`member ${address} vanished during its failover`);
  const { cluster, chunk, chunkIndex, half } = member;
  const survivorHost = chunk.hosts[otherHalf(half)];
  const misfits = new Set<string>();
  const isSuitable = ({ proxyAddress }: StoredProxy): boolean => {
    if (context.servers === undefined) return true;
    const { [proxyAddress]: own, [getPartner(member)]: masters } = context.servers;
    const setsMaxmemory = cluster.config.redis?.['maxmemory'] !== undefined;
    const misfit = own && masters ? findMisfit(own, masters, setsMaxmemory) : 'not checked yet';
    if (misfit !== null) misfits.add(`${proxyAddress} (${misfit})`);
    return misfit === null;
  };
  const getRelease = (proxy: NodeAddress): string => getReleaseKey(context.servers?.[proxy] ?? []);
  const ordinary = chooseReplacement(state, {
    isSuitable,
    isSameRelease: (spare) => getRelease(spare.proxyAddress) === getRelease(getPartner(member)),
    failedHost: chunk.hosts[half],
    survivorHost,
    survivorZone: state.proxies.get(getPartner(member))?.zone ?? null,
    weight: state.proxies.get(address)?.weight ?? DEFAULT_WEIGHT,
  });
  const replacement = ordinary ?? findFormerPartner(state, getPartner(member), isSuitable);
  if (replacement === null) {
    const except = misfits.size === 0 ? '' : `, except ${[...misfits].slice(0, 3).join(', ')}`;
    const message = `no free proxy outside host ${survivorHost}, where ${getPartner(member)} runs${except}`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message, events);
  }
  const nodes = chunk.nodeAddresses;
  const [first, second] = replacement.nodeAddresses;
  const version = nextEpoch(state.globalEpoch);
  const changed: Chunk = {
    ...mapTrackedShards(chunk, ({ sync, replica, formerReplica }) => ({
      // The master may not have seen the confirmation of its mark-out-of-sync request yet, so that request ID is kept.
      ...(sync.state === 'out-of-sync'
        ? { sync: { ...sync, version }, leftSyncAt: null }
        : createOutOfSync(version, sync.masterRunId)),
      // A replacement that fails before it has synced has less data than the replica that it replaced.
      formerReplica: formerReplica ?? replica,
    })),
    hosts: withEntry(chunk.hosts, half, replacement.host),
    proxyAddresses: withEntry(chunk.proxyAddresses, half, replacement.proxyAddress),
    nodeAddresses:
      half === 0 ? [first, second, nodes[2], nodes[3]] : [nodes[0], nodes[1], first, second],
  };
  const freed = withMembership(dropReports(state, address), [address], null);
  const by = replacement.proxyAddress;
  const next = joinCluster(freed, withChunk(cluster, chunkIndex, changed), [by]);
  const replaced: StoreEvent = {
    kind: 'proxy-replaced',
    name: cluster.name,
    address,
    replacement: by,
  };
  const remaining = events.filter((event) => event.kind !== 'replacement-pending');
  return done(next, [...remaining, replaced], by);
}
