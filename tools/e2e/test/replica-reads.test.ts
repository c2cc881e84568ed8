import type { LocalProcess } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { afterAll, describe, expect, it } from 'vitest';
import { requestBroker, clusterDocument, type ClusterDocument } from '../src/broker-http.ts';
import { untilHealthy } from '../src/cluster-state.ts';
import { queryNode, queryFields, queryText } from '../src/query-node.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const HEALTHY_MS = 30_000;
const KEY_COUNT = 64;

const running = useCluster(() => startTestCluster({ spareProxies: 1 }));

/** A client that reads from replicas. */
interface Reader {
  readonly name: string;
  get(key: string): Promise<string | null>;
  close(): void;
}

const readers: Reader[] = [];

afterAll(() => {
  for (const reader of readers) reader.close();
});

/** This client alternates between masters and replicas. */
const TAKES_TURNS = 'node-redis useReplicas';

const listNodes = () => running().proxies.map(({ port }) => ({ host: '127.0.0.1', port }));

function openIoredis(): Reader {
  const client = new Cluster(listNodes(), { scaleReads: 'slave', slotsRefreshInterval: 1000 });
  client.on('error', () => undefined);
  return {
    name: 'ioredis scaleReads',
    get: (key) => client.get(key),
    close: () => client.disconnect(),
  };
}

async function openNodeRedis(nodes = listNodes()): Promise<Reader> {
  const client = createCluster({
    rootNodes: nodes.map((socket) => ({ socket })),
    useReplicas: true,
  });
  client.on('error', () => undefined);
  await client.connect();
  return { name: TAKES_TURNS, get: (key) => client.get(key), close: () => client.destroy() };
}

const getKey = (index: number): string => `read:${index}`;
const getValue = (index: number): string => `value ${index}`;

/** Writes every key and waits until all replicas have it. */
async function writeKeys(): Promise<void> {
  const writer = new Cluster(listNodes());
  try {
    for (let i = 0; i < KEY_COUNT; i++) await writer.set(getKey(i), getValue(i));
  } finally {
    writer.disconnect();
  }
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  await until(
    'replicas have what their masters have',
    async () => {
      const sizes = await Promise.all(
        nodes.map(
          async ({ address }) => (await queryNode(address, 'DBSIZE')) as { value: unknown },
        ),
      );
      const total = sizes.reduce((sum, { value }) => sum + Number(value), 0);
      return total === 2 * KEY_COUNT;
    },
    { timeoutMs: HEALTHY_MS },
  );
}

/** Reads a key and returns 'right', 'error' or the wrong value. */
async function read(reader: Reader, index: number): Promise<string> {
  try {
    const value = await reader.get(getKey(index));
    return value === getValue(index) ? 'right' : `${getKey(index)}: ${value}`;
  } catch {
    return 'error';
  }
}

/** Reads every key once, and returns the distinct outcomes. */
async function readAll(reader: Reader): Promise<Set<string>> {
  return new Set(
    await Promise.all(Array.from({ length: KEY_COUNT }, (_, index) => read(reader, index))),
  );
}

/** Keeps a server busy with a snapshot, which a full sync has to wait for. Returns a function that cancels it. */
async function blockSync(server: LocalProcess): Promise<() => void> {
  await queryText(server.address, 'CONFIG', 'SET', 'rdb-key-save-delay', '3000000');
  await queryText(server.address, 'BGSAVE');
  await queryText(server.address, 'CONFIG', 'SET', 'rdb-key-save-delay', '0');
  const findChild = () => /saving started by pid (\d+)/.exec(server.readLog());
  const [, pid] = await until('the snapshot starts', findChild, { timeoutMs: HEALTHY_MS });
  return () => process.kill(Number(pid), 'SIGUSR1');
}

/** Reads keys continuously until `over` is aborted, and counts the outcomes. */
async function readUntil(reader: Reader, over: AbortSignal): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const loop = async (index: number): Promise<void> => {
    while (!over.aborted) {
      const outcome = await read(reader, index);
      counts[outcome] = (counts[outcome] ?? 0) + 1;
    }
  };
  await Promise.all(Array.from({ length: KEY_COUNT }, (_, index) => loop(index)));
  return counts;
}

