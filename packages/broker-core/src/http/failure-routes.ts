import { ok } from '@undermoon/runtime';
import { listBlockedFailovers } from '../core/operations/blocked-failover.ts';
import { listExpiredDrains } from '../core/operations/drain-ops.ts';
import { listProxiesToCheckForFailover } from '../core/operations/failover-ops.ts';
import { listAwaitedServers } from '../core/operations/replacement-delay.ts';
import { checkResources } from '../core/placement/resource-check.ts';
import { hasExpiredReports, reportedProxies } from '../core/state/failure-reports.ts';
import { proxyView, redactUsers } from '../core/state/query.ts';
import { isShared } from '../persistence/meta-storage.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { getVisibleState } from './access-policy.ts';
import { EMPTY, mutate, type RouteHandler, type RouteHandlers } from './route-definition.ts';

/** Replaces the list of metadata conflicts for a token that is limited to clusters, because it can name others. */
export const HIDDEN_CONFLICTS =
  'the proxies have newer metadata than this broker; an administrator must run "undermoon recover"';

const failover: RouteHandler<'failover'> = async (context, { params: { address }, query }) => {
  const { runner, options, origin, isAdmin } = context;
  const proxies = listProxiesToCheckForFailover(runner.state, address, query);
  const statuses = await collectStatuses(proxies, options.proxyGateway.fetchStatus);
  const command = { kind: 'failover', address, statuses, ...query } as const;
  const { state, outcome } = await runner.run(command, origin);
  if (!outcome.ok) return outcome;
  const view =
    outcome.value === null ? null : proxyView(state, outcome.value, options.migrationLimit);
  return ok({ proxy: view === null || isAdmin ? view : redactUsers(view) });
};

/** Handlers for failure reports and failovers. */
export const FAILURE_HANDLERS: RouteHandlers<'failures'> = {
  failover,
  failoverV2: failover,

  failedProxies: ({ caller, runner }) =>
    ok({ addresses: [...getVisibleState(caller, runner.state).failedProxies].toSorted() }),

  failovers(context) {
    const { caller, runner, reporters, recovery } = context;
    const state = getVisibleState(caller, runner.state);
    const blocked = listBlockedFailovers(state);
    const awaited = listAwaitedServers(state, context.applyContext());
    const massFailures = reporters.listSuspended();
    const isHidden = caller.clusters !== null && recovery.differences !== null;
    const differences = isHidden ? [HIDDEN_CONFLICTS] : (recovery.differences ?? []);
    return ok({ blocked, ...(awaited.length > 0 && { awaited }), massFailures, differences });
  },

  async syncShards({ runner, origin }, { body: { requests } }) {
    // Coordinators send an empty batch to find out whether the broker tracks shards.
    if (requests.length === 0) return ok({ clusters: [] });
    const { events } = await runner.run({ kind: 'sync-shards', requests }, origin);
    const names = events.flatMap((event) => ('name' in event ? [event.name] : []));
    return ok({ clusters: [...new Set(names)] });
  },

  async failures(context, { query: { reporterId } }) {
    const { runner } = context;
    // Reports and drains expire without a mutation. Purging them may free a proxy for a pending replacement.
    const now = context.applyContext();
    if (
      runner.isWriter &&
      (hasExpiredReports(runner.state, now) || listExpiredDrains(runner.state, now).length > 0)
    ) {
      await runner.run({ kind: 'purge-failures' }, context.origin);
    }
    const state = getVisibleState(context.caller, runner.state);
    const addresses = reportedProxies(state, context.applyContext());
    if (reporterId === undefined) return ok({ addresses });
    const own = [...state.failures].filter(([, { reports }]) => reports.has(reporterId));
    return ok({ addresses, reported: own.map(([address]) => address) });
  },

  reportFailure(context, { params }) {
    context.reporters.markActive(params.reporterId);
    return mutate(context, { kind: 'report-failure', ...params });
  },

  withdrawReport(context, { params }) {
    context.reporters.markActive(params.reporterId);
    return mutate(context, { kind: 'withdraw-report', ...params });
  },

  clock({ options: { clock, storage }, runner, metrics }) {
    // Callers send their link reports to the leader, so one that is cut off from etcd must not attract them.
    const isCutOff = isShared(storage) && storage.isLeaseExpired === true;
    return ok({ time: clock.now(), isLeader: runner.isWriter && !metrics.isStandby && !isCutOff });
  },

  reportLinks({ links, clientPorts }, { body: { report, clockOffsetMs } }) {
    links.add(report, clockOffsetMs);
    clientPorts.wake(0);
    return EMPTY;
  },

  checkLinks: async ({ links }, { body: { targets, sources } }) =>
    ok(await links.check(targets, sources)),

  checkResources: (context) => ok(checkResources(context.runner.state, context.applyContext())),
};
