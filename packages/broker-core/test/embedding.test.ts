import { TIMELINE_EVENT_KINDS } from '@undermoon/broker-api';
import { Registry } from 'prom-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import {
  createBroker,
  createJsonStorage,
  type Broker,
  type BrokerEvents,
  type BrokerOptions,
} from '../src/index.ts';
import { addProxies, startBroker } from './http-fixture.ts';

async function start(options: BrokerOptions = {}): Promise<Broker> {
  const broker = createBroker({
    ...options,
    proxyGateway: {
      fetchRunIds: async () => [],
      fetchExistingData: async () => [],
      fetchRoles: async () => null,
      ...options.proxyGateway,
    },
  });
  onTestFinished(() => broker.close());
  return broker.start();
}

function record(broker: Broker, ...names: (keyof BrokerEvents)[]): unknown[] {
  const events: unknown[] = [];
  for (const name of names) broker.on(name, (event) => events.push(event));
  return events;
}

test('treats null options as not set', async () => {
  const options: object = { storage: null, logger: null, clock: null };
  expect(await (await start(options)).client.clusterNames()).toEqual([]);
});

test('waitUntilReady names what is missing until the cluster is served and in sync', async () => {
  const observed = { hasMetadata: false, isUp: false, hasSynced: false };
  const broker: Broker = await start({
    proxyGateway: {
      fetchEpoch: async () => (observed.hasMetadata ? broker.state().globalEpoch : null),
      fetchStatus: async () =>
        (broker.state().clusters.get('demo')?.shards ?? []).flatMap(({ servers, master }) =>
          servers.map(({ address: node }) => ({
            ...observed,
            node,
            master: node === master ? null : master,
            isManaged: false,
            isLinked: true,
            runId: null,
            keyCount: 0,
          })),
        ),
    },
  });
  const check = () => broker.waitUntilReady('demo', { timeoutMs: 0 });
  await expect(check()).rejects.toMatchObject({ code: 'CLUSTER_NOT_FOUND' });
  await addProxies(broker.client, 2);
  await broker.client.createCluster('demo', { nodeNumber: 4 });
  await expect(check()).rejects.toThrow('is unreachable');
  observed.hasMetadata = true;
  await expect(check()).rejects.toThrow('is not serving');
  observed.isUp = true;
  const ready = broker.waitUntilReady('demo');
  await expect(check()).rejects.toThrow('is not in sync');
  observed.hasSynced = true;
  await ready;

  observed.isUp = false;
  await expect(check()).rejects.toMatchObject({ code: 'NOT_READY' });
  const [wait] = await Promise.allSettled([broker.waitUntilReady('demo'), broker.close()]);
  expect(wait).toMatchObject({ reason: { code: 'NOT_RUNNING' } });
});

describe('events', () => {
  test('describe a failover of each shard, and the replacement of the proxy', async () => {
    const { broker, client } = await startBroker();
    await addProxies(client, 2);
    await client.createCluster('demo', { nodeNumber: 4 });
    await client.addProxy({ proxyAddress: 'spare:1', nodes: ['spare:2', 'spare:3'] });
    const events = record(broker, 'failover', 'proxy-replaced');
    await client.failover('10.0.0.1:6001');
    const common = {
      epoch: broker.state().globalEpoch,
      actor: 'anonymous',
      cluster: 'demo',
      proxy: '10.0.0.1:6001',
    };
    expect(events).toMatchObject([
      {
        kind: 'failover',
        ...common,
        master: '10.0.0.1:7001',
        replica: '10.0.0.2:7002',
        severity: 'warning',
      },
      { kind: 'proxy-replaced', ...common, message: expect.stringContaining('spare:1') as string },
    ]);
  });

  test('report a blocked failover once, however often it is retried', async () => {
    const broker = await start({ proxyGateway: { fetchStatus: async () => null } });
    await addProxies(broker.client, 2);
    await broker.client.createCluster('demo', { nodeNumber: 4 });
    await broker.client.reportFailure('10.0.0.1:6001', 'coordinator');
    const events = record(broker, 'failover', 'failover-blocked');
    for (let attempt = 0; attempt < 2; attempt++) {
      await expect(broker.client.failover('10.0.0.1:6001')).rejects.toThrow('FAILOVER_BLOCKED');
    }
    expect(events).toMatchObject([
      { kind: 'failover-blocked', master: '10.0.0.1:7001', reason: 'PARTNER_DOWN' },
    ]);
  });

  test('mark the start and the end of all migrations of a cluster', async () => {
    const broker = await start();
    const { client } = broker;
    await addProxies(client, 4);
    const events = record(broker, ...TIMELINE_EVENT_KINDS);
    await client.createCluster('demo', { nodeNumber: 4 });
    await client.addNodes('demo', 4);
    await client.expandCluster('demo');
    for (let task = 0; task < 2; task++) {
      const cluster = await client.cluster('demo');
      const slots = cluster!.nodes
        .flatMap((node) => node.slots)
        .find(({ tag }) => tag.kind === 'migrating');
      await client.commitMigration({ clusterName: cluster!.name, slots } as never);
    }
    expect(events).toMatchObject([
      { kind: 'cluster-created', cluster: 'demo', actor: 'application' },
      { kind: 'nodes-added' },
      { kind: 'migration-started', message: expect.stringContaining('2 tasks') as string },
      { kind: 'migration-finished', epoch: broker.state().globalEpoch },
    ]);
    expect(events).toEqual((await client.events({ cluster: 'demo' })).events);
  });

  test('are emitted only after a successful save, whatever other listeners do', async () => {
    const steps: string[] = [];
    const save = (): void => {
      if (steps.push('save') === 1) throw new Error('disk full');
    };
    const broker = await start({ storage: createJsonStorage({ load: () => null, save }) });
    broker.on('proxy-added', () => JSON.parse('{') as unknown);
    // oxlint-disable-next-line typescript/no-misused-promises -- the rejection is the subject of the test
    broker.on('proxy-added', () => Promise.reject(new Error('webhook failed')));
    broker.once('proxy-added', () => steps.push('event'));
    await expect(addProxies(broker.client, 1)).rejects.toThrow('PERSISTENCE_IO_ERROR');
    await addProxies(broker.client, 2);
    expect(steps).toEqual(['save', 'save', 'event', 'save']);
  });

  test('are copies, so a listener that modifies one cannot damage the store', async () => {
    let stored: string | null = null;
    const storage = () =>
      createJsonStorage({ load: () => stored, save: (json) => void (stored = json) });
    const broker = await start({ storage: storage() });
    broker.on('proxy-added', (event) => Object.assign(event, { time: new Date(event.time) }));
    const events = record(broker, 'proxy-added');
    await addProxies(broker.client, 2);
    await broker.close();
    const restarted = await start({ storage: storage() });
    expect((await restarted.client.events()).events).toEqual(events);
  });
});

