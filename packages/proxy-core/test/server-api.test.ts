// Events, statistics, metadata and option validation of `ProxyServer`.
import { once } from 'node:events';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import {
  type ClientInfo,
  createProxyServer,
  type ProxyMetadata,
  type ProxyServer,
  type ProxyServerOptions,
} from '../src/index.ts';
import { Arena } from '../src/sockets/slab.ts';
import { chooseTransports } from '../src/sockets/choose-transports.ts';
import { RELAXED_TIMEOUTS } from './fixture.ts';

const POLL = { timeout: 20_000 };

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = createProxyServer({ ...RELAXED_TIMEOUTS, address: '127.0.0.1:0', ...options });
  onTestFinished(() => proxy.close({ drainTimeoutMs: 0 }));
  return proxy.listen();
}

function buildMetadata(address: string): ProxyMetadata {
  return {
    epoch: 7,
    clusterName: 'test',
    nodes: [{ address, slots: [{ ranges: [[0, 16_383]] }] }],
  };
}

test.each([1, 2])('pairs client events and sums statistics with %d threads', async (threads) => {
  const proxy = await startProxy({ threads });
  const events: string[] = [];
  const infos: ClientInfo[] = [];
  proxy.on('clientConnect', (client) => infos.push(client));
  proxy.on('clientClose', ({ id }) => events.push(`closed ${id}`));
  proxy.on('close', () => events.push('close'));
  const clients: RawClient[] = [];
  for (const name of ['a', 'b', 'c', 'd']) {
    const connected = once(proxy, 'clientConnect');
    const client = await RawClient.connect(proxy.address);
    await Promise.all([connected, client.command('CLIENT', 'SETNAME', name)]);
    clients.push(client);
  }
  const stats = proxy.stats();
  expect(JSON.parse(JSON.stringify(stats))).toStrictEqual(stats);
  expect(stats).toMatchObject({
    clients: { connected: 4, receivedTotal: 4 },
    threads: threads === 1 ? [{ clients: 4 }] : [{ clients: 2 }, { clients: 2 }],
  });
  await expect.poll(() => proxy.stats().commands.processedTotal, POLL).toBe(4);

  // With two threads, the second client is on the worker.
  const closed = once(proxy, 'clientClose');
  infos[1]?.close();
  expect(await closed).toMatchObject([{ id: 2, name: 'b', address: infos[1]?.address }]);
  proxy.destroy();
  await proxy.close();
  expect(events.pop()).toBe('close');
  expect(events.toSorted()).toEqual(['closed 1', 'closed 2', 'closed 3', 'closed 4']);
  await Promise.all(clients.map((client) => client.close()));
});

test('reports routing changes and backends that go down and up', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const proxy = await startProxy();
  const backend = [{ address: redis.address }];
  const routed = once(proxy, 'routingChange');
  proxy.setMetadata(buildMetadata(redis.address));
  expect(await routed).toEqual([{ epoch: 7 }]);
  const client = await RawClient.connect(proxy.address);
  const getUntil = async (event: 'backendUp' | 'backendDown'): Promise<unknown> =>
    (await Promise.all([once(proxy, event), client.command('GET', 'a')]))[0];
  expect(await getUntil('backendUp')).toEqual(backend);

  const down = once(proxy, 'backendDown');
  await redis.kill();
  await client.send('GET a\r\n');
  expect(await down).toEqual(backend);
  expect(proxy.stats().backends).toMatchObject([{ state: 'down', connectionCount: 0 }]);
  const up = once(proxy, 'backendUp');
  await redis.restart();
  expect(await up).toEqual(backend);
  await client.close();
});

test('has a URL once it listens, and closes on disposal', async () => {
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  expect(() => proxy.url).toThrow('await listen() first');
  {
    await using listening = await proxy.listen();
    expect(listening.url).toMatch(/^redis:\/\/127\.0\.0\.1:[1-9]\d*$/);
  }
  await expect(proxy.listen()).rejects.toMatchObject({ code: 'CLOSED' });
  expect(() => createProxyServer({ address: null }).address).toThrow('address is null');
});

test.each<[object, string]>([
  [{ pasword: 'x' }, 'unknown option "pasword", did you mean "password"?'],
  [{ tls: { certfile: 'x' } }, 'certFile"?'],
  [{ slowLog: { samplerate: 1 } }, 'sampleRate"?'],
  [{ limits: { bulkBytes: 1 } }, 'bulkBytesMax"?'],
  [{ limits: { bulkBytesMax: 0 } }, 'limits.bulkBytesMax'],
  [{ tls: true }, 'tls: expected an object'],
  [{ logger: true }, 'logger: expected an object'],
  [{ upstream: undefined }, 'upstream: got undefined'],
  [{ pausesWhenBusy: 'false' }, 'pausesWhenBusy: expected a boolean'],
  [{ onShutdown: true }, 'onShutdown: expected a function'],
  [{ tls: { serverName: null } }, 'tls.serverName: expected a string'],
  [{ sockets: 'raw' }, 'sockets: expected'],
])('rejects the options %j', (options, message) => {
  const error = { code: 'INVALID_OPTION', message: expect.stringContaining(message) as unknown };
  expect(() => createProxyServer(options)).toThrow(expect.objectContaining(error));
});

test('rejects a port as the argument of listen', async () => {
  const server: { listen(port: number): Promise<unknown> } = createProxyServer({
    address: '127.0.0.1:0',
  });
  await expect(server.listen(80)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
});

test.each<object>([{ drainTimeoutMs: '5' }, { drainTimeoutMs: NaN }])(
  'close rejects %o',
  async (options) => {
    await expect(createProxyServer().close(options)).rejects.toThrow('drainTimeoutMs: expected');
  },
);

test('treats undefined options as not set', () => {
  const options: object = { password: undefined, slowLog: { sampleRate: undefined } };
  expect(createProxyServer(options).address).toBe('127.0.0.1:5299');
});

test.each<[object, string]>([
  [{ epoch: '1' }, 'epoch: not an integer'],
  [{ clusterName: 'a b' }, 'clusterName: not a cluster name'],
  [{ nodes: undefined }, 'nodes: expected an array'],
  [{ nodes: [{ address: 'redis' }] }, 'nodes[0].address: not an address host:port'],
  [{ nodes: [{ address: 'a:1', role: 'leader' }] }, 'nodes[0].role: not "master"'],
  [{ nodes: [{ address: 'a:1', slot: [] }] }, 'slots"?'],
  [
    { peers: [{ proxyAddress: 'a:1', slots: [{ ranges: [[0, 16_384]] }] }] },
    'peers[0].slots[0].ranges[0]',
  ],
  [{ clusterConfig: { durability: 'always' } }, 'clusterConfig.durability'],
])('rejects the metadata %j', async (fields, message) => {
  const proxy = await startProxy({ address: null });
  const error = { code: 'METADATA_REJECTED', message: expect.stringContaining(message) as unknown };
  const metadata = { ...buildMetadata('127.0.0.1:1'), ...fields };
  expect(() => proxy.setMetadata(metadata)).toThrow(expect.objectContaining(error));
  expect(proxy.epoch).toBe(0);
});

test('uses the shared read buffer on Node.js', async () => {
  expect(await chooseTransports('shared-buffer', new Arena())).toMatchObject({
    kind: 'shared-buffer',
  });
});
