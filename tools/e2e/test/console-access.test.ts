// The console of an embedded broker whose proxies are all down. console.test.ts has a running cluster.
import { createHash } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { createBroker, type Broker, type BrokerOptions } from '@undermoon/broker-core';
import { createConsole } from '@undermoon/console';
import type {
  Action,
  ApiError,
  ConsoleRoutes,
  Operation,
  Overview,
  Preview,
  Session,
  Timeline,
} from '@undermoon/console/api-types';
import { ValueDecoder } from '@undermoon/resp';
import { findEtcd, startEtcd, until, listenAsProxy } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';

/** The fields of all responses that the tests read. */
type Body = ApiError &
  Session &
  Overview &
  Timeline &
  Pick<Preview, 'id'> &
  Pick<Operation, 'state'>;

/** The end of an action that the broker has accepted, and that no proxy applies. */
const STORED = {
  state: 'failed',
  message: expect.stringContaining('The change is stored') as string,
};
const ADMIN = 'bootstrap-secret';
const WAIT = { timeoutMs: 30_000 };
let webDirectory = '';

beforeAll(async () => {
  webDirectory = await mkdtemp(path.join(tmpdir(), 'undermoon-console-'));
  await writeFile(path.join(webDirectory, 'index.html'), '<!doctype html>');
  await writeFile(path.join(webDirectory, 'main.js'), '// script\n'.repeat(200));
  await writeFile(path.join(webDirectory, 'secret.pem'), 'secret');
});
afterAll(() => rm(webDirectory, { recursive: true }));

function startBroker(options: BrokerOptions = {}): Promise<Broker> {
  return createBroker({
    address: '127.0.0.1:0',
    console: createConsole({ webDirectory }),
    ...options,
  }).listen();
}

/** Registers proxies on a port that refuses connections. */
async function addProxies({ client }: Broker, count: number): Promise<void> {
  for (let n = 1; n <= count; n++) {
    const host = `127.0.0.${n}`;
    await client.addProxy({ proxyAddress: `${host}:1`, nodes: [`${host}:2`, `${host}:3`], host });
  }
}

/** `login` is a token or headers. It repeats the request while the console has no data yet. */
function call(broker: Broker, login: string | Record<string, string>, url: string, body?: unknown) {
  const headers = typeof login === 'string' ? { authorization: `Bearer ${login}` } : login;
  const init =
    body === undefined
      ? { headers }
      : {
          method: 'POST',
          headers: { ...headers, 'content-type': 'application/json' },
          body: JSON.stringify(body),
        };
  const send = async () => {
    const response = await fetch(`${broker.url}/${url}`, init);
    const text = await response.text();
    const json = (text.startsWith('{') ? JSON.parse(text) : {}) as Body;
    return (
      json.error !== 'LOADING' && {
        status: response.status,
        headers: response.headers,
        text,
        json,
      }
    );
  };
  return until(url, send, WAIT);
}

/** Sends the path and the headers as they are, which `fetch` does not. */
function getStatus(broker: Broker, urlPath: string, headers = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get(broker.url, { path: urlPath, headers }, (response) =>
      resolve(response.resume().statusCode),
    ).on('error', reject);
  });
}

async function run(
  broker: Broker,
  login: Parameters<typeof call>[1],
  action: Action,
  confirmText?: string,
) {
  const { id } = (await call(broker, login, 'api/previews', action)).json;
  expect((await call(broker, login, 'api/operations', { previewId: id, confirmText })).status).toBe(
    200,
  );
  const findEnded = async () => {
    const { operations } = (await call(broker, login, 'api/overview')).json;
    return operations.find((each) => each.id === id && each.state !== 'running');
  };
  return until('the end of the operation', findEnded, WAIT);
}