test('each broker adds its metrics to its own registry while it runs', async () => {
  const [registry, other] = [new Registry(), new Registry()];
  const broker = await start({ registry });
  await start({ registry: other });
  await expect(start({ registry })).rejects.toThrow('give each broker its own registry');
  await addProxies(broker.client, 1);
  expect(await registry.metrics()).toContain('undermoon_broker_epoch 1\n');
  expect(await registry.metrics()).not.toContain('process_cpu');
  expect(await other.metrics()).toContain('undermoon_broker_epoch 0\n');
  await broker[Symbol.asyncDispose]();
  expect(registry.getMetricsAsArray()).toEqual([]);
});

test('the in-process client can watch, and fails once the broker is closed', async () => {
  const broker = await start({ authorize: () => null });
  const poll = broker.client.watch(await broker.client.watch(null), { waitMs: 60_000 });
  await addProxies(broker.client, 1);
  expect((await poll).proxies).toEqual(['10.0.0.1:6001']);
  await broker.close();
  await expect(broker.client.epoch()).rejects.toMatchObject({ code: 'NOT_RUNNING' });
});

test.each<[string, () => unknown, string]>([
  ['throws', () => Promise.reject(new Error('locked')), 'STORE_UNREADABLE'],
  ['returns nothing', () => undefined, 'STORE_UNREADABLE'],
  ['returns truncated JSON', () => '{"version"', 'STORE_DAMAGED'],
  ['returns other JSON', () => '{}', 'STORE_DAMAGED'],
])('does not start if the load function of a JSON storage %s', async (_name, load, code) => {
  let closeCount = 0;
  const storage = createJsonStorage({
    load: load as () => null,
    save: () => undefined,
    close: () => closeCount++,
  });
  await expect(start({ storage })).rejects.toMatchObject({ code });
  expect(closeCount).toBe(1);
});

test.each<[object, string]>([
  [{ routes: {} }, 'routes: expected an array'],
  [{ routes: [{ method: 'GET', path: '/a' }] }, 'a handle function'],
  [{ console: true }, 'console: expected an object with the method start()'],
  [{ tokn: 'x' }, 'unknown option "tokn", did you mean "token"?'],
  [{ token: { fille: 'x' } }, 'did you mean "file"?'],
  [{ tls: { certfile: 'x' } }, 'did you mean "tls.certFile"?'],
  [{ storage: { kind: 'file', pat: 'x' } }, 'did you mean "storage.path"?'],
  [
    { storage: { kind: 'etcd', endpoints: ['https://a:1'], tls: { crtFile: 'x' } } },
    'did you mean "storage.tls.certFile"?',
  ],
  [{ storage: { kind: 'sqlite' } }, 'storage: expected'],
  [{ storage: { path: 'x' } }, 'storage: expected'],
  [{ routes: [{ method: 'GET', path: '/a', rol: 'read' }] }, 'did you mean "routes[0].role"?'],
  [{ storage: { kind: 'file' } }, 'storage.path: expected a string'],
  [{ storage: { kind: 'etcd' } }, 'storage.endpoints: expected'],
  [{ monitor: {}, console: { routes: [] } }, 'monitor: cannot be combined with console'],
  [{ logger: true }, 'logger: expected an object'],
  [{ basePath: 'redis' }, 'basePath: expected a path'],
])('rejects the options %j', (options, message) => {
  expect(() => createBroker(options)).toThrow(
    expect.objectContaining({
      code: 'INVALID_OPTION',
      message: expect.stringContaining(message) as unknown,
    }),
  );
});

test('rejects a port as the argument of listen', async () => {
  const server: { listen(port: number): Promise<unknown> } = createBroker({
    address: '127.0.0.1:0',
  });
  await expect(server.listen(80)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
});
