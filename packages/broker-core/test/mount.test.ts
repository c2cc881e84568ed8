// Tests `broker.handler` in real node:http, Express and Fastify servers.
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  createBrokerClient,
  type BrokerClient,
  type BrokerClientOptions,
} from '@undermoon/broker-api/client';
import { findEtcd, startEtcd } from '@undermoon/testkit';
import express from 'express';
import { fastify } from 'fastify';
import { request } from 'undici';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createBroker, type Authorize, type Broker, type BrokerOptions } from '../src/index.ts';
import { addProxies, bearer } from './http-fixture.ts';

const token = 'secret';
const SLOW = { timeout: 30_000 };

async function serve(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function create(options: BrokerOptions): Broker {
  const broker = createBroker({
    basePath: '/redis',
    proxyGateway: {
      fetchRunIds: async () => [],
      fetchExistingData: async () => [],
      fetchRoles: async () => null,
    },
    ...options,
  });
  onTestFinished(() => broker.close({ drainTimeoutMs: 0 }));
  return broker;
}

async function mount(options: BrokerOptions): Promise<{ broker: Broker; url: string }> {
  const broker = await create(options).start();
  return { broker, url: `${await serve(createServer(broker.handler))}/redis` };
}

function connect(url: string, options: Partial<BrokerClientOptions> = { token }): BrokerClient {
  const client = createBrokerClient({ brokers: [url], timeoutMs: 30_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Unlike `fetch`, this can set `Host` and `Sec-Fetch-Site`. */
async function getStatus(
  method: string,
  url: string,
  headers: Record<string, string> = {},
): Promise<number> {
  const { statusCode, body } = await request(url, { method, headers, reset: true });
  await body.dump();
  return statusCode;
}

async function awaitWatchers(url: string, count: number): Promise<void> {
  await vi.waitFor(async () => {
    const metrics = await fetch(`${url}/metrics`, { headers: bearer(token) });
    expect(await metrics.text()).toContain(`undermoon_broker_watchers ${count}\n`);
  }, SLOW);
}

async function readActors(url: string): Promise<unknown[]> {
  const response = await fetch(`${url}/api/v3/audit`, { headers: bearer(token) });
  const { entries } = (await response.json()) as { entries: { actor: string }[] };
  return entries.map(({ actor }) => actor);
}

const HOSTS: Record<string, (handler: RequestListener) => Promise<Server>> = {
  'node:http': async (handler) => createServer(handler),
  Express: async (handler) => createServer(express().use('/redis', handler)),
  'Express after express.json()': async (handler) =>
    createServer(express().use(express.json()).use('/redis', handler)),
  Fastify: async (handler) => {
    const app = fastify();
    app.all('/redis/*', {
      onRequest: async ({ raw }, reply) => handler(raw, reply.hijack().raw),
      handler: () => undefined,
    });
    await app.ready();
    return app.server;
  },
};

describe.each(Object.entries(HOSTS))('in %s', (_name, createHost) => {
  async function setUp(): Promise<{ broker: Broker; url: string; client: BrokerClient }> {
    const broker = create({ token });
    const url = `${await serve(await createHost(broker.handler))}/redis`;
    return { broker, url, client: connect(url) };
  }

  test('serves the API only between start() and close()', async () => {
    const { broker, url, client } = await setUp();
    await expect(client.epoch()).rejects.toMatchObject({ code: 'NOT_RUNNING', status: 503 });
    await broker.start();
    await addProxies(client, 2);
    await client.createCluster('demo', { nodeNumber: 4 });
    expect(broker.state().clusters.get('demo')?.shards).toHaveLength(2);
    await expect(connect(url, {}).epoch()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    await broker.close();
    await expect(client.epoch()).rejects.toMatchObject({ code: 'NOT_RUNNING', status: 503 });
  });

  test('delivers changes to watchers, and ends their requests on close()', async () => {
    const { broker, url, client } = await setUp();
    await broker.start();
    const headers = { ...bearer(token), accept: 'text/event-stream' };
    const stream = await fetch(`${url}/api/v3/watch`, { headers });
    const poll = client.watch(await client.watch(null), { waitMs: 60_000 });
    await awaitWatchers(url, 2);
    await addProxies(client, 1);
    expect((await poll).proxies).toEqual(['10.0.0.1:6001']);
    const last = client.watch(await poll, { waitMs: 60_000 });
    await awaitWatchers(url, 2);
    await broker.close({ drainTimeoutMs: 600_000 });
    expect((await last).proxies).toEqual([]);
    expect(await stream.text()).toMatch(/event: change\n.*\n.*10\.0\.0\.1:6001/);
  });

  test('keeps the links of the API page under the path', async () => {
    const { broker, url } = await setUp();
    await broker.start();
    for (const page of [`${url}/api/v3/docs`, `${url}/api/v3/docs/`]) {
      const html = await (await fetch(page, { redirect: 'error' })).text();
      const links = [...html.matchAll(/(?:src|href)="(.+?)"/g)].map(
        ([, link = '']) => new URL(link, page).href,
      );
      expect(links).toContain(`${url}/api/v3/docs/start.js`);
      for (const link of links) expect(await getStatus('HEAD', link)).toBe(200);
    }
    const document = await (await fetch(`${url}/api/v3/openapi.json`)).json();
    expect(document).toMatchObject({ servers: [{ url: '/redis' }] });
  });
});

test.each([
  ['/redis', ''],
  ['/api', '/api'],
])('Express mounted at %s works with basePath %j', async (path, basePath) => {
  const broker = await create({ token, basePath }).start();
  const origin = await serve(createServer(express().use(path, broker.handler)));
  expect(await connect(`${origin}${path}`).epoch()).toBe(0);
});

test('explains a body that the application has consumed', async () => {
  const broker = await create({ token }).start();
  const origin = await serve(
    createServer((req, res) => req.resume().on('end', () => broker.handler(req, res))),
  );
  const client = connect(`${origin}/redis`);
  expect(await client.epoch()).toBe(0);
  await expect(addProxies(client, 1)).rejects.toThrow('call it before any body parser');
});

test('clients send a change to the next broker if one is closed', async () => {
  const [first, second] = [await mount({ token }), await mount({ token })];
  await first.broker.close();
  await addProxies(connect(first.url, { token, brokers: [first.url, second.url] }), 1);
  expect(second.broker.state().proxies.size).toBe(1);
});

test.each([
  [600_000, 'fulfilled'],
  [0, 'rejected'],
])('close() gives a request in flight %i ms, so it is %s', async (drainTimeoutMs, status) => {
  let closed: Promise<void> | undefined;
  const { broker, url }: { broker: Broker; url: string } = await mount({
    authorize: async () => {
      closed = broker.close({ drainTimeoutMs });
      // Stay in flight until the broker rejects new requests, or for as long as it waits.
      await (drainTimeoutMs > 0 ? getStatus('GET', `${url}/healthz`) : closed);
      return { name: 'ann', role: 'admin' };
    },
  });
  expect(await Promise.allSettled([addProxies(connect(url, {}), 1)])).toMatchObject([{ status }]);
  await closed;
});

describe('protected mode', () => {
  test('a handler without token or authorize serves only public routes, even to local callers', async () => {
    const broker = await create({ address: '127.0.0.1:0' }).listen();
    const url = `${await serve(createServer(broker.handler))}/redis`;
    await expect(connect(url, {}).epoch()).rejects.toThrow('pass token or authorize');
    expect(await getStatus('GET', `${url}/healthz`)).toBe(200);
    expect(await connect(broker.url, {}).epoch()).toBe(0);
  });

  test('an open handler still rejects foreign hosts and cross-origin changes', async () => {
    const { url } = await mount({ allowUnauthenticatedControl: true });
    const epoch = `${url}/api/v3/epoch`;
    expect(await getStatus('GET', epoch, { host: 'evil.example' })).toBe(403);
    expect(await getStatus('PUT', `${epoch}/5`, { origin: 'http://evil.example' })).toBe(403);
    expect(await getStatus('PUT', `${epoch}/5`)).toBe(200);
  });
});

const authorize: Authorize = async ({ headers }) => {
  if (headers.cookie === 'ann') return { name: 'ann', role: 'admin' };
  return headers.cookie === 'bob' ? { name: 'bob', role: 'read', clusters: ['other'] } : null;
};

describe('authorize', () => {
  test('feeds the access policy and the audit log, alongside tokens', async () => {
    const { broker, url } = await mount({ token, authorize });
    const ann = connect(url, { headers: { Cookie: 'ann' } });
    const bob = connect(url, { headers: async () => ({ cookie: 'bob' }) });
    await addProxies(ann, 2);
    await connect(url).createCluster('demo', { nodeNumber: 4 });
    expect(await bob.clusterNames()).toEqual([]);
    await expect(bob.deleteCluster('other')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(connect(url, {}).epoch()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    const stored = await broker.client.createToken('ci', { role: 'read' });
    expect(await connect(url, { token: stored }).clusterNames()).toEqual(['demo']);
    expect(await readActors(url)).toEqual([
      'application',
      'anonymous',
      'user:bob',
      'bootstrap',
      'user:ann',
      'user:ann',
    ]);
  });

  test('does not let another site use a session cookie', async () => {
    const { url } = await mount({ authorize });
    const change = (headers: Record<string, string>): Promise<number> =>
      getStatus('PUT', `${url}/api/v3/epoch/5`, { cookie: 'ann', ...headers });
    expect(await change({ 'sec-fetch-site': 'same-site' })).toBe(403);
    expect(await change({ origin: 'http://evil.example' })).toBe(403);
    expect(await change({ origin: new URL(url).origin })).toBe(200);
  });

  test.each<[string, () => unknown]>([
    ['throws', () => JSON.parse('{') as unknown],
    ['times out', () => new Promise(() => undefined)],
    ['returns true', () => true],
    ['returns an unknown role', () => ({ name: 'ann', role: 'public' })],
    ['misspells clusters', () => ({ name: 'ann', role: 'admin', cluster: 'demo' })],
  ])('denies the request if it %s', async (_name, callback) => {
    const { url } = await mount({ authorize: callback as Authorize, authorizeTimeoutMs: 10 });
    await expect(connect(url, {}).epoch()).rejects.toThrow(
      '401 UNAUTHORIZED: the authorize callback failed',
    );
    expect(await getStatus('GET', `${url}/healthz`)).toBe(200);
  });

  test('ends an event stream when the session ends', async () => {
    let isLoggedIn = true;
    const { url } = await mount({
      authorize: () => (isLoggedIn ? { name: 'ann', role: 'read' } : null),
      internalLimits: { watchHeartbeatMs: 5 },
    });
    const stream = await fetch(`${url}/api/v3/watch`, { headers: { accept: 'text/event-stream' } });
    isLoggedIn = false;
    expect(await stream.text()).toContain('event: resync');
  });
});

test('pushes its state to a mounted standby broker', async () => {
  const standby = await mount({ token });
  const { broker } = await mount({ token, replicaAddresses: [standby.url], syncMetaInterval: 1 });
  await addProxies(broker.client, 1);
  expect(await broker.client.config()).toEqual({ replicaAddresses: [standby.url] });
  await vi.waitFor(() => expect(standby.broker.state().proxies.size).toBe(1), SLOW);
});

test.skipIf(findEtcd() === null)(
  'a follower forwards changes and their credentials to a mounted leader',
  async () => {
    const etcd = await startEtcd(1);
    onTestFinished(() => etcd[Symbol.asyncDispose]());
    const storage = {
      kind: 'etcd',
      endpoints: etcd.endpoints,
      timeoutMs: 20_000,
    } as const;
    await expect(create({ token, storage }).start()).rejects.toThrow('advertiseAddress: required');
    const app = express().use(express.json());
    const origin = await serve(createServer(app));
    const join = async (basePath: string): Promise<Broker> => {
      const advertiseAddress = `${origin}${basePath}`;
      const broker = create({ token, authorize, storage, basePath, advertiseAddress });
      app.use(basePath, broker.handler);
      await broker.start();
      await vi.waitFor(async () => expect(await broker.client.unreadiness()).toBeNull(), SLOW);
      return broker;
    };
    const leader = await join('/a');
    const follower = await join('/b');
    const events: string[] = [];
    for (const kind of ['proxy-added', 'proxy-removed'] as const) {
      leader.on(kind, () => events.push('leader'));
      follower.on(kind, () => events.push('follower'));
    }
    await addProxies(connect(`${origin}/b`, { headers: { cookie: 'ann', origin } }), 1);
    await follower.client.removeProxy('10.0.0.1:6001');
    expect(await readActors(`${origin}/a`)).toEqual(['bootstrap', 'user:ann']);
    expect(events).toEqual(['leader', 'leader']);
    expect(await follower.client.runningBrokers()).toEqual([
      { address: `${origin}/a`, isLeader: true },
      { address: `${origin}/b`, isLeader: false },
    ]);
  },
);
