import assert from 'node:assert/strict';
import { type KeyReport, mergeKeyTraffic, parseKeyReport } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { ALL_SLOTS, createUser, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { connectAsAdmin, createProxyServer } from '../program-proxy.ts';

/** While time stands still, no sample expires, and a rate per second equals the number of accesses. */
const FROZEN = { clock: { ...systemClock, monotonicMs: () => 0 } };
const USERS = [createUser('app', 'on >pw ~app:* +@all'), createUser('admin', 'on >pw ~* &* +@all')];

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const addresses = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
  const proxy = createProxyServer({ ...RELAXED_TIMEOUTS, ...addresses, databases: 4, ...options });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  return proxy;
}

async function query(proxy: ProxyServer, ...args: string[]): Promise<KeyReport> {
  await using admin = await connectAsAdmin(proxy);
  const reply = await admin.command('UMCTL', 'KEYSTATS', ...args);
  const report = parseKeyReport(getReplyText(reply) ?? '');
  assert(report.ok, JSON.stringify(reply));
  return report.value;
}

/** Sends commands, and returns the text of all replies. */
async function run(client: RawClient, ...lines: string[]): Promise<string> {
  let text = '';
  for (const line of lines) {
    text += JSON.stringify(await client.command(...line.split(' ')), (_, value: unknown) => {
      const { type, data } = (value ?? {}) as { type?: string; data?: number[] };
      return type === 'Buffer' ? Buffer.from(data!).toString('latin1') : value;
    });
  }
  return text;
}

test('counts each access once across proxies, by key, prefix, slot and user', async () => {
  await using first = await startRedis();
  await using second = await startRedis();
  const [low, high] = [await startProxy(FROZEN), await startProxy(FROZEN)];
  const users = USERS;
  await setCluster(low, [[first.address, '0-8191']], {
    users,
    peers: [[high.address, '8192-16383']],
  });
  await setCluster(high, [[second.address, '8192-16383']], {
    users,
    peers: [[low.address, '0-8191']],
  });
  // The tag b is in the low half, and the tag a in the high half.
  await using standalone = await RawClient.connect(low.standaloneAddress ?? '');
  await run(standalone, 'AUTH app pw', 'SET app:{a} 1', 'MGET app:{a} app:{b}', 'GET denied');
  await run(standalone, 'MULTI', 'GET app:{a}', 'EXEC', 'SELECT 3', 'GET app:{b}');
  await using cluster = await RawClient.connect(low.address);
  expect(await run(cluster, 'GET {a}redirected', 'GET {b}', 'GET {b}')).toContain('MOVED');

  const traffic = mergeKeyTraffic([await query(low), await query(high)]);
  expect(traffic).toMatchObject({ readsPerSecond: 6, writesPerSecond: 1 });
  expect(traffic.slotHeat.reduce((sum, [, rate]) => sum + rate, 0)).toBe(7);
  expect(traffic.slotHeat).toContainEqual([stringKeySlot('a') >> 6, 3]);
  expect(traffic.users).toEqual([
    { user: 'app', readsPerSecond: 4, writesPerSecond: 1 },
    { user: 'default', readsPerSecond: 2, writesPerSecond: 0 },
  ]);
  expect(traffic.prefixes).toEqual([
    { prefix: 'app:', database: 0, readsPerSecond: 3, writesPerSecond: 1 },
    { prefix: '', database: 0, readsPerSecond: 2, writesPerSecond: 0 },
    { prefix: 'app:', database: 3, readsPerSecond: 1, writesPerSecond: 0 },
  ]);
  expect(traffic.hotKeys.map(({ key, database }) => `${database} ${key}`).toSorted()).toEqual([
    '0 app:{a}',
    '0 app:{b}',
    '0 {b}',
    '3 app:{b}',
  ]);
  const withoutNames = await query(low, 'NONAMES');
  expect(withoutNames).toEqual({ ...(await low.keyStats()), hotKeys: [], prefixes: [] });
});

