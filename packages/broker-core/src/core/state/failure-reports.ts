import type { BlockedReason, ReportedFailure } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  done,
  type ApplyContext,
  type StoreCommand,
  type StoreStep,
  proxyNotFound,
} from './command.ts';
import { bumpGlobal } from './epoch.ts';
import { withKey, type StoreState } from './model.ts';

/** Maximum number of reporters stored per proxy. The least recently active one is evicted first. */
export const REPORTERS_MAX = 64;

const NEVER_REPORTED: ReportedFailure = { reports: new Map(), blocked: [] };

/**
 * Records a failure report. The first report from a reporter bumps the epoch. Repeated ones only renew the
 * timestamp, so that the report does not expire while the proxy is down.
 */
export function reportFailure(
  state: StoreState,
  { address, reporterId }: Extract<StoreCommand, { kind: 'report-failure' }>,
  context: ApplyContext,
): StoreStep {
  if (!state.proxies.has(address)) return proxyNotFound(state, address);
  const failure = state.failures.get(address) ?? NEVER_REPORTED;
  const { reports } = failure;
  const before = reports.get(reporterId);
  const at = context.nowSeconds;
  if (before === at) return done(state, []);
  const isNew = before === undefined;
  const kept = isNew && reports.size >= REPORTERS_MAX ? withoutOldest(reports) : reports;
  // A report that is left from an earlier outage, or the clock of an earlier leader, must not date this outage.
  const isNewOutage = isNew && !isReported(state, address, context);
  const since = isNewOutage ? at : Math.min(failure.since ?? at, at);
  const updated = { ...failure, since, reports: withKey(kept, reporterId, at) };
  const next = { ...state, failures: withKey(state.failures, address, updated) };
  return done(isNew ? bumpGlobal(next) : next, []);
}

/** Removes one reporter's report about a proxy. As with expiry, the epoch is unchanged. */
export function withdrawReport(
  state: StoreState,
  address: NodeAddress,
  reporterId: string,
): StoreStep {
  if (!state.proxies.has(address)) return proxyNotFound(state, address);
  const failure = state.failures.get(address);
  if (failure === undefined || !failure.reports.has(reporterId)) return done(state, []);
  const reports = withKey(failure.reports, reporterId, null);
  const left = reports.size === 0 ? null : { ...failure, reports };
  return done({ ...state, failures: withKey(state.failures, address, left) }, []);
}

/** Removes expired reports. Returns the same state object if there are none. */
export function purgeFailures(state: StoreState, context: ApplyContext): StoreState {
  let failures: Map<NodeAddress, ReportedFailure> | null = null;
  for (const [address, failure] of state.failures) {
    const { reports } = failure;
    const live = new Map([...reports].filter(([, at]) => !isExpired(at, context)));
    if (live.size === reports.size && live.size > 0) continue;
    failures ??= new Map(state.failures);
    if (live.size === 0) failures.delete(address);
    else failures.set(address, { ...failure, reports: live });
  }
  return failures === null ? state : { ...state, failures };
}

/** Checks whether any stored report has expired. */
export function hasExpiredReports(state: StoreState, context: ApplyContext): boolean {
  return purgeFailures(state, context) !== state;
}

/** Lists the registered proxies whose reports reach the quorum, sorted. */
export function reportedProxies(state: StoreState, context: ApplyContext): NodeAddress[] {
  const addresses = [...state.failures.keys()].filter((address) => state.proxies.has(address));
  return addresses.filter((address) => isReported(state, address, context)).toSorted();
}

/** Checks whether a proxy's failure reports reach the quorum. */
export function isReported(
  state: StoreState,
  address: NodeAddress,
  context: ApplyContext,
): boolean {
  const counted = [...(state.failures.get(address)?.reports ?? [])].filter(
    ([reporterId, at]) =>
      (context.reporters?.includes(reporterId) ?? true) && !isExpired(at, context),
  );
  return counted.length >= Math.max(context.failureQuorum, 1);
}

/** Checks whether a proxy is marked as failed or reported by a quorum. */
export function isDown(state: StoreState, address: NodeAddress, context: ApplyContext): boolean {
  return state.failedProxies.has(address) || isReported(state, address, context);
}

/** Removes all reports about a proxy. */
export function dropReports(state: StoreState, address: NodeAddress): StoreState {
  if (!state.failures.has(address)) return state;
  return { ...state, failures: withKey(state.failures, address, null) };
}

/**
 * Records why the failover of a master on a reported proxy is blocked. `null` clears it. A new reason keeps the time
 * of the first one, since the outage continues.
 */
export function markBlocked(
  state: StoreState,
  address: NodeAddress,
  node: NodeAddress,
  entry: BlockedReason | null,
): StoreState {
  const failure = state.failures.get(address);
  if (failure === undefined) return state;
  const before = failure.blocked.find((each) => each.node === node);
  // Skip the write if only the message changed, for example the key count in it.
  const fields = ['reason', 'command', 'loss'] as const;
  if (fields.every((field) => before?.[field] === entry?.[field])) return state;
  const others = failure.blocked.filter((each) => each !== before);
  const blocked =
    entry === null ? others : [...others, { ...entry, since: before?.since ?? entry.since }];
  return { ...state, failures: withKey(state.failures, address, { ...failure, blocked }) };
}

/** Adds a proxy to the failed set or removes it. */
export function markFailed(state: StoreState, address: NodeAddress, isFailed: boolean): StoreState {
  if (state.failedProxies.has(address) === isFailed) return state;
  const failedProxies = new Set(state.failedProxies);
  if (isFailed) failedProxies.add(address);
  else failedProxies.delete(address);
  return { ...state, failedProxies };
}

// A timestamp far in the future came from a different clock and would otherwise never expire.
function isExpired(time: number, context: ApplyContext): boolean {
  return Math.abs(context.nowSeconds - time) >= context.failureTtlSeconds;
}

function withoutOldest(reports: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const byAge = [...reports].toSorted(([, left], [, right]) => left - right);
  return new Map(byAge.slice(1));
}
