// The files in snapshots/ record the wire format. After an intended change, update them with `vitest run openapi -u`.
import { Validator } from '@seriousme/openapi-schema-validator';
import {
  BROKER_ROUTES,
  BROKER_STATUS,
  openApiDocument,
  routePath,
  type BrokerRouteName,
} from '@undermoon/broker-api';
import { encodeSlotMemoryStep } from '@undermoon/cluster-meta';
import { ok } from '@undermoon/runtime';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { describe, expect, test } from 'vitest';
import {
  addProxies,
  bearer,
  JOIN_SECRET,
  JOIN_TOKEN,
  startBroker,
  type TestResponse,
  type RunningBroker,
} from './http-fixture.ts';
import { EXPANDING_DUMP, buildStatuses } from './store-fixture.ts';

interface Operation {
  readonly responses: Record<
    string,
    { readonly description: string; readonly content?: Record<string, { schema: object }> }
  >;
}

const DOCUMENT = openApiDocument() as {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { readonly schemas: object };
};
const ajv = new Ajv2020({ strict: false, allErrors: true });
ajv.addSchema(DOCUMENT, 'api');

function findOperation(route: BrokerRouteName): Operation {
  const { method, path } = BROKER_ROUTES[route];
  const item = DOCUMENT.paths[path.replace(/:([A-Za-z]+)/g, '{$1}')];
  const operation = item?.[method.toLowerCase()];
  if (operation === undefined) throw new Error(`${route} is not in the document`);
  return operation;
}