test('covers all threads, and escapes key names', async () => {
  await using server = await startRedis();
  const proxy = await startProxy({ threads: 2 });
  await setCluster(proxy, [[server.address, ALL_SLOTS]]);
  await using one = await RawClient.connect(proxy.address);
  await using other = await RawClient.connect(proxy.address);
  await expect
    .poll(async () => {
      await one.command('GET', '\u001B[2J"\n');
      await other.command('GET', 'é');
      return (await proxy.keyStats()).hotKeys.map(({ key }) => key).toSorted();
    })
    .toEqual([String.raw`\x1b[2J\"\n`, String.raw`\xc3\xa9`]);
});

test('finds big keys, and sums up memory by prefix and by user', async () => {
  await using server = await startRedis();
  await using direct = await RawClient.connect(server.address);
  const fill = `for i = 1, 1000 do
    redis.call('SET', 'app:' .. i, string.rep('x', 100))
    redis.call('HSET', 'log:big', i, string.rep('x', 1000))
  end`;
  await direct.command('EVAL', fill, '0');
  const proxy = await startProxy(FROZEN);
  await setCluster(proxy, [[server.address, ALL_SLOTS]], { users: USERS });
  await using client = await RawClient.connect(proxy.standaloneAddress ?? '');
  await run(client, 'SELECT 3', `SET app:other ${'x'.repeat(5000)}`, 'GET missing');
  const { memory } = await query(proxy, 'SCAN', '60000');
  expect(memory).toMatchObject({
    keyCount: 1002,
    scannedKeys: 1002,
    prefixes: [
      { prefix: 'log:', database: 0, keyCount: 1 },
      { prefix: 'app:', database: 0, keyCount: 1000 },
      { prefix: 'app:', database: 3, keyCount: 1 },
    ],
    users: [{ user: 'app', keyCount: 1001 }],
  });
  expect(memory?.bigKeys.slice(0, 2)).toMatchObject([
    { key: 'log:big', type: 'hash', slot: stringKeySlot('log:big') },
    { key: 'app:other', type: 'string', database: 3 },
  ]);
  await direct.command('DEL', 'log:big');
  expect(JSON.stringify(await proxy.keyStats({ scanMs: 60_000 }))).not.toContain('log:');
});

test('shows key names only to the control user, and forgets them in another cluster', async () => {
  await using server = await startRedis();
  await using direct = await RawClient.connect(server.address);
  await direct.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  const slowLog = { slowerThanUs: 0 };
  const proxy = await startProxy({ ...FROZEN, controlPassword: 'control-secret', slowLog });
  await setCluster(proxy, [[server.address, ALL_SLOTS]], { users: USERS });
  await using owner = await RawClient.connect(proxy.address);
  await run(owner, 'AUTH app pw', 'SET app:secret 1', 'GET denied:secret');

  const routes = ['UMCTL KEYSTATS', 'UMCTL KEYSTATS NONAMES', 'UMCTL KEYSTATS SCAN 1'];
  for (const login of [
    'PING',
    'AUTH app pw',
    'AUTH admin pw',
    'AUTH undermoon-peer control-secret',
  ]) {
    for (const address of [
      proxy.address,
      proxy.standaloneAddress ?? '',
      proxy.controlAddress ?? '',
    ]) {
      await using client = await RawClient.connect(address);
      await run(client, login);
      for (const route of routes) expect(await run(client, route), login).toMatch(/NOAUTH|NOPERM/);
      const others = ['UMFORWARD 1 UMCTL KEYSTATS', 'UMCTL REPORT', 'INFO everything'];
      expect(await run(client, ...others, 'MULTI', routes[0]!, 'EXEC')).not.toContain('secret');
    }
  }
  await using admin = await connectAsAdmin(proxy);
  const listAll = (): Promise<string> => run(admin, 'UMCTL KEYSTATS', 'SLOWLOG GET -1', 'ACL LOG');
  expect(await run(admin, 'UMCTL KEYSTATS SCAN 60000')).toContain('app:secret');
  expect(await run(admin, 'UMCTL KEYSTATS NONAMES')).not.toContain('app:');
  expect(JSON.stringify(proxy.stats())).not.toContain('secret');
  expect(await listAll()).toContain('denied:secret');

  await setCluster(proxy, [[server.address, ALL_SLOTS]], { name: 'next', epoch: 2 });
  expect(await query(proxy)).toMatchObject({ cluster: 'next', users: [], hotKeys: [] });
  await expect.poll(listAll).not.toContain('secret');
});

