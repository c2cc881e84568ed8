// Workers on the standalone ports move jobs back and forth between two lists on different shards.
import type { LocalProxy } from '@undermoon/local-cluster';
import { getReplyText } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { crashHost, getProxy, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(() => startTestCluster());

const LISTS = ['{b}waiting', '{a}active'] as const;
const JOBS = Array.from({ length: 200 }, (_, i) => `job ${i}`).toSorted();
const WORKERS_PER_PROXY = 8;
const PATIENT = { timeoutMs: 60_000 };

async function findServingProxies(): Promise<readonly LocalProxy[]> {
  const cluster = running();
  const document = await clusterDocument(cluster.brokerUrl, cluster.name);
  return servingAddresses(document).map((address) => getProxy(cluster, address));
}

/** Runs workers on the proxies during `action`, and returns their error replies. */
async function runWorkers(
  proxies: readonly LocalProxy[],
  action: () => Promise<unknown>,
): Promise<readonly string[]> {
  const errors = new Set<string>();
  const stop = new AbortController();
  let movedCount = 0;
  const work = async (proxy: LocalProxy, index: number): Promise<void> => {
    await using client = await RawClient.connect(proxy.standaloneAddress);
    const lists = index % 2 === 0 ? LISTS : LISTS.toReversed();
    while (!stop.signal.aborted) {
      const reply = await client.command('BRPOPLPUSH', ...lists, '1');
      if (reply.type === 'bulk') movedCount++;
      if (reply.type === 'error') errors.add(reply.value);
    }
  };
  const workers = proxies.flatMap((proxy) =>
    Array.from({ length: WORKERS_PER_PROXY }, (_, index) =>
      work(proxy, index).catch((error: unknown) => errors.add(String(error))),
    ),
  );
  try {
    await until('the workers have moved jobs', () => movedCount > JOBS.length, PATIENT);
    await action();
  } finally {
    stop.abort();
    await Promise.all(workers);
  }
  return [...errors];
}

async function listJobs(client: RawClient): Promise<readonly (string | null)[]> {
  const replies = await Promise.all(LISTS.map((list) => client.command('LRANGE', list, '0', '-1')));
  const items = replies.flatMap((reply) => (reply.type === 'array' ? reply.items : [reply]));
  return items.map((item) => String(getReplyText(item))).toSorted();
}

it(
  'loses no job in a failover, and duplicates none in a scale-out',
  { timeout: 300_000 },
  async () => {
    const cluster = running();
    const proxies = await findServingProxies();
    await using client = await RawClient.connect(proxies[1]!.standaloneAddress);
    await client.command('RPUSH', LISTS[0], ...JOBS);

    expect(await runWorkers(proxies, () => cluster.scale({ shards: 4 }))).toEqual([]);
    expect(await listJobs(client)).toEqual(JOBS);

    await untilHealthy(cluster, PATIENT.timeoutMs);
    const serving = await findServingProxies();
    const lost = proxies[0]!;
    await runWorkers(serving, async () => {
      await crashHost(lost);
      const hasLeft = async () => !(await findServingProxies()).includes(lost);
      await until('the failover is complete', hasLeft, PATIENT);
    });
    await expect
      .poll(async () => [...new Set(await listJobs(client))], { timeout: 20_000 })
      .toEqual(JOBS);
  },
);
