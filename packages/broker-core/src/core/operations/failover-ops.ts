// Failover of the chunk half h, whose proxy is down. The proxy of the other half is its partner.
//
// If h hosts masters:
// - The partner reports an in-sync replica of each, or the failover is forced: the replicas are promoted, and h is
//   marked as failed and replaced.
// - Otherwise: h keeps its slots and the reason is stored with its reports (FAILOVER_BLOCKED).
//
// If h hosts no masters, it is marked as failed and replaced, unless:
// - The partner cannot reach one of its masters, so h has the only copy (FAILOVER_BLOCKED).
// - h is drained and the failover is not forced (FAILOVER_BLOCKED).
// - The partner is reported or failed, so h may have the only copy (NO_AVAILABLE_RESOURCE).
//
// If no free proxy is available, the member stays in `failedProxies` and its replacement is retried after every
// mutation. A retry never switches roles, so a failed member has no masters. In ordered mode, proxies are neither
// marked nor replaced.

import {
  DEFAULT_WEIGHT,
  type Chunk,
  type StoredCluster,
  type BlockedFailover,
} from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { isAllocatable } from '../placement/allocate.ts';
import { clusterNotFound } from './cluster-ops.ts';
import {
  done,
  rejected,
  type ApplyContext,
  type PromotionEvidence,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import {
  findPromotionBlocker,
  describeKeysAtRisk,
  isInSync,
  promotedByBalance,
  promotionsAwayFrom,
  type PromotionBlocker,
} from '../placement/promotion.ts';
import {
  downSince,
  dropReports,
  isDown,
  isReported,
  markFailed,
  markBlocked,
} from '../state/failure-reports.ts';
import { renewMigrations } from './migration-ops.ts';
import type { ProxyStatus } from '../state/proxy-status.ts';
import {
  CHUNK_PARTS,
  compareText,
  findMember,
  getHalf,
  getMasterIndex,
  otherHalf,
  positionAwayFrom,
  withChunk,
  withEntry,
  withMembership,
  type MemberPosition,
  type StoreState,
} from '../state/model.ts';
import { chooseReplacement } from '../placement/replacement.ts';
import { isFree } from './scale-ops.ts';

/** Fails a proxy over: promotes its partner's replicas if they are in sync, and replaces it with a free proxy. */
export function failover(
  state: StoreState,
  { address, statuses }: Extract<StoreCommand, { kind: 'failover' }>,
  context: ApplyContext,
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) {
    return rejected(state, 'PROXY_NOT_FOUND', `proxy ${address} is not registered`);
  }
  if (proxy.cluster === null) return failFreeProxy(state, address, context);
  const member = findMember(state, address);
  if (member === null) return clusterNotFound(state, proxy.cluster);
  return hostsMaster(member)
    ? takeOver(state, member, statuses, context)
    : failMember(state, member, statuses, context);
}

/** Returns the proxies whose status must be fetched before `address` is failed over. */
export function listProxiesToCheckForFailover(
  state: StoreState,
  address: NodeAddress,
): NodeAddress[] {
  const member = findMember(state, address);
  return member === null ? [] : [getPartner(member)];
}

/**
 * Checks whether a failover would be blocked by a lagging or unconfirmed replica. If so, the reported proxy's own
 * status matters: its master may have restarted with less data than the replica.
 */
export function needsOwnerStatus(
  state: StoreState,
  address: NodeAddress,
  statuses: readonly ProxyStatus[],
  context: ApplyContext,
): boolean {
  const member = findMember(state, address);
  if (member === null || !hostsMaster(member)) return false;
  const reason = findFailoverBlocker(state, member, statuses, context)?.reason;
  return reason === 'COPY_UNKNOWN' || reason === 'COPY_OLD';
}

/** Lists the blocked failovers, sorted by address. Chunks without slots are omitted, as they need no manual action. */
export function listBlockedFailovers(state: StoreState): BlockedFailover[] {
  const failovers: BlockedFailover[] = [];
  for (const [address, { blocked }] of state.failures) {
    const member = blocked === null ? null : findMember(state, address);
    if (blocked === null || member === null || !hostsMaster(member) || isFree(member.chunk))
      continue;
    const cluster = member.cluster.name;
    failovers.push({ address, cluster, survivor: getPartner(member), ...blocked });
  }
  return failovers.toSorted((left, right) => compareText(left.address, right.address));
}

/** Retries the replacement of members that were failed over while no free proxy was available. */
export function retryReplacements(state: StoreState, context: ApplyContext): StoreStep {
  let next = state;
  const events: StoreEvent[] = [];
  if (state.enableOrderedProxy || state.failedProxies.size === 0) return done(state, events);
  const hasFree = [...state.proxies.values()].some((proxy) => isAllocatable(state, proxy));
  for (const address of [...state.failedProxies].toSorted()) {
    const member = findMember(next, address);
    // A failed half with masters was written by a broker with different rules. It needs a failover first.
    if (member === null || hostsMaster(member)) continue;
    // This runs after every mutation, so skip halves that cannot be replaced as cheaply as possible.
    if (!hasFree || isDown(next, getPartner(member), context)) continue;
    const step = failMember(next, member, null, context);
    next = step.state;
    events.push(...step.events);
  }
  return done(next, events);
}