/** Validates a response against the document and returns the violations. */
function validateResponse(route: BrokerRouteName, answer: TestResponse): string[] {
  const { method, path } = BROKER_ROUTES[route];
  const response = findOperation(route).responses[answer.status];
  if (response === undefined) return [`${route}: status ${answer.status} is not described`];
  if (answer.text === '') return [];
  const type = (answer.headers.get('content-type') ?? '').split(';')[0] ?? '';
  if (response.content?.[type] === undefined) return [`${route}: ${type} is not described`];
  if (type !== 'application/json') return [];
  const pointer = [
    'paths',
    path.replace(/:([A-Za-z]+)/g, '{$1}'),
    method.toLowerCase(),
    'responses',
    `${answer.status}`,
    'content',
    type,
    'schema',
  ].map((part) => encodeURIComponent(part.replace(/~/g, '~0').replace(/\//g, '~1')));
  const validate = ajv.getSchema(`api#/${pointer.join('/')}`);
  if (validate === undefined) return [`${route}: no schema at ${pointer.join('/')}`];
  if (validate(answer.json) === true) return [];
  return (validate.errors ?? []).map((error) => `${route} ${error.instancePath} ${error.message}`);
}

type Call = readonly [
  route: BrokerRouteName,
  status: number,
  params?: Record<string, string | number>,
  body?: unknown,
  query?: Record<string, string | number>,
];

const DEMO = { name: 'demo' };
const proxyBody = (n: number): object => ({
  proxy_address: `10.0.0.${n}:6001`,
  nodes: [`10.0.0.${n}:7001`, `10.0.0.${n}:7002`],
});

const MARK_IN_SYNC = {
  id: 'a-1',
  proxy_address: '10.0.0.1:6001',
  master: '10.0.0.1:7001',
  version: 0,
  master_run_id: 'run-10-0-0-1-7001',
  in_sync: [{ node: '10.0.0.2:7002', run_id: 'run-10-0-0-2-7002' }],
  broker_lease_ms: 0,
};

const USER_REQUEST = {
  id: 'a-2',
  cluster_name: 'demo',
  version: 1,
  expires_at: 2e9,
  set: [],
  remove: [],
};

const STANDBY_SHARD = { id: 1, slots: [[0, 16_383]] };
const STANDBY_SHAPE = {
  runner: 'r',
  archive_id: 'a2',
  location: '/backup',
  shards: [STANDBY_SHARD],
  replicas: 0,
  lost_servers: [],
  replaces_data: true,
};
const STANDBY_REPORT = {
  runner: 'r',
  phase: 'loading',
  point_time: null,
  is_final: false,
  missing_replicas: 0,
  error: null,
  has_promotion_failed: false,
};
const PROMOTED_SHARD = { ...STANDBY_SHARD, servers: [{ address: '10.0.1.1:7001', run_id: 'run' }] };
const BACKUP_REPORT = {
  archive_id: 'a1',
  location: '/backup',
  mode: 'continuous',
  newest_time: null,
  max_age_ms: 60_000,
  periods: [],
  error: 'disk full',
  sent_at: 1,
};

// Calls every route successfully at least once, and most of them once with an error.
const CALLS: readonly Call[] = [
  ['health', 200],
  ['ready', 200],
  ['brokers', 200],
  ['members', 200],
  ['clock', 200],
  [
    'reportLinks',
    200,
    {},
    { report: { kind: 'coordinator', name: 'c1', links: [] }, clock_offset_ms: 0 },
  ],
  ['checkLinks', 200, {}, { targets: [], sources: [] }],
  ['forgetMember', 200, {}, { name: 'c1' }],
  ['certificate', 200],
  ['release', 200],
  ['proxyStatus', 200, { address: '10.0.0.1:6001' }],
  ['proxyStatus', 404, { address: '10.9.9.9:6001' }],
  ['proxyKeys', 404, { address: '10.9.9.9:6001' }, { command: ['UMCTL', 'KEYSTATS'] }],
  ['proxyKeys', 400, { address: '10.0.0.1:6001' }, { command: ['UMCTL', 'SHUTDOWN'] }],
  ['createToken', 200, { tokenName: 'a' }, { role: 'read', clusters: ['demo'] }],
  ['createToken', 409, { tokenName: 'a' }, { role: 'read' }],
  ['createToken', 400, { tokenName: 'b' }, { role: 'read', cluster: ['demo'] }],
  [
    'createToken',
    200,
    { tokenName: 'j' },
    { ...JOIN_TOKEN, expiresAt: undefined, expires_at: JOIN_TOKEN.expiresAt },
  ],
  ['joinPayload', 200],
  ['tokens', 200],
  ['topology', 200],
  ['metadata', 200],
  ['revokeToken', 200, { tokenName: 'a' }],
  ['revokeToken', 200, { tokenName: 'j' }],
  ['revokeToken', 404, { tokenName: 'a' }],
  ['metrics', 200],
  ['version', 200],
  ['openApi', 200],
  ['addProxy', 200, {}, proxyBody(9)],
  ['addProxy', 409, {}, proxyBody(9)],
  ['addProxy', 400, {}, { proxy_address: 5 }],
  ['addProxy', 400, {}, { ...proxyBody(8), replica_address: '10.0.0.8:7001' }],
  ['removeProxy', 200, { address: '10.0.0.9:6001' }],
  ['removeProxy', 404, { address: '10.0.0.9:6001' }],
  ['createCluster', 200, DEMO, { node_number: 4 }],
  ['createCluster', 409, DEMO, { node_number: 4 }],
  // From here on, the responses include replicas.
  ['addProxy', 409, {}, { ...proxyBody(1), replica_address: '10.0.0.1:6002' }],
  ['createCluster', 400, { name: 'x' }, { node_number: 3 }],
  ['clusterNames', 200, {}, undefined, { offset: 0, limit: 1 }],
  ['clusterNames', 400, {}, undefined, { limit: 'x' }],
  ['cluster', 200, DEMO],
  ['cluster', 200, { name: 'nobody' }],
  ['clusterInfo', 200, DEMO],
  ['clusterInfo', 404, { name: 'nobody' }],
  ['clusterMemory', 200, DEMO],
  ['clusterMemory', 404, { name: 'nobody' }],
  ['changeClusterConfig', 200, DEMO, { migration_scan_count: '3' }],
  ['changeClusterConfig', 200, DEMO, { split_commands: 'true' }],
  ['changeClusterConfig', 400, DEMO, { migration_scan_count: '0' }],
  ['changeClusterConfig', 400, DEMO, { split_commands: 'yes' }],
  ['balanceCluster', 200, DEMO],
  ['changeShape', 200, DEMO, { layout: 'shards', shards: 1 }, { dry_run: 'true' }],
  ['changeShape', 409, DEMO, { replicas: 2 }],
  ['syncShards', 400, {}, { requests: [{}] }],
  // From here on, the responses include the record of a shard.
  ['syncShards', 200, {}, { requests: [MARK_IN_SYNC] }],
  ['setUser', 400, { ...DEMO, user: 'app' }, { rules: ['nonsense'] }],
  ['setUser', 409, { ...DEMO, user: 'default' }, { rules: ['>secret'] }],
  // From here on, the responses include users.
  ['setUser', 200, { ...DEMO, user: 'app' }, { rules: ['on'], max_connections: 5 }],
  ['relayUserRequest', 200, { address: '10.0.0.1:6001' }, USER_REQUEST],
  ['relayUserRequest', 404, { address: '10.0.0.9:6001' }, USER_REQUEST],
  ['users', 200, DEMO],
  ['user', 200, { ...DEMO, user: 'app' }],
  ['user', 404, { ...DEMO, user: 'nobody' }],
  ['userStatus', 200, DEMO],
  ['metadata', 200],
  ['cluster', 200, DEMO],
  ['deleteUser', 200, { ...DEMO, user: 'app' }],
  ['deleteUser', 404, { ...DEMO, user: 'app' }],
  ['proxyAddresses', 200],
  ['proxy', 200, { address: '10.0.0.1:6001' }],
  ['proxy', 200, { address: '10.0.0.8:6001' }],
  ['addNodes', 200, DEMO, { node_number: 4 }, { dry_run: 'true' }],
  ['addNodesUpTo', 200, DEMO, { cluster_node_number: 8 }, { dry_run: '1' }],
  ['addNodes', 200, DEMO, { node_number: 4 }],
  ['addNodes', 409, DEMO, { node_number: 400 }],
  ['addNodesUpTo', 409, DEMO, { cluster_node_number: 4 }],
  ['deleteFreeNodes', 200, DEMO, undefined, { dry_run: 'true' }],
  ['expandCluster', 200, DEMO, undefined, { dry_run: 'true' }],
  ['expandCluster', 400, DEMO, undefined, { dry_run: 'x' }],
  ['shrinkCluster', 409, { ...DEMO, nodeNumber: 4 }],
  ['scaleCluster', 200, { ...DEMO, nodeNumber: 8 }, undefined, { dry_run: 'true' }],
  ['rebalanceCluster', 404, { name: 'nobody' }],
  ['planRebalance', 200, DEMO, undefined, { by: 'memory' }],
  ['planRebalance', 404, { name: 'nobody' }, undefined, { by: 'memory' }],
  ['planRebalance', 400, DEMO, undefined, { by: 'memory', sample_seconds: '0' }],
  [
    'moveSlots',
    200,
    DEMO,
    { moves: [{ from: '10.0.0.1:7001', to: '10.0.0.2:7001', ranges: [[0, 1]] }] },
    { dry_run: 'true' },
  ],
  ['moveSlots', 400, DEMO, { moves: [{ from: 'a:1', to: 'b:1', ranges: [[0, 1]] }] }],
  ['deleteFreeNodes', 200, DEMO],
  ['deleteFreeNodes', 404, DEMO],
  ['reportFailure', 200, { address: '10.0.0.1:6001', reporterId: 'c1' }],
  ['withdrawReport', 200, { address: '10.0.0.1:6001', reporterId: 'c2' }],
  ['withdrawReport', 404, { address: '10.0.0.9:6001', reporterId: 'c2' }],
  ['failures', 200],
  ['failover', 409, { address: '10.0.0.1:6001' }],
  ['failovers', 200],
  ['topology', 200],
  ['failover', 200, { address: '10.0.0.1:6001' }],
  ['failover', 404, { address: '10.0.0.9:6001' }],
  ['failoverV2', 200, { address: '10.0.0.1:6001' }],
  ['failedProxies', 200],
  ['proxyKeys', 200, { address: '10.0.0.1:6001' }, { command: ['UMCTL', 'KEYSTATS'] }],
  ['slowLog', 200, { name: 'demo' }],
  ['slowLog', 404, { name: 'none' }],
  ['drainProxy', 200, { address: '10.0.0.1:6001' }],
  ['drainProxy', 404, { address: '10.0.0.9:6001' }],
  ['stopBlocker', 200, { address: '10.0.0.1:6001' }],
  ['stopBlocker', 404, { address: '10.0.0.9:6001' }],
  ['drainedProxies', 200],
  ['addProxy', 200, {}, { ...proxyBody(7), zone: 'z', weight: 5, metrics_address: '10.0.0.7:9' }],
  ['addProxy', 400, {}, { ...proxyBody(7), nodes: ['a:1', 'a:1'] }],
  ['addProxy', 400, {}, { ...proxyBody(7), proxy_address: 'a' }],
  ['locateProxy', 404, { address: '10.0.0.9:6001' }, { host: 'h', zone: null }],
  ['locateProxy', 200, { address: '10.0.0.7:6001' }, { host: '10.0.0.7', zone: 'z' }],
  ['topology', 200],
  ['scrapeTargets', 200],
  ['undrainProxy', 200, { address: '10.0.0.1:6001' }],
  ['undrainProxy', 404, { address: '10.0.0.9:6001' }],
  ['checkResources', 200],
  ['reportBackup', 409, DEMO, BACKUP_REPORT],
  ['changeClusterConfig', 200, DEMO, { backup_archive_id: 'a1' }],
  ['reportBackup', 400, DEMO, { ...BACKUP_REPORT, newest_time: 9e15 }],
  ['reportBackup', 200, DEMO, BACKUP_REPORT],
  ['enableStandby', 200, DEMO, { is_enabled: true }],
  ['reportBackupCheck', 200, DEMO, { archive_id: 'a1', retention_error: 'access denied' }],
  ['backups', 200],
  ['readdressProxy', 404, { address: '10.0.0.9:6001' }, { proxy_address: '10.0.1.9:6001' }],
  ['readdressProxy', 200, { address: '10.0.0.7:6001' }, { proxy_address: '10.0.1.7:6001' }],
  ['assignProxy', 404, { address: '10.0.0.9:6001' }, { cluster: null }],
  ['assignProxy', 200, { address: '10.0.1.7:6001' }, { cluster: 'other' }],
  ['deleteCluster', 200, DEMO],
  ['deleteCluster', 404, DEMO],
  ['config', 200],
  ['setConfig', 200, {}, { replica_addresses: ['10.0.0.7:7799'] }],
  ['setConfig', 400, {}, { replica_addresses: 'x' }],
  ['epoch', 200],
  ['recoverEpochs', 200],
  ['setEpoch', 200, { epoch: 1000 }],
  ['setEpoch', 409, { epoch: 1 }],
  ['watch', 200, {}, undefined, { since: 0, wait_ms: 0 }],
  ['watch', 400, {}, undefined, { since: 'x' }],
  ['events', 200, {}, undefined, { limit: 5 }],
  ['events', 400, {}, undefined, { limit: 0 }],
  ['problems', 200],
  ['audit', 200, {}, undefined, { limit: 5 }],
  ['restoreMetadata', 200, {}, { ...EXPANDING_DUMP, global_epoch: 2000 }],
  ['restoreMetadata', 409, {}, { ...EXPANDING_DUMP, version: 'other' }],
  ['metadata', 200],
  ['cluster', 200, DEMO],
  ['proxy', 200, { address: '10.0.1.1:6001' }],
  ['migrations', 200, DEMO],
  ['migrations', 404, { name: 'nobody' }],
  ['pauseMigrations', 200, DEMO],
  ['metadata', 200],
  ['resumeMigrations', 200, DEMO],
  ['cancelMigrations', 404, { name: 'nobody' }],
  ['cancelMigrations', 200, DEMO],
  ['cancelMigrations', 409, DEMO],
  ['commitMigration', 404, {}, createTask(1)],
  ['commitMigration', 200, {}, createTask(7)],
  [
    'commitMigration',
    400,
    {},
    { cluster_name: 'demo', slot_range: { range_list: [], tag: 'None' } },
  ],
  ['pauseMigrations', 404, DEMO],
  ['rebalanceCluster', 200, DEMO, undefined, { dry_run: 'true' }],
  ['deleteCluster', 200, DEMO],
  ['createCluster', 200, DEMO, { node_number: 8, durability: 'replicated' }],
  ['shrinkCluster', 200, { ...DEMO, nodeNumber: 4 }],
  ['shapeStandby', 409, DEMO, STANDBY_SHAPE],
  ['changeRole', 200, DEMO, { from: 'primary', to: 'fenced' }],
  ['shapeStandby', 200, DEMO, STANDBY_SHAPE],
  ['reportStandby', 200, DEMO, STANDBY_REPORT],
  ['requestPromotion', 200, DEMO, { mode: 'forced' }],
  ['clusterRoles', 200],
  ['promoteStandby', 200, DEMO, { runner: 'r', shards: [PROMOTED_SHARD] }],
];

function createTask(epoch: number): unknown {
  const ends = {
    src_proxy_address: '10.0.1.1:6001',
    src_node_address: '10.0.1.1:7001',
    dst_proxy_address: '10.0.1.3:6001',
    dst_node_address: '10.0.1.3:7001',
  };
  const range = { range_list: [[4096, 8191]], tag: { Migrating: { epoch, ...ends } } };
  return { cluster_name: 'demo', slot_range: range };
}

async function call(
  { ask }: RunningBroker,
  [route, , params, body, query]: Call,
): Promise<TestResponse> {
  return ask(BROKER_ROUTES[route].method, routePath(route, params, query), body, {
    authorization: `Bearer ${route === 'joinPayload' ? JOIN_SECRET : 'secret'}`,
  });
}

const ROUTE_NAMES = Object.keys(BROKER_ROUTES).toSorted() as BrokerRouteName[];

/** Formats a response as one line, without the values that differ between runs. */
function formatResponse(route: BrokerRouteName, { status, headers, text }: TestResponse): string {
  const body = (route === 'metrics' || route === 'openApi' ? '…' : text)
    .replace(/"(token|hash|stream|user_agent)":"[^"]+"/g, '"$1":"…"')
    .replace(/"(id|cluster_id)":"[\da-f-]{36}"/g, '"$1":"…"')
    .replace(/"request_id":"[^"]+"(?=,"remote_address")/g, '"request_id":"…"')
    .replace(/127\.0\.0\.1:\d+/g, '127.0.0.1:…');
  const caching = headers.has('etag') ? 'etag' : headers.get('cache-control');
  return [status, headers.get('content-type'), caching, body].filter(Boolean).join(' ');
}

function sortKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

// Starts with a request in which everything is wrong, and corrects one part at a time.
test('every route checks the parts of a request in the recorded order', async () => {
  const { ask, client } = await startBroker({ token: 'secret' });
  const limited = bearer(await client.createToken('t', { role: 'read', clusters: ['other'] }));
  const admin = bearer('secret');
  const query = { dry_run: 'x', force: 'x', limit: 'x', port: 'x', since: 'x', standby: 'x' };
  const lines: string[] = [];
  for (const route of ROUTE_NAMES) {
    const { method } = BROKER_ROUTES[route];
    const [, , params = {}, body] = CALLS.find(([name, code]) => name === route && code === 200)!;
    const names = Object.keys(params);
    const invalidFrom = (index: number): typeof params => ({
      ...params,
      ...Object.fromEntries(names.slice(index).map((name) => [name, ' '.padEnd(256, '!')])),
    });
    const steps = [
      [{}, invalidFrom(0), '{'],
      [limited, invalidFrom(0), '{'],
      [admin, invalidFrom(0), '{'],
      ...names.map((_, index) => [admin, invalidFrom(index), []] as const),
      [admin, params, []],
      [admin, params, body],
    ] as const;
    const results = new Set<string>();
    for (const [headers, stepParams, stepBody] of steps) {
      const path = routePath(route, stepParams, query);
      const { status, text } = await ask(
        method,
        path,
        method === 'GET' ? undefined : stepBody,
        headers,
      );
      results.add([200, 401, 403].includes(status) ? `${status}` : `${status} ${text}`);
    }
    lines.push(`${route} ${[...results].join(' > ')}\n`);
  }
  await expect(lines.join('')).toMatchFileSnapshot('snapshots/rejections.txt');
});

describe('the OpenAPI document', () => {
  test('is valid', async () => {
    const { valid, errors } = await new Validator().validate(structuredClone(DOCUMENT));
    expect(errors ?? []).toEqual([]);
    expect(valid).toBe(true);
  });

  test('describes every body', () => {
    const text = JSON.stringify(DOCUMENT);
    // An empty schema accepts anything, which would mean that a body is undocumented.
    expect(text.match(/"(schema|items)":\{\}/g)).toBeNull();
    expect(text).not.toContain('$defs');
  });

  test("matches a real broker's responses on every route", async () => {
    // In the first failover, the partner does not respond.
    let isPartnerDown = false;
    const running: RunningBroker = await startBroker({
      token: 'secret',
      // Leaves a queued migration to cancel.
      migrationLimit: 1,
      proxyGateway: {
        fetchSlotStats: async () => {
          const sizes = { datasetBytes: 2e7, usedBytes: 2e7, maxBytes: 0, isEvicting: false };
          const slots = [
            [0, 1e7],
            [1, 1e7],
          ] as const;
          return ok(
            encodeSlotMemoryStep({ cursor: '0', scannedKeys: 2, keyCount: 2, slots, ...sizes }),
          );
        },
        fetchEpoch: () => Promise.resolve(null),
        fetchStatus: (proxy) => {
          const statuses = isPartnerDown ? [] : buildStatuses(running.broker.state());
          return Promise.resolve(
            statuses.find((status) => status.proxy === proxy)?.servers ?? null,
          );
        },
      },
    });
    await addProxies(running.client, 6);
    const faults: string[] = [];
    const recorded: string[] = [];
    for (const one of CALLS) {
      isPartnerDown = one[0] === 'failover' && one[1] === 409;
      const answer = await call(running, one);
      expect([one[0], answer.status, answer.text]).toEqual([one[0], one[1], answer.text]);
      faults.push(...validateResponse(one[0], answer));
      recorded.push(`${one[0]} ${formatResponse(one[0], answer)}\n`);
    }
    expect(faults).toEqual([]);
    const succeeded = new Set(CALLS.flatMap(([route, status]) => (status === 200 ? [route] : [])));
    expect(ROUTE_NAMES.filter((route) => !succeeded.has(route))).toEqual([]);
    await expect(recorded.join('')).toMatchFileSnapshot('snapshots/responses.txt');
  });

  test('is unchanged', async () => {
    const { schemas, ...components } = DOCUMENT.components;
    const operations = ROUTE_NAMES.map((route) => {
      const { method, path } = BROKER_ROUTES[route];
      const operation = findOperation(route);
      // The description of an error response lists its codes.
      const responses = Object.entries(operation.responses).map(([status, response]) =>
        status === '200' ? response : `${status} ${response.description}`,
      );
      return [`${method} ${path}`, { ...operation, responses }] as const;
    });
    const head = { ...DOCUMENT, paths: undefined, components };
    const lines = [...Object.entries({ head, ...schemas }), ...operations].map(
      ([name, value]) => `${name} ${JSON.stringify(value, sortKeys)}\n`,
    );
    await expect(lines.toSorted().join('')).toMatchFileSnapshot('snapshots/openapi.txt');
  });

  test('lists each error code under its status', () => {
    for (const item of Object.values(DOCUMENT.paths)) {
      for (const { responses } of Object.values(item)) {
        for (const [status, { content }] of Object.entries(responses)) {
          if (status === '200' || status === '304') continue;
          const schema = content?.['application/json']?.schema as {
            properties: { error: { enum: (keyof typeof BROKER_STATUS)[] } };
          };
          for (const code of schema.properties.error.enum) {
            expect([code, BROKER_STATUS[code]]).toEqual([code, Number(status)]);
          }
        }
      }
    }
  });

  test('is served as a page without external resources', async () => {
    const { ask } = await startBroker();
    const page = await ask('GET', '/api/v3/docs');
    expect(page.status).toBe(200);
    expect(page.headers.get('content-type')).toMatch(/^text\/html/);
    expect(page.headers.get('content-security-policy')).toMatch(/^default-src 'self'/);
    const links = [...page.text.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, link]) => link ?? '');
    expect(links.length).toBe(4);
    for (const link of links) {
      expect(link).toMatch(/^docs\//);
      expect([link, (await ask('GET', `/api/v3/${link}`)).status]).toEqual([link, 200]);
    }
    expect((await ask('GET', '/api/v3/docs/nothing')).status).toBe(405);
  });
});
