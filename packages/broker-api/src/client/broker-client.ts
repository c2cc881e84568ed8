import { findUnknownOption, isPlainObject } from '@undermoon/runtime';
import { truncateCheck, truncateReport } from '../contract/backups.ts';
import type { ConfigChanges } from '../contract/clusters.ts';
import { metaStoreSchema } from '../contract/meta-store.ts';
import { dryRunResponseSchema } from '../contract/migrations.ts';
import { REBALANCE_LIMITS } from '../contract/rebalance.ts';
import { SWITCHOVERS_MS_MAX } from '../contract/route.ts';
import { parsePayloadText } from '../payloads/parse-payload.ts';
import { BROKER_ROUTES, PAGE_SIZE } from '../routes.ts';
import type {
  BrokerCalls,
  BrokerClient,
  ClusterCalls,
  ProxyCalls,
  TokenCalls,
  UserCalls,
} from './broker-calls.ts';
import { BrokerList } from './broker-list.ts';
import { BrokerClientError } from './errors.ts';
import { BrokerExchange } from './exchange.ts';
import { resolveClientOptions, type BrokerClientOptions } from './options.ts';
import { pollBroker } from './poll.ts';
import { RouteCalls } from './route-calls.ts';

/** The options that say where the brokers are and how to log in to them. */
export type BrokerAccess = Pick<
  BrokerClientOptions,
  'brokers' | 'token' | 'tls' | 'headers' | 'dispatcher'
>;

const accessByClient = new WeakMap<BrokerClient, BrokerAccess>();

/** Returns the options for another client of the same brokers, or `null` unless `createBrokerClient` created `client`. */
export function findBrokerAccess(client: BrokerClient): BrokerAccess | null {
  const access = accessByClient.get(client);
  return access === undefined ? null : { ...access, brokers: client.brokers };
}

/** Creates a broker client. It connects on first use. Throws INVALID_OPTION naming the invalid option. */
export function createBrokerClient(options: BrokerClientOptions): BrokerClient {
  const resolved = resolveClientOptions(options);
  const exchange = new BrokerExchange(resolved);
  const list = new BrokerList(exchange, resolved.brokers);
  const api = new RouteCalls(list);
  const client: BrokerClient = {
    get brokers() {
      return list.brokers;
    },
    call: api.call,
    setBrokers: (brokers) => list.replace(brokers),
    close: () => exchange.close(),
    [Symbol.asyncDispose]: () => exchange.close(),
    certificateExpiries: () => fetchCertificateExpiries(exchange, list.brokers),
    ...brokerCalls(api),
    ...tokenCalls(api),
    ...clusterCalls(api),
    ...userCalls(api),
    ...proxyCalls(api),
  };
  const { brokers, token, tls, headers } = resolved;
  accessByClient.set(client, { brokers, token, tls, headers, dispatcher: options.dispatcher });
  return client;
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
  const { method, path, response } = BROKER_ROUTES.certificate;
  const signal = AbortSignal.timeout(CERTIFICATE_TIMEOUT_MS);
  const results = await Promise.allSettled(
    brokers.map((broker) => exchange.send(broker, { method, path, signal })),
  );
  const expiries = new Map<string, number>();
  for (const result of results) {
    if (result.status === 'rejected') continue;
    const parsed = parsePayloadText(response, result.value.text);
    const expiresAt = parsed.ok ? parsed.value.expiresAt : null;
    if (expiresAt !== null) expiries.set(result.value.broker, expiresAt);
  }
  return expiries;
}

