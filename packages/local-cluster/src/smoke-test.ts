import type { Cluster } from 'ioredis';

import { isInstance } from '@undermoon/runtime';
import { LocalClusterError } from './errors.ts';
import type { LocalCluster } from './local-cluster.ts';

/** Number of keys that `runSmokeTest` writes. */
export const SMOKE_TEST_KEY_COUNT = 1000;

const COMMAND_TIMEOUT_MS = 10_000;

/**
 * Writes, reads and deletes keys all over the slot range, through a cluster client that is given
 * only one proxy.
 * @throws LocalClusterError SMOKE_TEST_FAILED
 */
export async function runSmokeTest(cluster: LocalCluster): Promise<void> {
  // Loaded on demand, because it is slow to load and most callers never need it.
  const ioredis = await import('ioredis');
  const client = new ioredis.Cluster(cluster.seeds.slice(0, 1), {
    lazyConnect: true,
    enableAutoPipelining: true,
    slotsRefreshTimeout: COMMAND_TIMEOUT_MS,
    redisOptions: { commandTimeout: COMMAND_TIMEOUT_MS, ...cluster.clientOptions },
  });
  client.on('error', () => undefined);
  try {
    await checkCommands(client);
  } catch (error) {
    if (!isInstance(error, Error)) throw error;
    const message = `a cluster client could not use the cluster: ${error.message}`;
    throw new LocalClusterError('SMOKE_TEST_FAILED', message, { cause: error });
  } finally {
    client.disconnect();
  }
}

async function checkCommands(client: Cluster): Promise<void> {
  await client.connect();
  await forEachKey(async (key, value) => expectReply(key, await client.set(key, value), 'OK'));
  await forEachKey(async (key, value) => expectReply(key, await client.get(key), value));
  await forEachKey(async (key) => expectReply(key, await client.del(key), 1));
}

async function forEachKey(run: (key: string, value: string) => Promise<void>): Promise<void> {
  await Promise.all(
    Array.from({ length: SMOKE_TEST_KEY_COUNT }, (_, index) =>
      run(`undermoon-smoke-test:${index}`, `value ${index}`),
    ),
  );
}

function expectReply(key: string, reply: string | number | null, expected: string | number): void {
  if (reply === expected) return;
  throw new Error(`key ${key}: expected ${JSON.stringify(expected)}, got ${JSON.stringify(reply)}`);
}
