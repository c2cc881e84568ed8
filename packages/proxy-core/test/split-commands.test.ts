// Multi-slot commands on the cluster port, enabled by the cluster's split_commands setting.
import { stringKeySlot } from '@undermoon/slots';
import { freePorts, RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { setCluster } from './fixture.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

const PASSWORD = 'secret of the clients';
const RANGES = ['0-4000', '4001-8191', '8192-16383'] as const;
const ON = [['split_commands', 'true']] as const;

// The first proxy has two servers and the second has the third.
let servers: RedisServer[] = [];
let proxies: ProxyServer[] = [];
let epoch = 1;
const clients: RawClient[] = [];

const keys = Array.from({ length: 60 }, (_, i) => `key:${i}`);
const foreign = keys.filter((key) => stringKeySlot(key) > 8191);
const pairs = keys.flatMap((key) => [key, `value of ${key}`]);
const values = keys.map((key) => `value of ${key}`);

beforeAll(async () => {
  servers = await Promise.all(RANGES.map(() => startRedis()));
});

beforeEach(async () => {
  for (const [i, server] of servers.entries()) {
    if (server.isRunning) continue;
    servers[i] = await startRedis();
  }
  for (const server of servers) {
    await using direct = await RawClient.connect(server.address);
    await direct.command('FLUSHALL');
  }
});

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close();
  for (const proxy of proxies.splice(0)) proxy.destroy();
});

afterAll(async () => {
  await Promise.all(servers.map((server) => server.stop()));
});

type Config = readonly (readonly [field: string, value: string])[];