function brokerCalls(api: RouteCalls): Omit<BrokerCalls, 'certificateExpiries'> {
  const { call } = api;
  return {
    version: async () => (await call('version')).trim(),
    health: async () => {
      try {
        await call('health');
        return true;
      } catch (error) {
        if (error instanceof BrokerClientError) return false;
        throw error;
      }
    },
    unreadiness: async () => {
      try {
        await call('ready');
        return null;
      } catch (error) {
        const isNotReady =
          error instanceof BrokerClientError &&
          (error.code === 'NOT_READY' || error.code === 'SHUTTING_DOWN');
        if (isNotReady) return error.explanation ?? error.message;
        throw error;
      }
    },
    runningBrokers: async () => (await call('brokers')).brokers,
    epoch: () => call('epoch'),
    metadata: () => call('metadata'),
    store: () => api.read('metadata', metaStoreSchema),
    topology: () => call('topology'),
    restoreMetadata: (body, query) => call('restoreMetadata', { body, query }),
    setEpoch: (epoch) => call('setEpoch', { params: { epoch } }),
    recoverEpochs: (query) => call('recoverEpochs', { query }),
    config: () => call('config'),
    setConfig: (config) => call('setConfig', { body: config }),
    watch: (since, { waitMs = WATCH_WAIT_MS, signal } = {}) => {
      const query = { since: since?.epoch, stream: since?.stream, waitMs };
      return call('watch', { query, waitMs, signal });
    },
    events: ({ signal, ...query } = {}) =>
      call('events', { query, waitMs: query.waitMs ?? 0, signal }),
  };
}

function tokenCalls({ call }: RouteCalls): TokenCalls {
  return {
    tokens: async () => (await call('tokens')).tokens,
    joinPayload: () => call('joinPayload'),
    createToken: async (tokenName, body) =>
      (await call('createToken', { params: { tokenName }, body })).token,
    revokeToken: (tokenName) => call('revokeToken', { params: { tokenName } }),
  };
}

/** An option that was dropped silently could leave the cluster with a weaker durability than was asked for. */
function checkNewCluster(options: unknown, extra: readonly unknown[] = []): void {
  const settings = ['durability', 'sharding', 'recreateLostShards', 'keyPrefixes'];
  const known = ['shards', 'replicas', 'nodeNumber', ...settings];
  const message =
    extra.length > 0
      ? 'createCluster takes a name and one options object'
      : findUnknownOption(options, known);
  if (message !== null) throw new BrokerClientError('INVALID_OPTION', message);
}

function toConfigChanges(changes: unknown): ConfigChanges {
  if (!isPlainObject(changes))
    throw new BrokerClientError(
      'INVALID_OPTION',
      "changes: expected an object, such as { durability: 'async' }",
    );
  return Object.entries(changes).map(([field, value]) => {
    if (['string', 'number', 'boolean'].includes(typeof value)) return [field, String(value)];
    throw new BrokerClientError(
      'INVALID_OPTION',
      `${field}: expected a string, a number or a boolean`,
    );
  });
}

function clusterCalls(api: RouteCalls): ClusterCalls {
  const { call } = api;
  return {
    clusterNames: () =>
      fetchAllPages(async (query) => (await call('clusterNames', { query })).names),
    cluster: async (name) => (await call('cluster', { params: { name } })).cluster,
    clusterInfo: (name) => call('clusterInfo', { params: { name } }),
    clusterMemory: async (name) => (await call('clusterMemory', { params: { name } })).memory,
    createCluster: async (name, body, ...extra: unknown[]) => {
      checkNewCluster(body, extra);
      // Fails with a 0.6.2 broker, which would create the cluster with a weaker durability.
      if (body?.durability !== undefined) await call('health');
      await call('createCluster', { params: { name }, body });
    },
    changeShape: (name, body) => call('changeShape', { params: { name }, body }),
    deleteCluster: (name) => call('deleteCluster', { params: { name } }),
    changeClusterConfig: async (name, changes) =>
      call('changeClusterConfig', { params: { name }, body: toConfigChanges(changes) }),
    backups: async () => (await call('backups')).backups,
    reportBackup: (name, report, sentAt = Date.now()) => {
      const body = { ...truncateReport(report), sentAt };
      return call('reportBackup', { params: { name }, body });
    },
    reportBackupCheck: (name, check) =>
      call('reportBackupCheck', { params: { name }, body: truncateCheck(check) }),
    balanceCluster: (name, query) =>
      call('balanceCluster', { params: { name }, query, waitMs: SWITCHOVERS_MS_MAX }),
    addNodes: (name, nodeNumber) => call('addNodes', { params: { name }, body: { nodeNumber } }),
    addNodesUpTo: (name, nodeNumber) =>
      call('addNodesUpTo', { params: { name }, body: { nodeNumber } }),
    deleteFreeNodes: (name) => call('deleteFreeNodes', { params: { name } }),
    expandCluster: (name) => call('expandCluster', { params: { name } }),
    shrinkCluster: (name, nodeNumber) => call('shrinkCluster', { params: { name, nodeNumber } }),
    scaleCluster: (name, nodeNumber) =>
      call('scaleCluster', { params: { name, nodeNumber }, waitMs: SCALE_WAIT_MS }),
    rebalanceCluster: (name) => call('rebalanceCluster', { params: { name } }),
    planRebalance: (name, query) => {
      const { sampleSeconds = REBALANCE_LIMITS.sampleSeconds.default } = query;
      const waitMs = 1000 * sampleSeconds + SAMPLE_WAIT_MS;
      return call('planRebalance', { params: { name }, query, waitMs });
    },
    moveSlots: (name, moves) => call('moveSlots', { params: { name }, body: { moves } }),
    previewChange: async (change) => {
      // A 0.6.2 broker would ignore dry_run and apply the change. It has no health route, so this request fails
      // first.
      await call('health');
      // Each route takes the fields that it needs, from either its path or its body.
      const { kind, name, ...body } = change;
      if (kind === 'createCluster') checkNewCluster(body);
      const params = { name, ...('nodeNumber' in body && { nodeNumber: body.nodeNumber }) };
      const input = { params, body, query: { isDryRun: true } };
      return (await api.read(kind, dryRunResponseSchema, input)).plan;
    },
    migrations: (name) => call('migrations', { params: { name } }),
    pauseMigrations: (name) => call('pauseMigrations', { params: { name } }),
    resumeMigrations: (name) => call('resumeMigrations', { params: { name } }),
    cancelMigrations: (name) => call('cancelMigrations', { params: { name } }),
    commitMigration: (task) => call('commitMigration', { body: task }),
  };
}

