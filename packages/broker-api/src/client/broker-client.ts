import { migrationTaskToJson } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { brokerConfigSchema, brokerConfigToJson } from '../payloads/broker-config.ts';
import { brokersSchema, certificateSchema } from '../payloads/brokers.ts';
import { clusterInfoSchema, clusterSchema } from '../payloads/cluster.ts';
import { clusterMemorySchema } from '../payloads/cluster-memory.ts';
import { epochPayloadSchema, epochRecoverySchema } from '../payloads/epoch.ts';
import { addressesSchema, clusterNamesSchema } from '../payloads/listing.ts';
import { metaStoreSchema, type MetaStore } from '../payloads/meta-store.ts';
import { clusterMigrationsSchema } from '../payloads/migration.ts';
import { parsePayloadText } from '../payloads/parse-payload.ts';
import { addProxyToJson, proxySchema } from '../payloads/proxy.ts';
import { createdTokenSchema, tokensSchema } from '../payloads/tokens.ts';
import { proxyRepliesSchema } from '../payloads/proxy-replies.ts';
import { timelinePageSchema } from '../payloads/timeline.ts';
import { watchChangesSchema } from '../payloads/watch.ts';
import { syncRequestToJson, userRequestToJson } from '@undermoon/cluster-meta';
import { failoversSchema } from '../payloads/failovers.ts';
import { syncResultSchema } from '../payloads/shard-sync.ts';
import { REBALANCE_LIMITS, rebalancePlanSchema } from '../payloads/rebalance.ts';
import { resourceCheckSchema } from '../payloads/resource-check.ts';
import { clusterPlanSchema, nodesSchema } from '../payloads/scale.ts';
import {
  userListSchema,
  userPayloadSchema,
  userRequestResultSchema,
  userStatusSchema,
  userVersionSchema,
} from '../payloads/users.ts';
import { toWire } from '../payloads/wire-names.ts';
import { BROKER_ROUTES, PAGE_SIZE, routePath, type BrokerRouteName } from '../routes.ts';
import type {
  BrokerCalls,
  BrokerClient,
  ClusterCalls,
  ForceOptions,
  ProxyCalls,
  UserCalls,
  TokenCalls,
} from './broker-calls.ts';
import { BrokerList } from './broker-list.ts';
import { buildChangeInput } from './cluster-change.ts';
import { BrokerClientError } from './errors.ts';
import { BrokerExchange, type ExchangeResponse } from './exchange.ts';
import { resolveClientOptions, type BrokerClientOptions } from './options.ts';

/** Creates a broker client. It connects on first use. Throws INVALID_OPTION naming the invalid option. */
export function createBrokerClient(options: BrokerClientOptions): BrokerClient {
  const resolved = resolveClientOptions(options);
  const exchange = new BrokerExchange(resolved);
  const list = new BrokerList(exchange, resolved.brokers);
  const requests = new Requests(list);
  return {
    get brokers() {
      return list.brokers;
    },
    setBrokers: (brokers) => list.replace(brokers),
    close: () => exchange.close(),
    [Symbol.asyncDispose]: () => exchange.close(),
    certificateExpiries: () => fetchCertificateExpiries(exchange, list.brokers),
    ...brokerCalls(requests),
    ...tokenCalls(requests),
    ...clusterCalls(requests),
    ...userCalls(requests),
    ...proxyCalls(requests),
  };
}

const WATCH_WAIT_MS = 10_000;

// undermoon 0.6.2 waits up to 31 seconds for an unresponsive proxy.
const SCALE_WAIT_MS = 35_000;

// The broker waits up to ten seconds for a proxy, before and after sampling.
const SAMPLE_WAIT_MS = 20_000;

const CERTIFICATE_TIMEOUT_MS = 1000;

