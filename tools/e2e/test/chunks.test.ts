// The life of a cluster of chunks, as undermoon 0.6 creates them. Each test continues where the previous one ended.
import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { memberAddresses, servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { requestCluster } from '../src/migration/scaling-faults.ts';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;
const SLOW = { timeout: 240_000 };
const KEYS = Array.from({ length: 200 }, (_, index) => `key:${index}`);

const running = useCluster(() => startIdleCluster({ nodes: 4 }));
/** The keys that exist. */
let expected: string[] = [];

/** Checks the keys and replaces them, so that any stale copy differs. Returns the addresses of the members. */
async function verifyKeys(): Promise<readonly string[]> {
  const document = await untilHealthy(running(), WAIT_MS);
  const { standaloneAddress } = getProxy(running(), servingAddresses(document)[0]);
  const client = new Redis(`redis://${standaloneAddress}`);
  try {
    expect(new Set(await client.keys('*'))).toEqual(new Set(expected));
    await Promise.all(expected.map((key) => client.del(key)));
    expected = KEYS.map((key) => `${key}:${document.epoch}`);
    await Promise.all(expected.map((key) => client.set(key, '')));
  } finally {
    client.disconnect();
  }
  return memberAddresses(document);
}

async function scale(nodes: number): Promise<void> {
  const { brokerClient, name } = running();
  await requestCluster(running(), 'POST', `migrations/auto/${name}/${nodes}`);
  await expect.poll(() => brokerClient.migrations(name)).toMatchObject({ migrations: [] });
}

it('creates a chunk', async () => {
  expect((await running().brokerClient.clusterInfo('demo')).shape).toBeUndefined();
  expect(await verifyKeys()).toHaveLength(2);
});

it('scales out and in over HTTP', SLOW, async () => {
  await scale(8);
  expect(await verifyKeys()).toHaveLength(4);
  await scale(4);
  // This does not wait until the servers have deleted their keys, so the next tests may get spares with stale data.
  await requestCluster(running(), 'DELETE', 'free_nodes/demo');
  expect(await verifyKeys()).toHaveLength(2);
});

it('fails over a host, and replaces it with a spare', SLOW, async () => {
  const killed = await running().killHost();
  expect(await verifyKeys()).toHaveLength(2);
  expect(await running().getMembers()).not.toContain(killed);
});

it('converts the cluster, which can then have any number of shards', SLOW, async () => {
  await requestCluster(running(), 'PUT', 'shape/demo', { layout: 'shards' });
  await running().scale({ shards: 3 }, { timeoutMs: 2 * WAIT_MS });
  expect(await verifyKeys()).toHaveLength(3);
});