async function open(config: Config, options: ProxyServerOptions = {}): Promise<void> {
  epoch = 1;
  // Use fixed ports, because one test restarts a proxy at the same address.
  proxies = (await freePorts(2)).map((port) =>
    createProxyServer({
      address: `127.0.0.1:${port}`,
      outputBytesMax: 1_000_000,
      ...options,
    }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  await configure(config);
}

async function configure(config: Config): Promise<void> {
  epoch++;
  const [first, second] = proxies as [ProxyServer, ProxyServer];
  const [a, b, c] = servers.map(({ address }, i): [string, string] => [address, RANGES[i] ?? '']);
  await setCluster(first, [a!, b!], { peers: [[second.address, RANGES[2]]], epoch, config });
  await setCluster(second, [c!], { peers: [[first.address, '0-8191']], epoch, config });
}

async function connect(index = 0): Promise<RawClient> {
  const client = await RawClient.connect(proxies[index]?.address ?? '');
  clients.push(client);
  return client;
}

describe.each([1, 2])('%i event loops', (threads) => {
  test('applies changes of the setting to connected clients', async () => {
    await open([], { threads });
    const several = await Promise.all([connect(), connect(), connect(1)]);
    for (const isOn of [false, true, false, true]) {
      await configure(isOn ? ON : []);
      for (const client of several) {
        const stored = replyToString(await client.command('MSET', ...pairs));
        if (!isOn) {
          expect(stored).toMatch(/^CROSSSLOT/);
          continue;
        }
        expect(stored).toBe('OK');
        expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(values);
      }
    }
  });

  test('splits and merges all six commands and keeps pipelined replies in order', async () => {
    await open(ON, { threads });
    const client = await connect();
    const replies = await Promise.all([
      client.command('MSET', ...pairs),
      client.command('PING'),
      client.command('EXISTS', ...keys, 'nothing'),
      client.command('TOUCH', ...keys),
      client.command('DEL', ...keys.slice(0, 30)),
      client.command('ECHO', 'x'),
      client.command('UNLINK', ...keys),
      client.command('MSET', 'key:1', 'a', 'key:2'),
    ]);
    expect(replies.slice(0, 7).map(replyToString)).toEqual('OK PONG 60 60 30 x 30'.split(' '));
    expect(replyToString(replies[7])).toBe("ERR wrong number of arguments for 'mset' command");
  });
});

test('works with cluster clients without changing other behaviour', async () => {
  await open(ON, { password: PASSWORD });
  const [host = '', port = ''] = (proxies[0]?.address ?? '').split(':');
  const cluster = new Cluster([{ host, port: Number(port) }], {
    redisOptions: { password: PASSWORD },
  });
  expect(await cluster.call('MSET', ...pairs)).toBe('OK');
  expect(await cluster.call('MGET', ...keys)).toEqual(values);
  expect(await cluster.get(foreign[0] ?? '')).toBe(`value of ${foreign[0]}`);
  expect(await cluster.call('DEL', ...keys)).toBe(60);
  await cluster.quit();

  const client = await connect();
  await client.command('AUTH', PASSWORD);
  const [one = '', two = ''] = foreign;
  const [own = '', other = ''] = keys.filter((key) => stringKeySlot(key) < 8192);
  expect(replyToString(await client.command('GET', one))).toMatch(/^MOVED/);
  expect(replyToString(await client.command('MGET', `{${one}}1`, `{${one}}2`))).toMatch(/^MOVED/);
  expect(replyToString(await client.command('MSETNX', own, '1', two, '2'))).toMatch(/^CROSSSLOT/);
  expect(replyToString(await client.command('RENAME', own, two))).toMatch(/^CROSSSLOT/);
  expect(replyToString(await client.command('DBSIZE'))).toBe('0');
  await client.command('MULTI');
  expect(replyToString(await client.command('MGET', own, other))).toMatch(/^CROSSSLOT/);
  expect(replyToString(await client.command('EXEC'))).toMatch(/^EXECABORT/);
});

test('respects transactions, subscriber mode and CLIENT PAUSE', async () => {
  await open(ON);
  const client = await connect();
  const other = await connect();
  await other.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  const stored = client.command('MSET', ...pairs);
  expect(replyToString(await other.command('EXISTS', ...keys))).toBe('0');
  await other.command('CLIENT', 'UNPAUSE');
  expect(replyToString(await stored)).toBe('OK');
  expect(replyToStrings(await other.command('MGET', ...keys))).toEqual(values);
  await other.command('SUBSCRIBE', 'news');
  expect(replyToString(await other.command('MGET', ...keys))).toMatch(/^CROSSSLOT/);
});

test('reads the parts from masters for READONLY clients', async () => {
  await open(ON);
  const client = await connect(1);
  expect(replyToString(await client.command('READONLY'))).toBe('OK');
  expect(replyToString(await client.command('MSET', ...pairs))).toBe('OK');
  expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(values);
});

test('compresses values once, on the proxy that stores them', async () => {
  await open([...ON, ['compression_strategy', 'set_get_only']]);
  const long = keys.flatMap((key) => [key, key.repeat(50)]);
  const [first, second] = [await connect(), await connect(1)];
  expect(replyToString(await first.command('MSET', ...long))).toBe('OK');
  for (const client of [first, second]) {
    expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(
      keys.map((k) => k.repeat(50)),
    );
  }
  for (const key of foreign) {
    expect(replyToString(await second.command('GET', key))).toBe(key.repeat(50));
  }
  for (const { address } of servers) {
    await using direct = await RawClient.connect(address);
    for (const key of replyToStrings(await direct.command('KEYS', '*'))) {
      expect(Number(replyToString(await direct.command('STRLEN', key)))).toBeLessThan(100);
    }
  }
});

test('follows the redirection of a part without exposing it to the client', async () => {
  await open(ON);
  const [first, second] = proxies as [ProxyServer, ProxyServer];
  const client = await connect();
  await client.command('MSET', ...pairs);
  // The second proxy learns before the first that the first owns all slots.
  await setCluster(second, [], { peers: [[first.address, '0-16383']], epoch: ++epoch, config: ON });
  const read = client.command('MGET', ...keys);
  const [a, b, c] = servers.map(({ address }, i): [string, string] => [address, RANGES[i] ?? '']);
  await setCluster(first, [a!, b!, c!], { epoch: ++epoch, config: ON });
  expect(replyToStrings(await read)).toEqual(values);
});

test('retries a part while another proxy is briefly unavailable', async () => {
  await open(ON, { backendRetryDelayMs: 20 });
  const client = await connect();
  const [first, second] = proxies as [ProxyServer, ProxyServer];
  await client.command('MSET', ...pairs);
  second.destroy();
  const replies = [client.command('MGET', ...keys), client.command('PING')];
  const again = createProxyServer({ address: second.address });
  await again.listen();
  proxies[1] = again;
  await setCluster(again, [[servers[2]?.address ?? '', RANGES[2]]], {
    peers: [[first.address, '0-8191']],
    epoch,
    config: ON,
  });
  // New metadata reroutes the queued commands.
  await setCluster(
    first,
    [0, 1].map((i) => [servers[i]?.address ?? '', RANGES[i] ?? '']),
    { peers: [[again.address, RANGES[2]]], epoch: ++epoch, config: ON },
  );
  const [read, pong] = await Promise.all(replies);
  expect(replyToStrings(read)).toEqual(values);
  expect(replyToString(pong)).toBe('PONG');
});

test('tracks remote keys that are read by parts of a split command', async () => {
  await open(ON);
  const client = await connect();
  const [key = ''] = foreign;
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'TRACKING', 'ON');
  await client.command('MSET', ...pairs);
  await client.command('MGET', ...keys);
  // New metadata with unchanged slot owners.
  await configure(ON);
  const pushed = client.reply();
  const other = await connect(1);
  await other.command('SET', key, 'new');
  const push = await pushed;
  expect(push.type === 'push' ? replyToStrings(push.items[1]) : push).toEqual([key]);
});

test('fails the entire command when one part fails', async () => {
  await open(ON, { failureTimeoutMs: 0 });
  const client = await connect();
  await client.command('MSET', ...pairs);
  await servers[2]?.stop();
  expect(replyToString(await client.command('MGET', ...keys))).toMatch(
    /^(CLUSTERDOWN|ERR|LOADING)/,
  );
  expect(replyToString(await client.command('PING'))).toBe('PONG');
  proxies[1]?.destroy();
  for (let i = 0; i < 3; i++) {
    expect(replyToString(await client.command('MGET', ...keys))).toMatch(/^(CLUSTERDOWN|ERR)/);
    expect(replyToString(await client.command('GET', foreign[0] ?? ''))).toMatch(/^MOVED/);
  }
  expect(
    replyToStrings(await client.command('MGET', ...keys.filter((k) => stringKeySlot(k) < 8192))),
  ).toEqual(keys.filter((key) => stringKeySlot(key) < 8192).map((key) => `value of ${key}`));
});

test.each([0, 1, 2])('fails MSET when server %i is out of memory', async (index) => {
  await open(ON);
  const client = await connect();
  await using direct = await RawClient.connect(servers[index]!.address);
  await direct.command('CONFIG', 'SET', 'maxmemory', '1');
  const reply = await client.command('MSET', ...pairs);
  await direct.command('CONFIG', 'SET', 'maxmemory', '0');
  expect(replyToString(reply)).toMatch(/^OOM /);
});

test('uses the shared output memory for an oversized merged reply', async () => {
  await open(ON, { outputBytesMax: 200_000, outputSharedBytesMax: 500_000 });
  const client = await connect();
  const large = keys.map(() => 'v'.repeat(5000));
  await client.command('MSET', ...keys.flatMap((key, i) => [key, large[i] ?? '']));
  expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(large);
});

test('fails an oversized merged reply without shared output memory', async () => {
  await open(ON, { outputBytesMax: 200_000, outputSharedBytesMax: 0 });
  const client = await connect();
  await client.command('MSET', ...keys.flatMap((key) => [key, 'v'.repeat(5000)]));
  expect(replyToString(await client.command('MGET', ...keys))).toMatch(/larger than 200000 bytes/);
});