describe('with tokens', () => {
  const join = `umt_${'j'.repeat(43)}`;
  const tokens = { join, none: 'wrong', read: '', operate: '', admin: ADMIN, own: '', other: '' };
  let broker: Broker;
  let member = '';

  beforeAll(async () => {
    broker = await startBroker({ token: ADMIN });
    const { client } = broker;
    await addProxies(broker, 6);
    await client.createCluster('red', { shards: 2, replicas: 1 });
    await client.createCluster('blue', { shards: 2, replicas: 1 });
    member = (await client.cluster('red'))!.nodes[0]!.proxyAddress;
    const hash = createHash('sha256').update(join).digest('hex');
    await client.createToken('join', { role: 'join', expiresAt: 2 ** 32, hash, payload: '' });
    tokens.read = await client.createToken('read', { role: 'read' });
    tokens.operate = await client.createToken('operate', { role: 'operate' });
    tokens.own = await client.createToken('own', { role: 'admin', clusters: ['red'] });
    tokens.other = await client.createToken('other', { role: 'admin', clusters: ['blue'] });
  });
  afterAll(() => broker.close());

  async function listAdmitted(url: string, body?: unknown): Promise<string> {
    const admitted = [];
    for (const [name, token] of Object.entries(tokens)) {
      const { status } = await call(broker, name === 'none' ? {} : token, url, body);
      expect(status, `${name}: ${url}`).toBeLessThan(500);
      if (status !== (name === 'none' ? 401 : 403)) admitted.push(name);
    }
    return admitted.join(' ');
  }

  it.each(
    Object.entries({
      'GET api/session': 'read operate admin own other',
      'GET api/overview': 'read operate admin own other',
      'GET api/topology': 'read operate admin own other',
      'GET api/events': 'read operate admin own other',
      'GET api/clusters/:name': 'read operate admin own',
      'GET api/clusters/:name/history': 'read operate admin own',
      'GET api/clusters/:name/settings': 'read operate admin own',
      'GET api/clusters/:name/heat': 'read operate admin own',
      'GET api/clusters/:name/keys': 'operate admin own',
      'GET api/clusters/:name/slowlog': 'operate admin own',
      'POST api/previews': 'operate admin own other',
      'POST api/operations': 'operate admin own other',
    } satisfies Record<keyof ConsoleRoutes, string>),
  )('%s admits: %s', async (route, expected) => {
    const [method, url = ''] = route.replace(':name', 'red').split(' ');
    expect(await listAdmitted(url, method === 'POST' ? {} : undefined)).toBe(expected);
  });

  it('applies the rule of the broker to each action', async () => {
    const actions: [Action, string][] = [
      [{ kind: 'create', cluster: 'red', shards: 2, replicas: 1 }, 'admin own'],
      [{ kind: 'delete', cluster: 'red' }, 'admin own'],
      [{ kind: 'scale', cluster: 'red', shards: 4, replicas: 1 }, 'operate admin own'],
      [{ kind: 'configure', cluster: 'red', name: 'hz', value: '20' }, 'operate admin own'],
      [{ kind: 'rebalance', cluster: 'red', by: 'slots' }, 'operate admin own'],
      [{ kind: 'pause', cluster: 'red' }, 'operate admin own'],
      [{ kind: 'resume', cluster: 'red' }, 'operate admin own'],
      [{ kind: 'cancel', cluster: 'red' }, 'operate admin own'],
      [{ kind: 'drain', proxy: member }, 'operate admin own'],
      [{ kind: 'undrain', proxy: member }, 'operate admin own'],
      [{ kind: 'failover', proxy: member }, 'operate admin own'],
    ];
    const epoch = await broker.client.epoch();
    for (const [action, expected] of actions) {
      expect(await listAdmitted('api/previews', action), action.kind).toBe(expected);
    }
    expect(await broker.client.epoch()).toBe(epoch);
    const { json: reader } = await call(broker, tokens.read, 'api/session');
    expect(reader).toMatchObject({ actor: 'token:read', actions: [], canSeeKeys: false });
    const { json: operator } = await call(broker, tokens.operate, 'api/session');
    expect(operator.actions).toEqual([
      'scale',
      'rebalance',
      'pause',
      'resume',
      'cancel',
      'drain',
      'undrain',
      'failover',
      'configure',
    ]);
  });

  it('shows a limited token nothing of other clusters or of the spares', async () => {
    await run(broker, ADMIN, { kind: 'undrain', proxy: member });
    const foreign = [...broker.state().proxies.values()].filter(
      ({ cluster }) => cluster !== 'blue',
    );
    const secret = new RegExp(['\\bred\\b', ...foreign.map(({ host }) => `${host}:`)].join('|'));
    for (const url of ['overview', 'topology', 'events', 'v3/problems']) {
      expect((await call(broker, tokens.read, `api/${url}`)).text, url).toMatch(secret);
      expect((await call(broker, tokens.other, `api/${url}`)).text, url).not.toMatch(secret);
    }
  });

  it('reports proxies that are down, and says why there are no keys', async () => {
    const { json: overview } = await call(broker, ADMIN, 'api/overview');
    expect(overview).toMatchObject({ health: 'critical', proxies: { total: 6, healthy: 0 } });
    const { json: keys } = await call(broker, ADMIN, 'api/clusters/red/keys');
    expect(keys).toMatchObject({
      hotKeys: [],
      notices: [expect.stringContaining('cannot query any proxy')],
    });
    expect((await call(broker, ADMIN, 'api/clusters/none')).json.error).toBe('CLUSTER_NOT_FOUND');
    expect((await call(broker, ADMIN, 'api/clusters/red/history?range=1y')).status).toBe(400);
  });

  it('creates and deletes a cluster in the name of the caller', async () => {
    const token = await broker.client.createToken('alice', { role: 'admin' });
    const created = await run(broker, token, {
      kind: 'create',
      cluster: 'green',
      shards: 2,
      replicas: 1,
    });
    expect(created).toMatchObject({ ...STORED, actor: 'token:alice' });

    const { json: preview } = await call(broker, token, 'api/previews', {
      kind: 'delete',
      cluster: 'green',
    });
    const confirm = async (login: string, confirmText?: string) =>
      (await call(broker, login, 'api/operations', { previewId: preview.id, confirmText })).json;
    expect((await confirm(token)).error).toBe('CONFIRMATION_REQUIRED');
    expect((await confirm(token, 'red')).error).toBe('CONFIRMATION_REQUIRED');
    expect((await confirm(ADMIN, 'green')).error).toBe('PREVIEW_EXPIRED');
    expect((await confirm(token, 'green')).state).toBe('running');
    expect((await confirm(token, 'green')).error).toBe('PREVIEW_EXPIRED');

    await until('the deletion', () => !broker.state().clusters.has('green'), WAIT);
    const { events } = (await call(broker, token, 'api/events?limit=100')).json;
    expect(events.filter(({ type }) => !type.startsWith('problem-')).slice(0, 2)).toMatchObject([
      { type: 'cluster-deleted', actor: 'token:alice' },
      { type: 'cluster-created', actor: 'token:alice' },
    ]);

    // A new cluster of the same name does not inherit them.
    const hasNone = async () =>
      (await call(broker, token, 'api/overview')).json.operations.every(
        ({ id }) => id !== created.id,
      );
    await broker.client.createCluster('green', { shards: 2, replicas: 1 });
    await until('the former operations are hidden', hasNone, WAIT);
    await broker.client.deleteCluster('green');
  });

  it('states what a failover can lose, and reports one that the broker blocks', async () => {
    await broker.client.changeClusterConfig('red', { durability: 'async' });
    for (const force of [false, true]) {
      const { json } = await call(broker, ADMIN, 'api/previews', {
        kind: 'failover',
        proxy: member,
        force,
      });
      expect(json).toMatchObject({
        dataLoss: expect.stringContaining('lose') as string,
        confirmText: member,
      });
    }
    expect(await run(broker, ADMIN, { kind: 'failover', proxy: member }, member)).toMatchObject({
      state: 'failed',
      message: expect.stringContaining('FAILOVER_BLOCKED') as string,
    });
  });

  it('leaves its own requests out of the metrics', async () => {
    await call(broker, ADMIN, 'api/overview');
    const { text } = await call(broker, ADMIN, 'metrics');
    expect(text).toContain('\nundermoon_broker_watchers 0\n');
    expect(text).toContain('route="/api/overview"');
    expect(text).not.toContain('route="/api/v3/topology"');
  });

  it('keeps the latest 10 previews of each caller', async () => {
    const preview = async (token: string) => {
      const action = { kind: 'undrain', proxy: member };
      const { id: previewId } = (await call(broker, token, 'api/previews', action)).json;
      return async () => (await call(broker, token, 'api/operations', { previewId })).json;
    };
    const [confirmOther, confirmOwn] = [await preview(ADMIN), await preview(tokens.operate)];
    for (let count = 0; count < 10; count++) await preview(tokens.operate);
    expect((await confirmOwn()).error).toBe('PREVIEW_EXPIRED');
    expect((await confirmOther()).state).toBe('running');
  });

  it('rejects a revoked token, even for a view that has not changed', async () => {
    const authorization = `Bearer ${await broker.client.createToken('brief', { role: 'read' })}`;
    const etag = (await call(broker, { authorization }, 'api/session')).headers.get('etag')!;
    const headers = { authorization, 'if-none-match': etag };
    expect((await call(broker, headers, 'api/session')).status).toBe(304);
    await broker.client.revokeToken('brief');
    expect((await call(broker, headers, 'api/session')).status).toBe(401);
  });

  it('rejects an expired token', async () => {
    const token = await broker.client.createToken('expired', { role: 'read', expiresAt: 1 });
    expect((await call(broker, token, 'api/session')).status).toBe(401);
  });

  it('serves the files of the page without a token, and no others', async () => {
    const { status, headers } = await call(broker, {}, 'main.js');
    expect([status, headers.get('content-encoding')]).toEqual([200, 'gzip']);
    expect((await call(broker, { 'if-none-match': headers.get('etag')! }, 'main.js')).status).toBe(
      304,
    );
    const page = await call(broker, {}, '');
    expect(page.text).toBe('<!doctype html>');
    expect(page.headers.get('content-security-policy')).toMatch(
      /^default-src 'none'; script-src 'self';/,
    );
    const directory = path.basename(webDirectory);
    for (const file of [
      '/secret.pem',
      `/../${directory}/main.js`,
      `/..%2f${directory}%2fmain.js`,
    ]) {
      expect(await getStatus(broker, file, { authorization: `Bearer ${ADMIN}` }), file).toBe(404);
    }
  });
});

