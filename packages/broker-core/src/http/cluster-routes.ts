import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import type { ConfigChanges, StoredCluster } from '@undermoon/broker-api';
import { fitsInMemory, isIdle } from '@undermoon/broker-api/internal';
import {
  DEFAULT_KEY_PREFIXES,
  parsePrefixes,
  CLUSTER_DEFAULTS,
  findServerValue,
  parseClusterName,
  REDIS_FIELD_PREFIX,
  type ClusterName,
} from '@undermoon/cluster-meta';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import { formatBytes, ok } from '@undermoon/runtime';
import { listBackups } from '../core/operations/backup-ops.ts';
import { changeConfig } from '../core/operations/cluster-ops.ts';
import { listProxiesToCheckForBalance } from '../core/operations/drain-ops.ts';
import { listRoles } from '../core/operations/role-ops.ts';
import { listMembers } from '../core/placement/proxy-pool.ts';
import type { StoreError } from '../core/state/command.ts';
import { clusterInfo, clusterView, paginate } from '../core/state/query.ts';
import { fetchClusterMemory } from '../proxies/fetch-memory.ts';
import { fetchSlowLog } from '../proxies/fetch-slow-log.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import { sanitize } from '../store/timeline-events.ts';
import { getVisibleState } from './access-policy.ts';
import { change, preview, type ClusterCommand, type DryRunQuery } from './migration-routes.ts';
import {
  mutate,
  requireCluster,
  type RouteContext,
  type RouteHandlers,
  type RouteReply,
} from './route-definition.ts';
import { switchOver } from './switch-over.ts';

