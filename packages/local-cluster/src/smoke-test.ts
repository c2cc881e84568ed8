import type { Cluster } from 'ioredis';

import { isInstance } from '@undermoon/runtime';
import type { Deadline } from './deadline.ts';
import { LocalClusterError } from './errors.ts';
import type { LocalCluster } from './local-cluster.ts';
import { waitUntilReady } from './readiness.ts';

/** Number of keys that `runSmokeTest` writes. */
export const SMOKE_TEST_KEY_COUNT = 1000;

/** The deadline decides how long a connection or a reply may take, so the client's own timeouts must not. */
const CLIENT_TIMEOUT_MS = 3_600_000;

type Reply = string | number | null;

/**
 * Writes, reads and deletes keys all over the slot range, through a cluster client that is given
 * only one proxy.
 * @throws LocalClusterError SMOKE_TEST_FAILED
 */
export async function runSmokeTest(cluster: LocalCluster, deadline: Deadline): Promise<void> {
  // Loaded on demand, because it is slow to load and most callers never need it.
  const ioredis = await import('ioredis');
  const client = new ioredis.Cluster(cluster.seeds.slice(0, 1), {
    lazyConnect: true,
    enableAutoPipelining: true,
    slotsRefreshTimeout: CLIENT_TIMEOUT_MS,
    redisOptions: { connectTimeout: CLIENT_TIMEOUT_MS, ...cluster.clientOptions },
  });
  client.on('error', () => undefined);
  try {
    let isDone = false;
    const commands = checkCommands(client, deadline).finally(() => (isDone = true));
    const check = async (): Promise<string[]> => (isDone ? [] : ['its commands have no reply']);
    await Promise.all([commands, waitUntilReady({ deadline, check })]);
  } catch (error) {
    if (!isInstance(error, Error)) throw error;
    const message = `a cluster client could not use the cluster: ${error.message}`;
    throw new LocalClusterError('SMOKE_TEST_FAILED', message, { cause: error });
  } finally {
    client.disconnect();
  }
}

async function checkCommands(client: Cluster, deadline: Deadline): Promise<void> {
  let replyCount = 0;
  const check = (key: string, reply: Reply, expected: Reply): void => {
    deadline.noteProgress('smoke test', ++replyCount);
    if (reply === expected) return;
    throw new Error(
      `key ${key}: expected ${JSON.stringify(expected)}, got ${JSON.stringify(reply)}`,
    );
  };
  await client.connect();
  await forEachKey(async (key, value) => check(key, await client.set(key, value), 'OK'));
  await forEachKey(async (key, value) => check(key, await client.get(key), value));
  await forEachKey(async (key) => check(key, await client.del(key), 1));
}

async function forEachKey(run: (key: string, value: string) => Promise<void>): Promise<void> {
  await Promise.all(
    Array.from({ length: SMOKE_TEST_KEY_COUNT }, (_, index) =>
      run(`undermoon-smoke-test:${index}`, `value ${index}`),
    ),
  );
}