it('needs no login without tokens, but rejects other sites and DNS rebinding', async () => {
  await using broker = await startBroker();
  await addProxies(broker, 2);
  const action = { kind: 'create', cluster: 'red', shards: 2, replicas: 1 } as const;
  expect((await call(broker, {}, 'api/session')).json.isAuthenticated).toBe(false);
  expect(
    (await call(broker, { origin: 'http://evil.example' }, 'api/previews', action)).status,
  ).toBe(403);
  expect(await getStatus(broker, '/api/overview', { host: 'evil.example' })).toBe(403);
  expect(await run(broker, { origin: broker.url }, action)).toMatchObject(STORED);
});

it('does not carry out a preview that is no longer accurate', async () => {
  await using broker = await startBroker();
  await addProxies(broker, 6);
  await broker.client.createCluster('red', { shards: 2, replicas: 1 });
  const action = { kind: 'scale', cluster: 'red', shards: 4, replicas: 1 };
  const { id: previewId } = (await call(broker, {}, 'api/previews', action)).json;
  await broker.client.deleteCluster('red');
  await broker.client.createCluster('red', { shards: 6, replicas: 1 });
  const { json } = await call(broker, {}, 'api/operations', { previewId });
  expect(json.message).toContain('has changed since the preview');
  expect((await broker.client.migrations('red')).migrations).toEqual([]);
});