/** Handlers for clusters and their nodes. */
export const CLUSTER_HANDLERS: RouteHandlers<'clusters'> = {
  clusterNames: ({ caller, runner }, { query }) =>
    ok({ names: paginate(getVisibleState(caller, runner.state).clusters.keys(), query) }),

  cluster({ runner, cache, isAdmin }, { params }) {
    const name = parseClusterName(params.name);
    const stored = name === null ? undefined : runner.state.clusters.get(name);
    return ok(
      stored === undefined ? { cluster: null } : cache.cluster(runner.state, stored, isAdmin),
    );
  },

  async createCluster(context, { params: { name }, query, body }) {
    const { nodeNumber, shards, replicas, durability, sharding, recreateLostShards } = body;
    if (nodeNumber !== undefined && (shards ?? replicas) !== undefined) {
      const message = 'node_number: cannot be combined with shards or replicas';
      return { ok: false, code: 'INVALID_SHAPE', message, field: 'node_number' };
    }
    const size =
      shards === undefined
        ? nodeNumber !== undefined && { nodeNumber }
        : { shards, replicas: replicas ?? CLUSTER_DEFAULTS.replicas };
    if (size === false) {
      const message = 'node_number: required, unless shards is given';
      return { ok: false, code: 'INVALID_BODY', message, field: 'node_number' };
    }
    // Chunks may run on proxies of undermoon 0.6.2, which have no rules.
    const defaults = shards === undefined ? [] : DEFAULT_KEY_PREFIXES;
    const keyPrefixes = body.keyPrefixes === undefined ? defaults : parsePrefixes(body.keyPrefixes);
    if (keyPrefixes === null) {
      const message = 'key_prefixes: expected prefixes that each end with *, separated by spaces';
      return { ok: false, code: 'INVALID_BODY', message, field: 'key_prefixes' };
    }
    const requested = {
      kind: 'create-cluster',
      name,
      id: randomUUID(),
      durability,
      sharding,
      recreateLostShards,
      keyPrefixes,
      ...size,
    } as const;
    // The tools of undermoon 0.6.2 create clusters by node count, and cannot ask for the only mode that its proxies have.
    const mayFallBack = nodeNumber !== undefined && durability === null;
    const refusal = mayFallBack ? await context.runner.check(requested) : null;
    const command =
      refusal?.code === 'DURABILITY_UNSUPPORTED'
        ? { ...requested, durability: 'async' as const }
        : requested;
    return query.isDryRun ? preview(context, name, [command]) : mutate(context, command);
  },

  async changeShape(context, { params: { name }, query, body: { isForced, ...shape } }) {
    const cluster = context.runner.state.clusters.get(name);
    const isPossible = cluster && (cluster.layout === 'shards' || shape.layout === 'shards');
    const shortage = isPossible && !isForced && (await checkMemory(context, cluster, shape.shards));
    return shortage || change(context, query, { kind: 'change-shape', name, ...shape });
  },

  deleteCluster: (context, { params }) => mutate(context, { kind: 'delete-cluster', ...params }),

  clusterInfo: (context, { params }) =>
    ok(
      clusterInfo(
        context.runner.state,
        requireCluster(context, params.name),
        context.options.migrationLimit,
      ),
    ),

  async clusterMemory(context, { params }) {
    const cluster = requireCluster(context, params.name);
    return ok({
      memory: await fetchClusterMemory(cluster, context.options.proxyGateway.fetchMemory),
    });
  },

  async slowLog(context, { params, query: { count } }) {
    const { isAdmin: showsValues, options } = context;
    const cluster = requireCluster(context, params.name);
    return ok(await fetchSlowLog(cluster, { count, showsValues }, options.proxyGateway.relayKeys));
  },

  async changeClusterConfig(context, { params: { name }, body: changes }) {
    const rejection = await checkRedisSettings(context, name, changes);
    return rejection ?? mutate(context, { kind: 'change-config', name, changes });
  },

  backups: ({ caller, runner, options }) =>
    ok({
      backups: listBackups(
        getVisibleState(caller, runner.state),
        options.clock.now(),
        caller.role === 'admin',
      ),
    }),

  reportBackup(context, { params: { name }, body: { sentAt, ...body } }) {
    const error = body.error && toOneLine(body.error);
    const keyFile = body.keyFile === undefined ? {} : { keyFile: sanitize(body.keyFile) };
    const report = { ...body, ...keyFile, location: sanitize(body.location), error };
    const receivedAt = context.options.clock.now();
    const isAdmin = context.caller.role === 'admin';
    return mutate(context, { kind: 'report-backup', name, report, sentAt, receivedAt, isAdmin });
  },

  reportBackupCheck(context, { params: { name }, body }) {
    const { verification, retentionError } = body;
    const check = {
      ...body,
      verification: verification && {
        ...verification,
        damage: verification.damage.map((damage) => ({
          ...damage,
          object: sanitize(damage.object),
          message: toOneLine(damage.message),
        })),
      },
      retentionError: retentionError && toOneLine(retentionError),
    };
    const receivedAt = context.options.clock.now();
    return mutate(context, { kind: 'report-backup-check', name, check, receivedAt });
  },

  clusterRoles: ({ caller, runner, options }) =>
    ok({ roles: listRoles(getVisibleState(caller, runner.state), options.clock.now()) }),

  changeRole: (context, { params, body }) =>
    mutate(context, { kind: 'change-role', ...params, ...body }),

  enableStandby: (context, { params, body }) =>
    mutate(context, { kind: 'enable-standby', ...params, ...body }),

  shapeStandby(context, { params: { name }, body }) {
    const shape = { ...body, location: sanitize(body.location) };
    const receivedAt = context.options.clock.now();
    return mutate(context, { kind: 'shape-standby', name, id: randomUUID(), shape, receivedAt });
  },

  reportStandby(context, { params: { name }, body }) {
    const report = { ...body, error: body.error && toOneLine(body.error) };
    const receivedAt = context.options.clock.now();
    return mutate(context, { kind: 'report-standby', name, report, receivedAt });
  },

  requestPromotion(context, { params: { name }, body: { mode } }) {
    const receivedAt = context.options.clock.now();
    return mutate(context, { kind: 'request-promotion', name, mode, receivedAt });
  },

  promoteStandby: (context, { params, body }) =>
    mutate(context, { kind: 'promote-standby', ...params, ...body }),

  balanceCluster: (context, { params: { name }, query }) =>
    switchOver(context, {
      cluster: name,
      listProxies: () => listProxiesToCheckForBalance(context.runner.state, name),
      createCommand: (step) => ({ kind: 'balance', name, ...query, ...step }),
    }),

  addNodes: (context, { params, query, body }) =>
    addNodes(context, query, { kind: 'add-nodes', ...params, ...body }),

  addNodesUpTo: (context, { params, query, body }) =>
    addNodes(context, query, { kind: 'add-nodes-up-to', ...params, ...body }),

  deleteFreeNodes: (context, { params, query }) =>
    change(context, query, { kind: 'delete-free-nodes', ...params }),
};