/**
 * Restores one master per half in every healthy chunk. Chunks whose replica is not in sync are skipped and named in
 * the returned error; the others are still balanced.
 */
export function balance(
  state: StoreState,
  { name, statuses }: Extract<StoreCommand, { kind: 'balance' }>,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  const behind: NodeAddress[] = [];
  const chunks = cluster.chunks.map((chunk): Chunk => {
    const promoted = promotedByBalance(state, chunk);
    if (promoted === null) return chunk;
    if (statuses === null || isInSync(promoted, statuses)) {
      return { ...chunk, rolePosition: 'Normal' };
    }
    behind.push(promoted.nodeAddress);
    return chunk;
  });
  const isSame = chunks.every((chunk, index) => chunk === cluster.chunks[index]);
  const next = isSame ? state : storeRoleChange(state, cluster, { ...cluster, chunks });
  const events: StoreEvent[] = isSame ? [] : [{ kind: 'cluster-balanced', name }];
  if (behind.length === 0) return done(next, events);
  const message = `replicas not promoted because they are not in sync: ${behind.slice(0, 5).join(', ')}`;
  return rejected(next, 'PROXY_NOT_SYNC', message, events);
}

// A coordinator may be acting on a list it read before the proxy registered again, so a free proxy is marked as
// failed only if its reports still reach the quorum.
function failFreeProxy(state: StoreState, address: NodeAddress, context: ApplyContext): StoreStep {
  const wasFailed = state.failedProxies.has(address);
  if (!wasFailed && !isReported(state, address, context)) return done(state, []);
  const failed = markFailed(dropReports(state, address), address, true);
  return done(failed, wasFailed ? [] : [{ kind: 'proxy-failed', address }]);
}

function takeOver(
  state: StoreState,
  member: MemberPosition,
  statuses: PromotionEvidence,
  context: ApplyContext,
): StoreStep {
  const { cluster, chunk, chunkIndex, half } = member;
  const address = chunk.proxyAddresses[half];
  const blocker = statuses === null ? null : findFailoverBlocker(state, member, statuses, context);
  if (blocker !== null) return blockFailover(state, member, blocker, context);
  const rolePosition = positionAwayFrom(half);
  const changed = withChunk(cluster, chunkIndex, { ...chunk, rolePosition });
  const moved = storeRoleChange(markBlocked(state, address, null), cluster, changed);
  // The survivor has just responded and now hosts the masters, so it must not be replaced.
  const flipped = markFailed(moved, getPartner(member), false);
  const events: StoreEvent[] = [{ kind: 'roles-flipped', name: cluster.name, from: address }];
  // Leave the proxy unmarked, so that it is not replaced. Coordinators retry for as long as it is down.
  if (state.enableOrderedProxy || findUnavailableMaster(member, statuses) !== null)
    return done(flipped, events);
  events.push({ kind: 'proxy-failed', address }, { kind: 'replacement-pending', address });
  return replace(markFailed(flipped, address, true), address, events);
}

/**
 * Finds a master on the surviving proxy that is unreachable or restarted with less data. The failed half may then
 * have the only copy of that data.
 */
function findUnavailableMaster(
  member: MemberPosition,
  statuses: PromotionEvidence,
): NodeAddress | null {
  const servers = statuses?.find(({ proxy }) => proxy === getPartner(member))?.servers ?? [];
  const unavailable = servers.find(
    ({ master, downForMs, isBehindReplica }) =>
      master === null && (downForMs > 0 || isBehindReplica),
  );
  return unavailable?.node ?? null;
}

function findFailoverBlocker(
  state: StoreState,
  { chunk, half }: MemberPosition,
  statuses: NonNullable<PromotionEvidence>,
  context: ApplyContext,
): PromotionBlocker | null {
  const since = downSince(state, chunk.proxyAddresses[half], context) ?? context.nowSeconds;
  const downMs = Math.max(0, context.nowSeconds - since) * 1000;
  const limits = { downMs, copyGapMs: context.copyGapMs };
  const blockers = promotionsAwayFrom(chunk, half).flatMap((promotion) => {
    const blocker = findPromotionBlocker(promotion, statuses, limits);
    const { masterAddress: master } = promotion;
    return blocker === null
      ? []
      : [{ ...blocker, master, keys: describeKeysAtRisk(promotion, statuses) }];
  });
  const [first] = blockers;
  if (first === undefined) return null;
  const reasons = [...new Set(blockers.map(({ message }) => message))].join(', and ');
  if (isFree(chunk)) {
    return {
      reason: first.reason,
      message: `${reasons}; forcing the failover loses nothing, because these nodes have no slots`,
    };
  }
  const masters = blockers.map(({ master }) => master).join(' and ');
  const lost = `forcing the failover would lose the writes that exist only on ${masters}`;
  const keyInfo = blockers.flatMap(({ keys }) => (keys === '' ? [] : [keys])).join(', ');
  const details = keyInfo === '' ? '' : ` (${keyInfo})`;
  return { reason: first.reason, message: `${reasons}; ${lost}${details}` };
}

