import assert from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { type LocalCluster, type LocalProxy, startCluster } from '@undermoon/local-cluster';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { findEngine, RawClient } from '@undermoon/testkit';
import type { ClientProcess } from './client-process.ts';
import { findResumeMs } from './resume-time.ts';

/** The time limit for each operation on the cluster. */
export const WAIT = { timeoutMs: 120_000 };
/** The password of the Sentinel ports of a secure cluster. */
export const SENTINEL_PASSWORD = 'only-for-sentinel';
/** Time for a worker that works steadily to run the jobs that are waiting. */
const BACKLOG_MS = 5000;

/** Starts three hosts with the production timeouts. Each has a master and the replica of another. */
export async function startHosts(secure: boolean, threads: number): Promise<LocalCluster> {
  const cluster = await startCluster({
    shards: 3,
    preset: 'production',
    coordinators: 1,
    secure,
    engine: findEngine().path,
    settings: {
      proxy: { thread_number: threads, ...(secure && { sentinel_password: SENTINEL_PASSWORD }) },
    },
    ...WAIT,
  });
  try {
    await cluster.waitUntilHealthy(WAIT);
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** Returns the proxy that the Sentinel names for `masterName`. */
export async function findMaster(cluster: LocalCluster, masterName: string): Promise<LocalProxy> {
  await using client = await connect(cluster, 'sentinelAddress');
  const address = (await readList(client, 'SENTINEL', 'get-master-addr-by-name', masterName)).join(
    ':',
  );
  const proxy = cluster.proxies.find(({ standaloneAddress }) => standaloneAddress === address);
  assert(proxy !== undefined, `the Sentinel names ${address}, which is not a proxy`);
  return proxy;
}

/** Waits until every client works steadily after `from`. Returns when each began to, or `null` if it did not in time. */
export async function waitForClients(
  clients: readonly ClientProcess[],
  from: number,
  timeoutMs: number,
): Promise<(number | null)[]> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const times = clients.map(({ progress }) => findResumeMs(progress, from));
    const isWaiting = clients.some(({ isRunning }, index) => isRunning && times[index] === null);
    if (!isWaiting || performance.now() > deadline) return times;
    await sleep(100);
  }
}

/** Returns the acknowledged writes that are not stored, or the acknowledged jobs that are not run in time. */
export async function findLost(
  cluster: LocalCluster,
  failedHost: LocalProxy,
  client: ClientProcess,
): Promise<string[]> {
  const acknowledged = [...client.acknowledged];
  const findMissing = (found: readonly string[]): string[] => {
    const numbers = new Set(found);
    return acknowledged.filter((number) => !numbers.has(number));
  };
  if (client.program.isQueue === true) {
    const deadline = performance.now() + (client.program.redeliveryMs ?? 0) + BACKLOG_MS;
    while (findMissing(client.done).length > 0 && performance.now() < deadline) await sleep(100);
    return findMissing(client.done);
  }
  await using reader = await connect(cluster, 'standaloneAddress', failedHost);
  await reader.command('SELECT', String(client.settings.database));
  const lists = client.keys.map((key) => readList(reader, 'LRANGE', key, '0', '-1'));
  return findMissing((await Promise.all(lists)).flat());
}

async function connect(
  cluster: LocalCluster,
  port: 'sentinelAddress' | 'standaloneAddress',
  excluded?: LocalProxy,
): Promise<RawClient> {
  const { password, tls } = cluster.clientOptions;
  const host = (await cluster.getMembers()).find((one) => one !== excluded)?.[port] ?? '';
  const client = await (tls ? RawClient.connectTls(host, tls) : RawClient.connect(host));
  if (password !== undefined)
    await client.command('AUTH', port === 'sentinelAddress' ? SENTINEL_PASSWORD : password);
  return client;
}

async function readList(client: RawClient, ...command: string[]): Promise<string[]> {
  const reply = await client.command(...command);
  assert(reply.type === 'array', `${command.join(' ')}: ${getReplyText(reply) ?? reply.type}`);
  return (getReplyItems(reply) ?? []).map((item) => getReplyText(item) ?? '');
}