it('runs under a path, with the users of the application', async () => {
  await using broker = await startBroker({
    basePath: '/redis',
    console: createConsole({ path: '/ui', webDirectory }),
    authorize: ({ headers }) =>
      headers.cookie === 'user=bob' ? { name: 'bob', role: 'admin' } : null,
  });
  await addProxies(broker, 2);
  expect((await fetch(`${broker.url}/ui`)).url).toBe(`${broker.url}/ui/`);
  const mounted = { url: `${broker.url}/ui` } as Broker;
  expect((await call(mounted, {}, 'api/session')).status).toBe(401);
  await run(
    mounted,
    { cookie: 'user=bob' },
    { kind: 'create', cluster: 'red', shards: 2, replicas: 1 },
  );
  const { events } = await broker.client.events({ cluster: 'red' });
  expect(events.filter(({ problem }) => problem === undefined)).toMatchObject([
    { actor: 'user:bob' },
  ]);
});

it('says that the control password is missing', async () => {
  const proxy = createServer((socket) => {
    const decoder = new ValueDecoder();
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      decoder.push(chunk);
      while (decoder.next() !== undefined) socket.write('-NOAUTH Authentication required.\r\n');
    });
  });
  const proxyAddress = await listenAsProxy(proxy);
  onTestFinished(() => void proxy.close());
  await using broker = await startBroker();
  await broker.client.addProxy({ proxyAddress, nodes: ['127.0.0.1:2', '127.0.0.1:3'], host: 'a' });
  const findNotice = async () => (await call(broker, {}, 'api/overview')).json.notices[0];
  expect(await until('a notice', findNotice, WAIT)).toContain('Set its control_password');
  expect((await call(broker, {}, 'api/topology')).json).toMatchObject({
    proxies: [{ servers: [{ state: 'unknown' }, { state: 'unknown' }] }],
  });
});

