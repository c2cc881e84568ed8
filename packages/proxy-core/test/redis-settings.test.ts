import { encodeUserSet, findRedisSettingName, NO_USERS } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { TextClient } from './shards.ts';

const SOON = { timeout: 20_000, interval: 10 };

async function connect(address: string): Promise<TextClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return new TextClient(client);
}

/** Starts a proxy with one master. `join` sends it metadata as a coordinator does. */
async function start(options: ProxyServerOptions = {}) {
  const redis = await startRedis({ args: ['--hz', '15'] });
  onTestFinished(() => redis.stop());
  const proxy = createProxyServer({ ...RELAXED_TIMEOUTS, address: '127.0.0.1:0', ...options });
  await proxy.listen();
  onTestFinished(() => proxy.destroy());
  const coordinator = await connect(proxy.controlAddress ?? '');
  const heartbeat = async (): Promise<string> => String(await coordinator.query('UMCTL HEARTBEAT'));
  await heartbeat();
  let epoch = 0;
  const join = async (cluster: string, config = '', slots = '0-16383'): Promise<void> => {
    const replies = await coordinator.query(
      `UMCTL SETREPL ${++epoch} NOFLAG master ${cluster} ${redis.address} 0`,
      `UMCTL SETCLUSTER v2 ${epoch} NOFLAG ${cluster} ${redis.address} 1 ${slots} USERS ${encodeUserSet(NO_USERS)} CONFIG ${config}`.trim(),
    );
    expect(replies).toEqual(['OK', 'OK']);
  };
  return { proxy, redis, server: await connect(redis.address), join, heartbeat };
}

test('asks the broker to store CONFIG SET, whichever event loop receives it', async () => {
  const { proxy, join } = await start({ threads: 2 });
  await join('demo');
  for (const client of [await connect(proxy.address), await connect(proxy.address)]) {
    // The other event loop adopts the routing table after the reply to SETCLUSTER.
    await expect.poll(() => client.query('GET a'), SOON).toEqual(['(nil)']);
    // Only the path through the broker rejects this parameter.
    expect(await client.query('CONFIG SET hz 20 appendonly no')).toEqual([
      expect.stringContaining('set it in redis.conf'),
    ]);
  }
});

test('needs no broker for a value that is stored, however it is spelled', async () => {
  const { proxy, server, join, heartbeat } = await start();
  await join('demo', 'redis.maxmemory 1gb redis.notify-keyspace-events AE redis.timeout 600');
  await expect
    .poll(() => server.query('CONFIG GET maxmemory'), SOON)
    .toEqual(['[maxmemory 1073741824]']);
  const client = await connect(proxy.address);
  await server.query('CONFIG SET maxmemory 5gb');
  for (const line of [
    'SET MAXMEMORY 1024mb',
    'SET notify-keyspace-events EA timeout 600',
    'REWRITE',
  ]) {
    await heartbeat();
    expect(await client.query(`CONFIG ${line}`)).toEqual(['OK']);
  }
  expect(await server.query('CONFIG GET maxmemory')).toEqual(['[maxmemory 1073741824]']);
});

test.for(['has newer metadata', 'does not reply'])(
  'leaves a change that seems to have no effect to the broker if a peer %s',
  async (condition) => {
    const [own, peer] = await Promise.all([start(), start()]);
    await own.join('demo', 'redis.timeout 600', `0-99 PEER ${peer.proxy.address} 1 100-16383`);
    await peer.join('demo', 'redis.timeout 600');
    const client = await connect(own.proxy.address);
    const unchanged = ['ACL DELUSER app', 'CONFIG SET timeout 600'];
    expect(await client.query(...unchanged)).toEqual(['0', 'OK']);

    if (condition === 'does not reply') peer.proxy.destroy();
    else await peer.join('demo', 'redis.timeout 700');
    await own.heartbeat();
    void client.query(...unchanged).catch(() => undefined);
    await expect.poll(own.heartbeat, SOON).toContain('"remove":[]');
  },
);

test.for([
  ['is in effect but not stored', 'hz', '15'],
  ['differs in a flag that CONFIG GET may hide', 'notify-keyspace-events', 'AEn'],
])('stores a value that %s', async ([, name, value]) => {
  const { proxy, server, join, heartbeat } = await start();
  await join('demo', 'redis.notify-keyspace-events AE');
  await expect
    .poll(() => server.query('CONFIG GET notify-*'), SOON)
    .toEqual(['[notify-keyspace-events AE]']);
  void (await connect(proxy.address)).query(`CONFIG SET ${name} ${value}`).catch(() => undefined);
  await expect.poll(heartbeat, SOON).toContain(`"${name}":"${value}"`);
});

test('reverts a CONFIG SET that the broker does not confirm', async () => {
  const brokerTimeouts: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    after(delayMs, callback) {
      if (delayMs === 10_000) brokerTimeouts.push(callback);
      return systemClock.after(delayMs, callback);
    },
  };
  const { proxy, server, join, heartbeat } = await start({ clock });
  await join('demo');
  const replies: Promise<unknown>[] = [];
  for (const value of ['20', '30']) {
    const client = await connect(proxy.address);
    brokerTimeouts.length = replies.length;
    replies.push(client.query(`CONFIG SET hz ${value}`));
    await expect.poll(() => brokerTimeouts.length, SOON).toBe(replies.length);
  }
  expect(await heartbeat()).toContain('"hz"');
  for (const timeOut of brokerTimeouts.splice(0)) timeOut();
  for (const reply of replies) expect(String(await reply)).toContain('has not confirmed');
  expect(await server.query('CONFIG GET hz')).toEqual(['[hz 15]']);
});