/**
 * Rejects a Redis setting that a server cannot parse, because it would replace the valid value that restarted servers
 * get. A proxy or server that does not reply is no reason to reject it.
 */
async function checkRedisSettings(
  { runner: { state }, options: { proxyGateway } }: RouteContext,
  name: ClusterName,
  changes: ConfigChanges,
): Promise<StoreError | null> {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return null;
  const { redis = {} } = changeConfig(state, name, changes).state.clusters.get(name)?.config ?? {};
  const checks = listMembers(state, cluster).flatMap((proxy) =>
    Object.entries(redis).flatMap(([key, stored]) => {
      const value = stored === cluster.config.redis?.[key] ? null : findServerValue(key, stored);
      return value === null ? [] : { ...proxy, key, value };
    }),
  );
  const errors = await mapInBatches(checks, async ({ proxyAddress, nodeAddresses, key, value }) => {
    const message = await proxyGateway.checkSetting(proxyAddress, [key, value], nodeAddresses);
    const field = { key: REDIS_FIELD_PREFIX + key, value };
    return message && ({ ok: false, code: 'INVALID_CONFIG', message, ...field } as const);
  });
  return errors.find(Boolean) || null;
}

/** Masters that run out of memory during a scale-in would reject client writes. */
async function checkMemory(
  { options }: RouteContext,
  cluster: StoredCluster,
  shards: number | undefined,
): Promise<StoreError | null> {
  const current = cluster.shards.filter((shard) => !isIdle(cluster, shard)).length;
  if (shards === undefined || shards >= current || shards === cluster.plannedShards?.length)
    return null;
  const memory = await fetchClusterMemory(cluster, options.proxyGateway.fetchMemory);
  if (memory === null || memory.maxBytes === null) return null;
  const capacity = (memory.maxBytes * shards) / current;
  if (fitsInMemory(memory, capacity)) return null;
  const message = `cannot scale in cluster ${cluster.name}: not enough memory. The data uses ${formatBytes(memory.usedBytes)}; the remaining masters have ${formatBytes(capacity)}, of which 10% must stay free. Increase maxmemory`;
  return { ok: false, code: 'INSUFFICIENT_MEMORY', message };
}

async function addNodes(
  context: RouteContext,
  { isDryRun }: DryRunQuery,
  command: ClusterCommand,
): Promise<RouteReply<'addNodes'>> {
  if (isDryRun) return preview(context, command.name, [command]);
  const conflict = context.scaleJobs.findConflict(command.name);
  if (conflict !== null) return conflict;
  const { state, outcome, events } = await context.runner.run(command, context.origin);
  if (!outcome.ok) return outcome;
  const added = events.find((event) => event.kind === 'nodes-added');
  const cluster = state.clusters.get(command.name);
  assert(added !== undefined && cluster !== undefined, 'a successful command adds nodes');
  const { nodes } = clusterView(state, cluster, context.options.migrationLimit);
  return ok(nodes.slice(-added.nodeNumber));
}

/** Every role sees these errors, and that of a failed replay can quote the arguments of a command. */
function toOneLine(text: string): string {
  return sanitize(omitEchoedArguments(text).replaceAll(/\s+/g, ' '));
}