async function fetchCertificateExpiries(
  exchange: BrokerExchange,
  brokers: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const signal = AbortSignal.timeout(CERTIFICATE_TIMEOUT_MS);
  const results = await Promise.allSettled(
    brokers.map((broker) => exchange.send(broker, { ...BROKER_ROUTES.certificate, signal })),
  );
  const expiries = new Map<string, number>();
  for (const result of results) {
    if (result.status === 'rejected') continue;
    const parsed = parsePayloadText(certificateSchema, result.value.text);
    const expiresAt = parsed.ok ? parsed.value.expiresAt : null;
    if (expiresAt !== null) expiries.set(result.value.broker, expiresAt);
  }
  return expiries;
}

function brokerCalls(api: Requests): Omit<BrokerCalls, 'certificateExpiries'> {
  return {
    version: async () => (await api.send('version')).text.trim(),
    health: async () => {
      try {
        await api.execute('health');
        return true;
      } catch (error) {
        if (error instanceof BrokerClientError) return false;
        throw error;
      }
    },
    unreadiness: async () => {
      try {
        await api.execute('ready');
        return null;
      } catch (error) {
        const isNotReady =
          error instanceof BrokerClientError &&
          (error.code === 'NOT_READY' || error.code === 'SHUTTING_DOWN');
        if (isNotReady) return error.explanation ?? error.message;
        throw error;
      }
    },
    runningBrokers: async () => (await api.read('brokers', brokersSchema)).brokers,
    epoch: () => api.read('epoch', epochPayloadSchema),
    metadata: () => api.read('metadata', z.unknown()),
    store: () => api.read('metadata', metaStoreSchema),
    topology: () => fetchTopology(api),
    restoreMetadata: (dump, options) =>
      api.execute('restoreMetadata', {
        body: dump,
        query: {
          ...(options?.isStandby === true ? { standby: 'true' } : {}),
          ...(options?.withTokens === true ? { tokens: 'true' } : {}),
        },
      }),
    setEpoch: (epoch) => api.execute('setEpoch', { params: { epoch } }),
    recoverEpochs: (options) =>
      api.read('recoverEpochs', epochRecoverySchema, { query: forceQuery(options) }),
    config: () => api.read('config', brokerConfigSchema),
    setConfig: (config) => api.execute('setConfig', { body: brokerConfigToJson(config) }),
    watch: (since, { waitMs = WATCH_WAIT_MS, signal } = {}) => {
      const stream = since?.stream ?? null;
      const query = {
        ...(since === null ? {} : { since: since.epoch }),
        ...(stream === null ? {} : { stream: encodeURIComponent(stream) }),
        wait_ms: waitMs,
      };
      return api.read('watch', watchChangesSchema, { query, waitMs, signal });
    },
    events: ({ cursor, cluster, since, limit, waitMs, signal } = {}) => {
      const query: Record<string, string> = {};
      for (const [name, value] of Object.entries({
        cursor,
        cluster,
        since,
        limit,
        wait_ms: waitMs,
      })) {
        if (value !== undefined && value !== null) query[name] = encodeURIComponent(value);
      }
      return api.read('events', timelinePageSchema, { query, waitMs: waitMs ?? 0, signal });
    },
  };
}

async function fetchTopology(api: Requests): Promise<MetaStore> {
  try {
    return await api.read('topology', metaStoreSchema);
  } catch (error) {
    // A 0.6.2 broker lacks the route, and has no secrets in its dump.
    const code = error instanceof BrokerClientError ? error.code : null;
    if (code !== 'ROUTE_NOT_FOUND' && code !== 'METHOD_NOT_ALLOWED') throw error;
    return api.read('metadata', metaStoreSchema);
  }
}

function tokenCalls(api: Requests): TokenCalls {
  return {
    tokens: async () => (await api.read('tokens', tokensSchema)).tokens,
    createToken: async (tokenName, body) =>
      (await api.read('createToken', createdTokenSchema, { params: { tokenName }, body })).token,
    revokeToken: (tokenName) => api.execute('revokeToken', { params: { tokenName } }),
  };
}