it("shows the values of slow commands only to an admin, and audits each caller's polling once", async () => {
  const entry = { id: 1, second: 1, duration_us: 1, client: '', client_name: '', user: 'shop' };
  const args = { args: ['SET', 'k', 'secret'], redacted_args: ['SET', 'k', '(redacted)'] };
  const reply = JSON.stringify([{ ...entry, ...args }]);
  const proxyGateway = { relayKeys: async () => ({ reply, failure: null }) };
  await using broker = await startBroker({ token: ADMIN, proxyGateway });
  await addProxies(broker, 2);
  // The console's latest poll then predates the cluster.
  expect((await call(broker, ADMIN, 'api/clusters/red')).status).toBe(404);
  await broker.client.createCluster('red', { shards: 2, replicas: 1 });
  expect((await call(broker, ADMIN, 'api/clusters/red')).status).toBe(200);
  const operate = await broker.client.createToken('on-call', { role: 'operate' });
  const read = async (token: string, view = 'slowlog') =>
    (await call(broker, token, `api/clusters/red/${view}`)).text;
  for (let round = 0; round < 2; round++) {
    expect(await read(ADMIN)).toContain('["SET","k","secret"]');
    expect(await read(operate)).toContain('["SET","k","(redacted)"]');
    await read(operate, 'keys');
  }
  const { entries } = await broker.client.call('audit', { query: { command: 'read' } });
  expect(entries.map(({ actor, cluster, detail }) => `${actor} ${cluster} ${detail}`)).toEqual([
    'token:on-call red data=key-stats role=operate',
    'token:on-call red data=slow-log role=operate',
    'bootstrap red data=slow-log role=admin',
  ]);
});

it('runs an action without the connection of its preview, which is closed', async () => {
  await using broker = await startBroker();
  await addProxies(broker, 2);
  await broker.client.createCluster('red', { shards: 2, replicas: 1 });
  const operation = await run(broker, {}, { kind: 'undrain', proxy: '127.0.0.1:1' });
  expect(operation).toMatchObject(STORED);
});

it('says that a standby is one', async () => {
  await using broker = await startBroker();
  await broker.client.restoreMetadata(await broker.client.metadata(), { isStandby: true });
  expect((await call(broker, {}, 'api/overview')).json.notices).toEqual([
    expect.stringContaining('standby'),
  ]);
});

it.skipIf(findEtcd() === null)(
  'is served by the leader through any broker on etcd',
  { timeout: 60_000 },
  async () => {
    await using etcd = await startEtcd(1);
    const options = {
      token: ADMIN,
      storage: { kind: 'etcd', endpoints: etcd.endpoints, timeoutMs: 10_000 },
    } as const;
    await using leader = await startBroker(options);
    await addProxies(leader, 2);
    await using follower = await startBroker(options);
    const { id } = await run(follower, ADMIN, {
      kind: 'create',
      cluster: 'red',
      shards: 2,
      replicas: 1,
    });
    expect((await call(leader, ADMIN, 'api/overview')).json.operations).toMatchObject([
      { id, ...STORED },
    ]);
    const { headers } = await call(follower, ADMIN, 'api/session');
    expect(headers.has('x-undermoon-time')).toBe(true);
    const login = { authorization: `Bearer ${ADMIN}`, 'if-none-match': headers.get('etag')! };
    expect((await call(follower, login, 'api/session')).status).toBe(304);
  },
);

it('validates its options, and serves only one broker', async () => {
  expect(() => createConsole({ path: 'ui' })).toThrow('path: expected');
  expect(() => createConsole({ path: '/api/v3' })).toThrow('path: expected');
  const shared = createConsole({ webDirectory: path.join(webDirectory, 'missing') });
  await using broker = await startBroker({ console: shared });
  await expect(startBroker({ console: shared })).rejects.toThrow('already used');
  expect((await call(broker, {}, 'api/session')).status).toBe(200);
  expect((await call(broker, {}, '')).text).toContain('files of the web console are missing');
});