function userCalls({ call }: RouteCalls): UserCalls {
  return {
    users: (name) => call('users', { params: { name } }),
    user: (name, user) => call('user', { params: { name, user } }),
    setUser: (name, user, update) => call('setUser', { params: { name, user }, body: update }),
    deleteUser: (name, user) => call('deleteUser', { params: { name, user } }),
    userStatus: (name) => call('userStatus', { params: { name } }),
    relayUserRequest: async (address, body) =>
      (await call('relayUserRequest', { params: { address }, body })).cluster,
  };
}

function proxyCalls({ call }: RouteCalls): ProxyCalls {
  return {
    proxyAddresses: () =>
      fetchAllPages(async (query) => (await call('proxyAddresses', { query })).addresses),
    proxy: async (address) => (await call('proxy', { params: { address } })).proxy,
    proxyStatus: async (address) => (await call('proxyStatus', { params: { address } })).replies,
    addProxy: (request) => call('addProxy', { body: request }),
    removeProxy: (address) => call('removeProxy', { params: { address } }),
    drainProxy: (address, { owner } = {}) =>
      call('drainProxy', { params: { address }, query: { owner }, waitMs: SWITCHOVERS_MS_MAX }),
    waitUntilDrained: async (address, { timeoutMs = 60_000 } = {}) => {
      const request = async () => (await call('stopBlocker', { params: { address } })).blocker;
      const blocker = await pollBroker(request, timeoutMs, Boolean);
      if (blocker !== null) throw new BrokerClientError('DRAIN_TIMEOUT', blocker.message, blocker);
    },
    undrainProxy: (address, { owner } = {}) =>
      call('undrainProxy', { params: { address }, query: { owner }, waitMs: SWITCHOVERS_MS_MAX }),
    drainedProxies: async () => [...(await call('drainedProxies')).addresses],
    failedProxies: async () => [...(await call('failedProxies')).addresses],
    failures: async () => [...(await call('failures')).addresses],
    reportFailure: (address, reporterId) =>
      call('reportFailure', { params: { address, reporterId } }),
    withdrawReport: (address, reporterId) =>
      call('withdrawReport', { params: { address, reporterId } }),
    checkResources: () => call('checkResources'),
    failover: async (address, query) =>
      (await call('failover', { params: { address }, query })).proxy,
    syncShards: async (requests) => (await call('syncShards', { body: { requests } })).clusters,
    failovers: () => call('failovers'),
  };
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
