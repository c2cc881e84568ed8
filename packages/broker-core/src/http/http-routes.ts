import {
  createClusterSchema,
  dryRunSchema,
  addProxySchema,
  brokerConfigSchema,
  brokerConfigToJson,
  clusterInfoToJson,
  clusterMemoryToJson,
  configChangesSchema,
  epochRecoveryToJson,
  failoverQuerySchema,
  failoversToJson,
  forceSchema,
  metaStoreToJson,
  migrationTaskSchema,
  pageSchema,
  parsePayload,
  proxyPayloadToJson,
  resourceCheckToJson,
  restoreQuerySchema,
  scrapeTargetsQuerySchema,
  syncRequestsSchema,
  topologyToJson,
} from '@undermoon/broker-api';
import {
  getAddressHost,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import {
  drainedProxies,
  listProxiesToCheckForBalance,
  listProxiesToCheckForDrain,
} from '../core/operations/drain-ops.ts';
import {
  listProxiesToCheckForFailover,
  listBlockedFailovers,
} from '../core/operations/failover-ops.ts';
import { getUsers } from '../core/operations/user-ops.ts';
import { hasExpiredReports, reportedProxies } from '../core/state/failure-reports.ts';
import {
  clusterInfo,
  findProxyCluster,
  paginate,
  proxyView,
  redactUsers,
} from '../core/state/query.ts';
import { checkResources } from '../core/placement/resource-check.ts';
import { parseDump } from '../core/state/restore.ts';
import { listScrapeTargets } from '../core/state/scrape-targets.ts';
import { BrokerError } from '../errors.ts';
import { JsonDocument } from '../store/document.ts';
import { fetchClusterMemory } from '../proxies/fetch-memory.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { canSeeProxy, getVisibleState } from './access-policy.ts';
import { OPERATION_ROUTES } from './operation-routes.ts';
import type { Replicator } from '../store/standby-push.ts';
import {
  parseAddressParam,
  parseBody,
  requireCluster,
  parseNameParam,
  document,
  EMPTY,
  json,
  mutate,
  parseQuery,
  text,
  type RouteCall,
  type RouteContext,
  type RouteReply,
  type RouteDefinition,
} from './route-definition.ts';
import { preview, SCALE_ROUTES } from './scale-routes.ts';
import { TOKEN_ROUTES } from './token-routes.ts';
import { checkUsers, USER_ROUTES } from './user-routes.ts';

// The undermoon version whose HTTP API this broker implements. Peers read it as the broker's version.
const API_COMPATIBILITY_VERSION = '0.6.2';

const REPORTER_ID_LENGTH_MAX = 255;

/** Replaces the list of metadata conflicts for a token that is limited to clusters, because it can name others. */
export const HIDDEN_CONFLICTS =
  'the proxies have newer metadata than this broker; an administrator must run "undermoon recover"';

/** Handlers for the routes of the API contract. */
export const ROUTES: readonly RouteDefinition[] = [
  { route: 'health', handle: () => json({ status: 'ok' }) },
  { route: 'version', handle: () => text(API_COMPATIBILITY_VERSION) },
  { route: 'metadata', handle: dumpMetadata },
  { route: 'restoreMetadata', body: 'dump', handle: restoreMetadata },
  { route: 'topology', handle: topology },
  ...TOKEN_ROUTES,
  { route: 'clusterNames', handle: clusterNames },
  { route: 'cluster', handle: cluster },
  { route: 'createCluster', body: 'json', handle: createCluster },
  { route: 'deleteCluster', handle: deleteCluster },
  { route: 'clusterInfo', handle: info },
  { route: 'clusterMemory', handle: memory },
  { route: 'changeClusterConfig', body: 'json', handle: changeConfig },
  { route: 'balanceCluster', handle: balanceCluster },
  ...USER_ROUTES,
  ...SCALE_ROUTES,
  { route: 'commitMigration', body: 'json', handle: commitMigration },
  { route: 'proxyAddresses', handle: proxyAddresses },
  { route: 'proxy', handle: proxy },
  { route: 'proxyStatus', handle: proxyStatus },
  { route: 'addProxy', body: 'json', handle: addProxy },
  { route: 'removeProxy', handle: removeProxy },
  { route: 'drainProxy', handle: drainProxy },
  { route: 'undrainProxy', handle: undrainProxy },
  { route: 'drainedProxies', handle: drained },
  { route: 'scrapeTargets', handle: scrapeTargets },
  { route: 'failedProxies', handle: failedProxies },
  { route: 'failover', handle: failover },
  { route: 'failoverV2', handle: failover },
  { route: 'failovers', handle: failovers },
  { route: 'syncShards', body: 'json', handle: syncShards },
  { route: 'failures', handle: failures },
  { route: 'reportFailure', handle: createReportHandler('report-failure') },
  { route: 'withdrawReport', handle: createReportHandler('withdraw-report') },
  { route: 'checkResources', handle: resources },
  { route: 'config', handle: ({ replicator }) => getConfig(replicator) },
  { route: 'setConfig', body: 'json', handle: setConfig },
  { route: 'epoch', handle: ({ runner }) => json(runner.state.globalEpoch) },
  { route: 'recoverEpochs', handle: recoverEpochs },
  { route: 'setEpoch', handle: setEpoch },
  ...OPERATION_ROUTES,
];

function dumpMetadata({ runner }: RouteContext): RouteReply {
  return document(new JsonDocument(metaStoreToJson({ ...runner.state, timeline: undefined })));
}

function topology({ caller, runner }: RouteContext): RouteReply {
  return document(new JsonDocument(topologyToJson(getVisibleState(caller, runner.state))));
}

async function restoreMetadata(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const { isStandby, withTokens } = parseQuery(call, restoreQuerySchema);
  const store = parseDump(call.body);
  if (!store.ok) return store;
  for (const each of store.value.clusters.values()) checkUsers(getUsers(each).users);
  // A restore does not undo history, but a standby mirrors that of its primary.
  const timeline = isStandby ? (store.value.timeline ?? []) : undefined;
  const command = { kind: 'restore', store: { ...store.value, timeline }, withTokens } as const;
  const { state, outcome, events } = await context.runner.run(command, context.origin);
  if (!outcome.ok) return outcome;
  const ignored = [...store.value.tokens.keys()].filter((name) => !state.tokens.has(name));
  if (ignored.length > 0) {
    context.options.logger.warn({ tokenNames: ignored }, 'tokens in the dump were not restored');
  }
  // A standby must not raise its epoch above the primary's.
  if (!isStandby && events.length > 0) await context.recovery.afterRestore();
  return EMPTY;
}

function clusterNames({ caller, runner }: RouteContext, call: RouteCall): RouteReply {
  const { clusters } = getVisibleState(caller, runner.state);
  return json({ names: paginate(clusters.keys(), parseQuery(call, pageSchema)) });
}

function cluster({ runner, cache }: RouteContext, call: RouteCall): RouteReply {
  const name = parseClusterName(call.params['name']);
  const stored = name === null ? undefined : runner.state.clusters.get(name);
  return document(
    stored === undefined
      ? new JsonDocument({ cluster: null })
      : cache.cluster(runner.state, stored, call.isAdmin),
  );
}

function createCluster(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const command = {
    kind: 'create-cluster',
    name,
    ...parseBody(call, createClusterSchema),
  } as const;
  const { isDryRun } = parseQuery(call, dryRunSchema);
  return isDryRun ? preview(context, name, [command]) : mutate(context, command);
}

function deleteCluster(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  return mutate(context, { kind: 'delete-cluster', name: parseNameParam(call) });
}

function info(context: RouteContext, call: RouteCall): RouteReply {
  const { migrationLimit } = context.options;
  return json(clusterInfoToJson(clusterInfo(requireCluster(context, call), migrationLimit)));
}

async function memory(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const sum = await fetchClusterMemory(
    requireCluster(context, call),
    context.options.proxyGateway.fetchMemory,
  );
  return json(clusterMemoryToJson({ memory: sum }));
}

function changeConfig(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const changes = parseBody(call, configChangesSchema);
  return mutate(context, { kind: 'change-config', name, changes });
}

async function balanceCluster(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseNameParam(call);
  const { isForced } = parseQuery(call, forceSchema);
  const proxies = listProxiesToCheckForBalance(context.runner.state, name);
  const statuses = await collectStatuses(proxies, context.options.proxyGateway.fetchStatus);
  return mutate(context, { kind: 'balance', name, statuses, isForced });
}

function commitMigration(context: RouteContext, call: RouteCall): RouteReply | Promise<RouteReply> {
  const task = parsePayload(migrationTaskSchema, call.body);
  if (task.ok) return mutate(context, { kind: 'commit-migration', task: task.value });
  return task.field === 'slot_range.tag' ? { ...task, code: 'INVALID_MIGRATION_TASK' } : task;
}

function proxyAddresses({ caller, runner }: RouteContext, call: RouteCall): RouteReply {
  const { proxies } = getVisibleState(caller, runner.state);
  return json({ addresses: paginate(proxies.keys(), parseQuery(call, pageSchema)) });
}

function proxy({ caller, runner, cache, recovery }: RouteContext, call: RouteCall): RouteReply {
  const address = parseNodeAddress(call.params['address']);
  const isFree = address !== null && findProxyCluster(runner.state, address) === null;
  // The proxy may belong to a cluster that this broker has lost. Metadata for a free proxy would make it leave.
  const mayBeMember = isFree && recovery.differences !== null;
  return document(
    address === null || mayBeMember || !canSeeProxy(caller, runner.state, address)
      ? new JsonDocument({ proxy: null })
      : cache.proxy(runner.state, address, call.isAdmin),
  );
}

async function proxyStatus(
  { runner, options }: RouteContext,
  call: RouteCall,
): Promise<RouteReply> {
  const address = parseAddressParam(call);
  // The broker logs in with the control password, so the caller must not be able to choose the server.
  if (!runner.state.proxies.has(address)) {
    return { ok: false, code: 'PROXY_NOT_FOUND', message: 'address: not a registered proxy' };
  }
  return json({ replies: await options.proxyGateway.relayStatus(address) });
}

async function addProxy(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const body = parseBody(call, addProxySchema);
  const { proxyAddress, nodes, host, index, zone, weight, replicaAddress, metricsAddress } = body;
  const address = parseNodeAddress(proxyAddress);
  if (address === null) {
    const message = 'proxy_address: expected an address "host:port"';
    return { ok: false, code: 'INVALID_PROXY_ADDRESS', message, field: 'proxy_address' };
  }
  const needsRecovery = await context.recovery.beforeRegistration(address);
  const reply = await mutate(context, {
    kind: 'add-proxy',
    address,
    nodeAddresses: nodes,
    host: host ?? getAddressHost(address),
    index: index ?? null,
    zone: zone ?? null,
    weight: weight ?? null,
    replicaAddress: replicaAddress ?? null,
    ...(metricsAddress === undefined ? {} : { metricsAddress }),
    ...(needsRecovery ? { needsRecovery } : {}),
  });
  await context.recovery.afterRegistration(address);
  return reply;
}

function scrapeTargets({ caller, runner }: RouteContext, call: RouteCall): RouteReply {
  const { port } = parseQuery(call, scrapeTargetsQuerySchema);
  return json(listScrapeTargets(getVisibleState(caller, runner.state), port));
}

function removeProxy(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  return mutate(context, { kind: 'remove-proxy', address: parseAddressParam(call) });
}

async function drainProxy(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const address = parseAddressParam(call);
  const { runner, options } = context;
  const statuses = await collectStatuses(
    listProxiesToCheckForDrain(runner.state, address),
    options.proxyGateway.fetchStatus,
  );
  return mutate(context, { kind: 'drain', address, statuses });
}

function undrainProxy(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  return mutate(context, { kind: 'undrain', address: parseAddressParam(call) });
}

function drained({ caller, runner }: RouteContext): RouteReply {
  return json({ addresses: drainedProxies(getVisibleState(caller, runner.state)) });
}

function failedProxies({ caller, runner }: RouteContext): RouteReply {
  return json({ addresses: [...getVisibleState(caller, runner.state).failedProxies].toSorted() });
}

async function failover(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const address = parseAddressParam(call);
  const { isForced, node } = parseQuery(call, failoverQuerySchema);
  const { runner, options } = context;
  const proxies = listProxiesToCheckForFailover(runner.state, address);
  const statuses = await collectStatuses(proxies, options.proxyGateway.fetchStatus);
  const command = { kind: 'failover', address, node, statuses, isForced } as const;
  const { state, outcome } = await runner.run(command, context.origin);
  if (!outcome.ok) return outcome;
  const view =
    outcome.value === null ? null : proxyView(state, outcome.value, options.migrationLimit);
  return json(
    proxyPayloadToJson({ proxy: view === null || call.isAdmin ? view : redactUsers(view) }),
  );
}

async function syncShards({ runner, origin }: RouteContext, call: RouteCall): Promise<RouteReply> {
  const { requests } = parseBody(call, syncRequestsSchema);
  // Coordinators send an empty batch to find out whether the broker tracks shards.
  if (requests.length === 0) return json({ clusters: [] });
  const { events } = await runner.run({ kind: 'sync-shards', requests }, origin);
  const names = events.flatMap((event) => ('name' in event ? [event.name] : []));
  return json({ clusters: [...new Set(names)] });
}

function failovers({ caller, runner, reporters, recovery }: RouteContext): RouteReply {
  const blocked = listBlockedFailovers(getVisibleState(caller, runner.state));
  const massFailures = reporters.listSuspended();
  const isHidden = caller.clusters !== null && recovery.differences !== null;
  const differences = isHidden ? [HIDDEN_CONFLICTS] : (recovery.differences ?? []);
  return json(failoversToJson({ blocked, massFailures, differences }));
}

async function failures(context: RouteContext): Promise<RouteReply> {
  const { runner } = context;
  // Reports expire without a mutation. Purging them may free a proxy for a pending replacement.
  if (runner.isWriter && hasExpiredReports(runner.state, context.applyContext())) {
    await runner.run({ kind: 'purge-failures' }, context.origin);
  }
  const state = getVisibleState(context.caller, runner.state);
  return json({ addresses: reportedProxies(state, context.applyContext()) });
}

function createReportHandler(
  kind: 'report-failure' | 'withdraw-report',
): RouteDefinition['handle'] {
  return (context, call) => {
    const address = parseAddressParam(call);
    const reporterId = call.params['reporterId'] ?? '';
    if (reporterId === '' || reporterId.length > REPORTER_ID_LENGTH_MAX) {
      const message = `reporterId: expected 1 to ${REPORTER_ID_LENGTH_MAX} characters`;
      throw new BrokerError('INVALID_REQUEST', message, { field: 'reporterId' });
    }
    context.reporters.markActive(reporterId);
    return mutate(context, { kind, address, reporterId });
  };
}

function resources(context: RouteContext): RouteReply {
  const check = checkResources(context.runner.state, context.applyContext());
  return json(resourceCheckToJson(check));
}

function getConfig(replicator: Replicator): RouteReply {
  return json(brokerConfigToJson({ replicaAddresses: replicator.replicas }));
}

function setConfig(context: RouteContext, call: RouteCall): RouteReply {
  const { replicaAddresses } = parseBody(call, brokerConfigSchema);
  context.replicator.replicas = replicaAddresses;
  const epoch = context.runner.state.globalEpoch;
  context.onMutation({
    command: { kind: 'set-config', replicaAddresses },
    origin: context.origin,
    epochBefore: epoch,
    epochAfter: epoch,
    outcome: 'ok',
  });
  return EMPTY;
}

function setEpoch(context: RouteContext, call: RouteCall): RouteReply | Promise<RouteReply> {
  const epoch = parseEpoch(call.params['epoch']);
  if (epoch !== null) return mutate(context, { kind: 'set-epoch', epoch });
  const message = `epoch: expected an integer up to ${Number.MAX_SAFE_INTEGER}`;
  return { ok: false, code: 'INVALID_REQUEST', message, field: 'epoch' };
}

async function recoverEpochs(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const { isForced } = parseQuery(call, forceSchema);
  const { outcome, unreachable } = await context.recovery.recover(isForced, context.origin);
  if (!outcome.ok) return outcome;
  return json(epochRecoveryToJson({ failedAddresses: unreachable.toSorted() }));
}
