import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { getReplyText } from '@undermoon/resp';
import { CheckedWriter, until, within } from '@undermoon/testkit';
import { untilHealthy } from '../cluster-state.ts';
import { openIoredis } from '../ioredis-client.ts';
import { queryNode } from '../query-node.ts';
import { openNodeRedis } from '../node-redis-client.ts';
import { killAll, registerAgain, startTestCluster } from '../test-cluster.ts';
import {
  requestCluster,
  beginScaling,
  revive,
  untilScaled,
  type Victim,
  VICTIMS,
} from './scaling-faults.ts';
import { ensure } from './schedule.ts';

export const MANY_LISTS = {
  name: 'lists',
  title:
    'ioredis and node-redis push to 50,000 lists while the cluster scales out and in and processes are killed',
} as const;

const LISTS = 50_000;
const WORKERS = 32;
const LISTS_PER_WORKER = Math.ceil(LISTS / WORKERS);
/** This many consecutive lists cover all masters. */
const SAMPLE_LISTS = 100;
const PUSHES_MIN = 200_000;
const WAIT_MS = 120_000;
/** The victim is killed once this many of the first migration's roughly 12,500 lists have been transferred. */
const ARRIVED_LISTS = 1000;

const getHostProcesses = (proxy: LocalProxy): LocalProcess[] => [proxy, ...proxy.redis];

/** These victims stay down until they have been replaced. */
const REPLACED: readonly Victim[] = [
  ["the source's host", ({ source }) => getHostProcesses(source.proxy)],
  ["the destination's host", ({ destination }) => getHostProcesses(destination.proxy)],
  [
    "the destination's Redis server (until it is replaced)",
    ({ destination }) => [destination.server],
  ],
  ["the source's Redis server (until it is replaced)", ({ source }) => [source.server]],
];

/** The cluster alternately scales out and in. In `null` rounds nothing is killed, so clients must see no errors. */
const ROUNDS: readonly (Victim | null)[] = [
  null,
  null,
  ...VICTIMS,
  ...REPLACED,
  ['the broker', (_, { broker }) => [broker]],
];

/** Verifies that every acknowledged element is at the index that its reply reported. Returns a summary. */
export async function runManyLists(): Promise<string> {
  const cluster = await startTestCluster({ preset: 'production', spareProxies: 4 });
  try {
    await untilRecovered(cluster);
    return await pushWhileScaling(cluster);
  } catch (error) {
    console.error(cluster.formatLogTails());
    throw error;
  } finally {
    await cluster.stop();
  }
}

async function pushWhileScaling(cluster: LocalCluster): Promise<string> {
  const nodes = cluster.proxies.map(({ address }) => address);
  const clients = await Promise.all([
    openIoredis({ nodes, protocol: 2 }),
    openNodeRedis({ nodes, protocol: 3 }),
  ]);
  const pushers = new CheckedWriter({
    clients,
    prefix: 'many',
    workers: WORKERS,
    commands: ['RPUSH'],
    keysPerWorker: LISTS_PER_WORKER,
    valueBytes: 32,
  });
  try {
    await pushers.waitForWrites(0, WAIT_MS, LISTS_PER_WORKER);
    for (const [index, victim] of ROUNDS.entries()) {
      await scale(cluster, pushers, index % 2 === 0 ? 4 : 2, victim);
    }
    const isEnough = (): boolean => pushers.acknowledged >= PUSHES_MIN;
    await until('enough elements were pushed', isEnough, { timeoutMs: WAIT_MS });
    await within('every push has its reply', pushers.stop(), WAIT_MS);
    await pushers.verify();
    const [error] = pushers.getErrors();
    ensure(error === undefined, `a client got an error outside a fault: ${error?.message}`);
    return `${pushers.acknowledged} RPUSH acknowledged, none lost`;
  } finally {
    void pushers.stop();
    await Promise.all(clients.map((client) => client.close()));
  }
}

async function scale(
  cluster: LocalCluster,
  pushers: CheckedWriter,
  shards: number,
  victim: Victim | null,
): Promise<void> {
  console.error(`      scaling to ${shards} shards, killing ${victim?.[0] ?? 'nothing'}`);
  if (victim !== null && REPLACED.includes(victim)) {
    // A proxy is replaced only once it has no masters left, and an earlier round may have given it two.
    await requestCluster(cluster, 'PUT', `balance/${cluster.name}`);
    await untilRecovered(cluster);
  }
  const ends = await beginScaling(cluster, shards);
  if (victim !== null) {
    await untilListsArrive(ends.destination.server.address);
    await pushers.duringFault(async () => {
      await killAll(victim[1](ends, cluster));
      if (REPLACED.includes(victim)) await untilServed(cluster, pushers);
      await revive(cluster);
      for (const proxy of cluster.proxies) await registerAgain(cluster, proxy);
      await untilServed(cluster, pushers);
    });
  }
  await untilScaled(cluster);
  await untilRecovered(cluster);
}

async function untilListsArrive(server: string): Promise<void> {
  // The server may first delete keys left by an earlier migration.
  let fewest = Infinity;
  const haveArrived = async (): Promise<boolean> => {
    const count = Number(getReplyText(await queryNode(server, 'DBSIZE')));
    fewest = Math.min(fewest, count);
    return count >= fewest + ARRIVED_LISTS;
  };
  await until(`lists arrive at ${server}`, haveArrived, { timeoutMs: WAIT_MS, intervalMs: 10 });
}

/** Clients may take a few seconds longer to recover than the cluster. */
async function untilServed(cluster: LocalCluster, pushers: CheckedWriter): Promise<void> {
  await untilRecovered(cluster);
  await pushers.waitForWrites(performance.now(), WAIT_MS, SAMPLE_LISTS);
}

async function untilRecovered(cluster: LocalCluster): Promise<void> {
  await untilHealthy(cluster, WAIT_MS);
}
