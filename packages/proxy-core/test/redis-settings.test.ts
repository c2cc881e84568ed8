import { encodeUserSet, NO_USERS } from '@undermoon/cluster-meta';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { RELAXED_TIMEOUTS } from './fixture.ts';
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
  const coordinator = await connect(proxy.address);
  await coordinator.query('UMCTL HEARTBEAT');
  let epoch = 0;
  const join = async (cluster: string, config = ''): Promise<void> => {
    const replies = await coordinator.query(
      `UMCTL SETREPL ${++epoch} NOFLAG master ${cluster} ${redis.address} 0`,
      `UMCTL SETCLUSTER v2 ${epoch} NOFLAG ${cluster} ${redis.address} 1 0-16383 USERS ${encodeUserSet(NO_USERS)} CONFIG ${config}`.trim(),
    );
    expect(replies).toEqual(['OK', 'OK']);
  };
  return { proxy, server: await connect(redis.address), join };
}

test('asks the broker to store CONFIG SET, whichever event loop receives it', async () => {
  const { proxy, join } = await start({ threads: 2, balanceClients: 'at-once' });
  await join('demo');
  for (const client of [await connect(proxy.address), await connect(proxy.address)]) {
    // The other event loop adopts the routing table after the reply to SETCLUSTER.
    await expect.poll(() => client.query('GET a'), SOON).toEqual(['(nil)']);
    // Only the path through the broker rejects this combination.
    expect(await client.query('CONFIG SET hz 20 appendonly no')).toEqual([
      expect.stringContaining('set it separately'),
    ]);
  }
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