/** Counts the GET commands executed by masters and by replicas. */
async function getCalls(document: ClusterDocument): Promise<{ master: number; replica: number }> {
  const calls = { master: 0, replica: 0 };
  for (const { address, repl } of document.nodes) {
    const stats = (await queryFields(address, 'INFO', 'commandstats')).get('cmdstat_get') ?? '';
    calls[repl.role] += Number(/^calls=(\d+)/.exec(stats)?.[1] ?? 0);
  }
  return calls;
}

/** Waits until all reads of a round go to replicas, or some of them for a client that alternates. */
async function untilFromReplicas(reader: Reader, someMin = KEY_COUNT / 4): Promise<number> {
  const document = await clusterDocument(running().brokerUrl, 'demo');
  return await until(
    `${reader.name} reads from replicas`,
    async () => {
      const before = await getCalls(document);
      expect(await readAll(reader)).toEqual(new Set(['right']));
      const after = await getCalls(document);
      const fromReplicas = after.replica - before.replica;
      return fromReplicas >= (reader.name === TAKES_TURNS ? someMin : KEY_COUNT)
        ? fromReplicas
        : null;
    },
    { timeoutMs: HEALTHY_MS },
  );
}

describe('clients that read from replicas', { timeout: 120_000 }, () => {
  it('find the replicas when each proxy has a master', async () => {
    await writeKeys();
    readers.push(openIoredis(), await openNodeRedis());
    for (const reader of readers) expect(await untilFromReplicas(reader)).toBeGreaterThan(0);
  });

  it('read no wrong value during a failover, read while the new replicas sync, and then use them', async () => {
    const [, survivor, spare] = running().proxies;
    // Keep the spare's servers from syncing, so that the clients reload their slot maps before they have.
    const blocks = await Promise.all(survivor!.redis.map(blockSync));
    const over = new AbortController();
    const results = readers.map((reader) => readUntil(reader, over.signal));
    await running().killHost(0);
    await expect
      .poll(() => queryText(survivor!.address, 'CLUSTER', 'NODES'))
      .toContain(spare!.replicaAddress);
    over.abort();
    for (const [index, { right = 0, error = 0, ...wrong }] of (
      await Promise.all(results)
    ).entries()) {
      console.info(`${readers[index]?.name}: ${right} right replies, ${error} errors`);
      expect(wrong).toEqual({});
      // node-redis waits 5 s for each unreachable node.
      expect(right).toBeGreaterThan(readers[index]?.name === TAKES_TURNS ? 0 : 1000);
    }
    for (const reader of readers)
      await expect.poll(() => readAll(reader)).toEqual(new Set(['right']));
    // node-redis reloads its map only after an error, and the last one may have come before the spare did.
    readers.pop()!.close();
    readers.push(await openNodeRedis([{ host: '127.0.0.1', port: survivor!.port }]));
    expect(await readAll(readers.at(-1)!)).toEqual(new Set(['right']));
    for (const { address } of spare!.redis) expect(await queryText(address, 'DBSIZE')).toBe('0');
    for (const unblock of blocks) unblock();
    await untilHealthy(running(), HEALTHY_MS);
    for (const reader of readers) expect(await untilFromReplicas(reader)).toBeGreaterThan(0);
  });

  it('find the replicas again after the masters are rebalanced', async () => {
    const path = '/clusters/balance/demo';
    // The broker rejects this while a replica is behind.
    await expect
      .poll(() => requestBroker(running().brokerUrl, 'PUT', path))
      .toMatchObject({ status: 200 });
    await untilHealthy(running(), HEALTHY_MS);
    // node-redis learns of the new master from SMIGRATED, which names no replicas, so it uses those of one shard only.
    for (const reader of readers)
      expect(await untilFromReplicas(reader, KEY_COUNT / 8)).toBeGreaterThan(0);
  });
});