function clusterCalls(api: Requests): ClusterCalls {
  return {
    clusterNames: () =>
      fetchAllPages(
        async (query) => (await api.read('clusterNames', clusterNamesSchema, { query })).names,
      ),
    cluster: async (name) =>
      (await api.read('cluster', clusterSchema, { params: { name } })).cluster,
    clusterInfo: (name) => api.read('clusterInfo', clusterInfoSchema, { params: { name } }),
    clusterMemory: async (name) =>
      (await api.read('clusterMemory', clusterMemorySchema, { params: { name } })).memory,
    createCluster: (name, nodeNumber, { durability } = {}) =>
      api.execute('createCluster', { params: { name }, body: toWire({ nodeNumber, durability }) }),
    deleteCluster: (name) => api.execute('deleteCluster', { params: { name } }),
    changeClusterConfig: (name, changes) =>
      api.execute('changeClusterConfig', { params: { name }, body: Object.fromEntries(changes) }),
    balanceCluster: (name, options) =>
      api.execute('balanceCluster', { params: { name }, query: forceQuery(options) }),
    addNodes: (name, nodeNumber) =>
      api.read('addNodes', nodesSchema, buildChangeInput({ kind: 'addNodes', name, nodeNumber })),
    addNodesUpTo: (name, nodeNumber) =>
      api.read(
        'addNodesUpTo',
        nodesSchema,
        buildChangeInput({ kind: 'addNodesUpTo', name, nodeNumber }),
      ),
    deleteFreeNodes: (name) => api.execute('deleteFreeNodes', { params: { name } }),
    expandCluster: (name) => api.execute('expandCluster', { params: { name } }),
    shrinkCluster: (name, nodeNumber) =>
      api.execute('shrinkCluster', { params: { name, nodeNumber } }),
    scaleCluster: (name, nodeNumber) =>
      api.execute('scaleCluster', { params: { name, nodeNumber }, waitMs: SCALE_WAIT_MS }),
    rebalanceCluster: (name) => api.execute('rebalanceCluster', { params: { name } }),
    planRebalance: (name, query) => {
      const { by, thresholdPercent = REBALANCE_LIMITS.thresholdPercent.default } = query;
      const { sampleSeconds = REBALANCE_LIMITS.sampleSeconds.default } = query;
      return api.read('planRebalance', rebalancePlanSchema, {
        params: { name },
        query: { by, threshold_percent: thresholdPercent, sample_seconds: sampleSeconds },
        waitMs: 1000 * sampleSeconds + SAMPLE_WAIT_MS,
      });
    },
    moveSlots: (name, moves) => api.execute('moveSlots', { params: { name }, body: { moves } }),
    previewChange: async (change) => {
      // A 0.6.2 broker would ignore dry_run and apply the change. It has no health route, so this request fails
      // first.
      await api.execute('health');
      const input = { ...buildChangeInput(change), query: { dry_run: 'true' } };
      return api.read(change.kind, clusterPlanSchema, input);
    },
    migrations: (name) => api.read('migrations', clusterMigrationsSchema, { params: { name } }),
    pauseMigrations: (name) => api.execute('pauseMigrations', { params: { name } }),
    resumeMigrations: (name) => api.execute('resumeMigrations', { params: { name } }),
    cancelMigrations: (name) => api.execute('cancelMigrations', { params: { name } }),
    commitMigration: (task) => api.execute('commitMigration', { body: migrationTaskToJson(task) }),
  };
}

function userCalls(api: Requests): UserCalls {
  return {
    users: (name) => api.read('users', userListSchema, { params: { name } }),
    user: (name, user) => api.read('user', userPayloadSchema, { params: { name, user } }),
    setUser: (name, user, update) =>
      api.read('setUser', userPayloadSchema, { params: { name, user }, body: toWire(update) }),
    deleteUser: (name, user) =>
      api.read('deleteUser', userVersionSchema, { params: { name, user } }),
    userStatus: (name) => api.read('userStatus', userStatusSchema, { params: { name } }),
    relayUserRequest: async (address, request) => {
      const input = { params: { address }, body: userRequestToJson(request) };
      return (await api.read('relayUserRequest', userRequestResultSchema, input)).cluster;
    },
  };
}