function blockFailover(
  state: StoreState,
  member: MemberPosition,
  { reason, message }: PromotionBlocker,
  context: ApplyContext,
): StoreStep {
  const address = member.chunk.proxyAddresses[member.half];
  const next = markBlocked(state, address, { reason, message, since: context.nowSeconds });
  const { name } = member.cluster;
  const survivor = getPartner(member);
  const event = { kind: 'failover-blocked', name, address, survivor, reason, message } as const;
  // Coordinators keep retrying, so emit the event only when the reason changes.
  const events: StoreEvent[] = next === state && state.failures.has(address) ? [] : [event];
  const outcome = { ok: false, code: 'FAILOVER_BLOCKED', message, reason } as const;
  return { state: next, events, outcome };
}

// Marks a half without masters as failed and replaces it.
function failMember(
  state: StoreState,
  member: MemberPosition,
  statuses: PromotionEvidence,
  context: ApplyContext,
): StoreStep {
  if (state.enableOrderedProxy) return done(state, []);
  const address = member.chunk.proxyAddresses[member.half];
  const isFailed = state.failedProxies.has(address);
  if (statuses !== null && !isFailed && state.proxies.get(address)?.isDrained === true) {
    const message = `${address} is drained and expected to return; force the failover to replace it`;
    const outcome = { ok: false, code: 'FAILOVER_BLOCKED', message, reason: 'DRAINED' } as const;
    return { state, events: [], outcome };
  }
  const survivor = getPartner(member);
  if (isDown(state, survivor, context)) {
    const message = `the other half of the chunk, ${survivor}, is down too`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  const unavailable = findUnavailableMaster(member, statuses);
  if (unavailable !== null) {
    const message = `${survivor} cannot reach its master ${unavailable}, and ${address} has the only copy; forcing the failover would lose that data`;
    const outcome = { ok: false, code: 'FAILOVER_BLOCKED', message, reason: 'ONLY_COPY' } as const;
    return { state, events: [], outcome };
  }
  const events: StoreEvent[] = [];
  if (!isFailed) {
    events.push({ kind: 'proxy-failed', address }, { kind: 'replacement-pending', address });
  }
  return replace(markFailed(state, address, true), address, events);
}

function replace(
  state: StoreState,
  address: NodeAddress,
  events: readonly StoreEvent[],
): StoreStep {
  const member = findMember(state, address);
  if (member === null) throw new Error(`member ${address} vanished during its failover`);
  const { cluster, chunk, chunkIndex, half } = member;
  const survivorHost = chunk.hosts[otherHalf(half)];
  const replacement = chooseReplacement(state, {
    failedHost: chunk.hosts[half],
    survivorHost,
    survivorZone: state.proxies.get(getPartner(member))?.zone ?? null,
    weight: state.proxies.get(address)?.weight ?? DEFAULT_WEIGHT,
  });
  if (replacement === null) {
    const message = `no free proxy outside host ${survivorHost}, where ${getPartner(member)} runs`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message, events);
  }
  const nodes = chunk.nodeAddresses;
  const [first, second] = replacement.nodeAddresses;
  const changed: Chunk = {
    ...chunk,
    hosts: withEntry(chunk.hosts, half, replacement.host),
    proxyAddresses: withEntry(chunk.proxyAddresses, half, replacement.proxyAddress),
    nodeAddresses:
      half === 0 ? [first, second, nodes[2], nodes[3]] : [nodes[0], nodes[1], first, second],
  };
  const freed = withMembership(dropReports(state, address), [address], null);
  const joined = withMembership(freed, [replacement.proxyAddress], cluster.name);
  const next = bumpCluster(joined, withChunk(cluster, chunkIndex, changed));
  const by = replacement.proxyAddress;
  const replaced: StoreEvent = {
    kind: 'proxy-replaced',
    name: cluster.name,
    address,
    replacement: by,
  };
  const remaining = events.filter((event) => event.kind !== 'replacement-pending');
  return done(next, [...remaining, replaced], by);
}

/** Stores a cluster whose masters have changed, and gives the affected migrations a new epoch. */
export function storeRoleChange(
  state: StoreState,
  before: StoredCluster,
  after: StoredCluster,
): StoreState {
  const bumped = bumpCluster(state, after);
  const renewed = renewMigrations(before, after, bumped.globalEpoch);
  const clusters = new Map(bumped.clusters);
  clusters.set(after.name, { ...renewed, epoch: bumped.globalEpoch });
  return { ...bumped, clusters };
}

/** Checks whether the member hosts at least one master. */
export function hostsMaster({ chunk, half }: MemberPosition): boolean {
  return CHUNK_PARTS.some((part) => getHalf(getMasterIndex(chunk.rolePosition, part)) === half);
}

/** Returns the proxy of the other chunk half. */
export function getPartner({ chunk, half }: MemberPosition): NodeAddress {
  return chunk.proxyAddresses[otherHalf(half)];
}