test('keeps its scans out of the slow log and MONITOR', async () => {
  await using server = await startRedis();
  await using direct = await RawClient.connect(server.address);
  await direct.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  const proxy = await startProxy();
  await setCluster(proxy, [[server.address, ALL_SLOTS]]);
  await using client = await RawClient.connect(proxy.address);
  await using monitor = await RawClient.connect(proxy.address);
  await run(client, 'SET key 1');
  await run(monitor, 'MONITOR');
  await expect.poll(() => run(direct, 'CLIENT LIST')).toContain('cmd=monitor');
  await proxy.keyStats({ scanMs: 60_000 });
  await client.command('EVAL', "return redis.call('GET', KEYS[1])", '1', 'key');
  let line = '';
  while (!line.includes(' lua] ')) line = getReplyText(await monitor.reply()) ?? '';
  expect(line).toContain('"GET" "key"');
  expect(await run(client, 'SLOWLOG GET -1')).not.toContain('function measure');
});

test('keeps passwords out of the slow log', async () => {
  await using server = await startRedis();
  await using direct = await RawClient.connect(server.address);
  const proxy = await startProxy({ slowLog: { slowerThanUs: 0 } });
  await setCluster(proxy, [[server.address, ALL_SLOTS]]);
  await using client = await RawClient.connect(proxy.address);
  await direct.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  const lines = [
    'AUTH hunter2',
    'AUTH nobody hunter2',
    'HELLO 2 AUTH nobody hunter2',
    'ACL SETUSER someone >hunter2',
    'CONFIG SET masterauth hunter2',
    'CONFIG SET unknown-password hunter2',
    'MIGRATE 127.0.0.1 1 missing 0 1 AUTH2 nobody hunter2',
  ];
  await run(client, ...lines);
  await run(direct, ...lines);
  const log = await run(client, 'SLOWLOG GET -1', 'UMCTL SLOWLOG GET');
  expect(log).toContain('unknown-password');
  expect(log).not.toContain('hunter2');
});

test('says so if sampling is disabled', async () => {
  const proxy = await startProxy({ keySamplesPerSecond: 0 });
  await using client = await RawClient.connect(proxy.address);
  expect(await query(proxy)).toMatchObject({ isSampling: false });
  expect(await run(client, 'UMCTL SLOTSTATS TRAFFIC')).toContain('sampling is disabled');
  expect(await run(client, 'UMCTL KEYSTATS SCAN 60001')).toContain('expected UMCTL KEYSTATS');
});

test('reports hot keys and a cluster label in upstream mode', async () => {
  await using server = await startRedis();
  const upstream = `redis://${server.address}`;
  await using proxy = createProxyServer({ ...FROZEN, address: '127.0.0.1:0', upstream });
  await proxy.listen();
  await using client = await RawClient.connect(proxy.address);
  await client.command('GET', 'key');
  expect((await proxy.keyStats()).hotKeys).toMatchObject([{ key: 'key', readsPerSecond: 1 }]);
  expect((await proxy.keyStats({ scanMs: 1 })).memory).toMatchObject({ keyCount: 0 });
  expect(proxy.stats().cluster).toBe('upstream');
});