function proxyCalls(api: Requests): ProxyCalls {
  return {
    proxyAddresses: () =>
      fetchAllPages(
        async (query) => (await api.read('proxyAddresses', addressesSchema, { query })).addresses,
      ),
    proxy: async (address) => (await api.read('proxy', proxySchema, { params: { address } })).proxy,
    proxyStatus: async (address) =>
      (await api.read('proxyStatus', proxyRepliesSchema, { params: { address } })).replies,
    addProxy: (request) => api.execute('addProxy', { body: addProxyToJson(request) }),
    removeProxy: (address) => api.execute('removeProxy', { params: { address } }),
    drainProxy: (address) => api.execute('drainProxy', { params: { address } }),
    undrainProxy: (address) => api.execute('undrainProxy', { params: { address } }),
    drainedProxies: async () => [...(await api.read('drainedProxies', addressesSchema)).addresses],
    failedProxies: async () => [...(await api.read('failedProxies', addressesSchema)).addresses],
    failures: async () => [...(await api.read('failures', addressesSchema)).addresses],
    reportFailure: (address, reporterId) =>
      api.execute('reportFailure', { params: { address, reporterId } }),
    withdrawReport: (address, reporterId) =>
      api.execute('withdrawReport', { params: { address, reporterId } }),
    checkResources: () => api.read('checkResources', resourceCheckSchema),
    failover: async (address, options) => {
      const node = options?.node === undefined ? {} : { node: options.node };
      const input = { params: { address }, query: { ...forceQuery(options), ...node } };
      return (await api.read('failover', proxySchema, input)).proxy;
    },
    syncShards: async (requests) => {
      const body = { requests: requests.map(syncRequestToJson) };
      return (await api.read('syncShards', syncResultSchema, { body })).clusters;
    },
    failovers: () => api.read('failovers', failoversSchema),
  };
}

interface RequestInput {
  readonly params?: Readonly<Record<string, string | number>>;
  readonly query?: Readonly<Record<string, string | number>>;
  readonly body?: unknown;
  readonly waitMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/** Sends requests by route name. */
class Requests {
  readonly #list: BrokerList;

  constructor(list: BrokerList) {
    this.#list = list;
  }

  async send(route: BrokerRouteName, input: RequestInput = {}): Promise<ExchangeResponse> {
    const path = routePath(route, input.params, input.query);
    const { method } = BROKER_ROUTES[route];
    const { body, waitMs, signal } = input;
    return this.#list.send({ method, path, body, waitMs, signal });
  }

  /**
   * Sends a request whose response has no result. The body must still be empty or JSON: with a wrong base path, the
   * application around a broker may respond with 200 and a web page.
   */
  async execute(route: BrokerRouteName, input?: RequestInput): Promise<void> {
    const response = await this.send(route, input);
    if (response.text !== '') parseResponse(z.unknown(), response);
  }

  async read<T>(route: BrokerRouteName, schema: z.ZodType<T>, input?: RequestInput): Promise<T> {
    return parseResponse(schema, await this.send(route, input));
  }
}

function parseResponse<T>(schema: z.ZodType<T>, { broker, status, text }: ExchangeResponse): T {
  const parsed = parsePayloadText(schema, text);
  if (parsed.ok) return parsed.value;
  const message = `${broker} sent an invalid response: ${parsed.message}. Check the broker's address and base path.`;
  throw new BrokerClientError('BAD_RESPONSE', message, { broker, status });
}

function forceQuery({ isForced = false }: ForceOptions = {}): Readonly<Record<string, string>> {
  return isForced ? { force: 'true' } : {};
}

// The listing can change between pages, so duplicates are removed.
async function fetchAllPages<T>(
  page: (query: { offset: number; limit: number }) => Promise<readonly T[]>,
): Promise<T[]> {
  const all = new Set<T>();
  for (let offset = 0; ; offset += PAGE_SIZE) {
    const entries = await page({ offset, limit: PAGE_SIZE });
    for (const entry of entries) all.add(entry);
    if (entries.length < PAGE_SIZE) return [...all];
  }
}