test('rejects CONFIG REWRITE where nothing is stored', async () => {
  const client = await connect((await start()).proxy.address);
  expect(await client.query('CONFIG REWRITE')).toEqual([
    expect.stringContaining('without a config file'),
  ]);
});

test('does not pass the settings of one cluster on to the next', async () => {
  const { server, join } = await start();
  const read = (): Promise<string[]> =>
    server.query('CONFIG GET hz', 'CONFIG GET maxmemory-policy');
  await join('cache', 'redis.hz 20 redis.maxmemory-policy allkeys-lru');
  await expect.poll(read, SOON).toEqual(['[hz 20]', '[maxmemory-policy allkeys-lru]']);
  await join('queue', 'redis.hz 20');
  await expect.poll(read, SOON).toEqual(['[hz 20]', '[maxmemory-policy noeviction]']);
  await join('other');
  await expect.poll(read, SOON).toEqual(['[hz 15]', '[maxmemory-policy noeviction]']);
});

test('applies stored proxy parameters to the proxy, until they are unset', async () => {
  const { proxy, server, join } = await start({ sessionTimeoutMs: 900_000 });
  await join('demo', 'redis.timeout 600 redis.maxclients 50 redis.slowlog-max-len 7');
  const client = await connect(proxy.address);
  const read = ['timeout', 'slowlog-max-len'].map((name) => `CONFIG GET ${name}`);
  expect(await client.query(...read, 'INFO clients')).toEqual([
    '[timeout 600]',
    '[slowlog-max-len 7]',
    expect.stringContaining('maxclients:50'),
  ]);
  await expect
    .poll(() => server.query(...read), SOON)
    .toEqual(['[timeout 0]', '[slowlog-max-len 7]']);
  await join('demo');
  expect(await client.query('CONFIG GET timeout')).toEqual(['[timeout 900]']);
});

test('keeps stored client limits from the servers, except for the replica class', async () => {
  const { proxy, redis, server, join } = await start();
  await using raw = await RawClient.connect(proxy.address);
  await join('demo');
  const config = [
    ['redis.maxmemory-clients', '8mb'],
    ['redis.client-output-buffer-limit', 'normal 1k 0 0 replica 1g 0 0'],
    ['redis.client-output-buffer-limit', 'pubsub 3k 2k 1'],
  ] as const;
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { name: 'demo', epoch: 2, config });
  const read = ['CONFIG GET maxmemory-clients', 'CONFIG GET client-output-buffer-limit'];
  await expect
    .poll(() => server.query(...read), SOON)
    .toEqual([
      '[maxmemory-clients 0]',
      '[client-output-buffer-limit normal 0 0 0 slave 1000000000 0 0 pubsub 1073741824 268435456 60]',
    ]);
  expect(await new TextClient(raw).query(...read)).toEqual([
    '[maxmemory-clients 8388608]',
    '[client-output-buffer-limit normal 1000 0 0 slave 1000000000 0 0 pubsub 3000 2000 1]',
  ]);
});

test('rejects every parameter that the broker cannot store, and CONFIG SET in a transaction', async () => {
  const { proxy, join } = await start();
  await join('demo');
  await using raw = await RawClient.connect(proxy.address);
  const all = await raw.command('CONFIG', 'GET', '*');
  const items = all.type === 'array' ? all.items.map((item) => getReplyText(item) ?? '') : [];
  expect(items.filter((item) => item === 'client-output-buffer-limit')).toHaveLength(1);
  for (const [i, name] of items.entries()) {
    if (i % 2 === 1 || findRedisSettingName(name) !== null) continue;
    expect([name, (await raw.command('CONFIG', 'SET', name, items[i + 1]!)).type]).toEqual([
      name,
      'error',
    ]);
  }
  const replies = await new TextClient(raw).query('MULTI', 'CONFIG SET timeout 5', 'EXEC');
  expect(replies[2]).toContain('outside MULTI');
});

test('keeps a quarter of a low maxclients free of dedicated connections', async () => {
  const { proxy, server, join } = await start();
  await server.query('CONFIG SET maxclients 40');
  await join('demo', 'redis.hz 20');
  const watch = async (): Promise<string[]> => (await connect(proxy.address)).query('WATCH a');
  await expect.poll(() => server.query('CONFIG GET hz'), SOON).toEqual(['[hz 20]']);
  for (let i = 0; i < 30; i++) expect(await watch()).toEqual(['OK']);
  const client = await connect(proxy.address);
  expect(await client.query('WATCH a')).toEqual([
    expect.stringContaining('max number of dedicated'),
  ]);
  await server.query('CONFIG SET maxclients 80');
  await expect.poll(() => client.query('WATCH a'), SOON).toEqual(['OK']);
});

test('shares the limit on dedicated connections among event loops', async () => {
  const { proxy, join } = await start({
    threads: 2,
    dedicatedConnectionsMax: 3,
  });
  await join('demo');
  const replies: string[] = [];
  for (let i = 0; i < 4; i++) {
    const client = await connect(proxy.address);
    await expect.poll(() => client.query('GET a'), SOON).toEqual(['(nil)']);
    replies.push(...(await client.query('WATCH a')));
  }
  expect(replies).toEqual(['OK', 'OK', 'OK', expect.stringContaining('max number of dedicated')]);
});
