import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { textOf } from '@undermoon/resp';
import { CheckedWriter, until, within } from '@undermoon/testkit';
import { untilCopiesAreFresh, untilHealthy } from '../cluster-state.ts';
import { openIoredis } from '../ioredis-client.ts';
import { ask } from '../node-facts.ts';
import { openNodeRedis } from '../node-redis-client.ts';
import { killAll, registerAgain, startTestCluster } from '../test-cluster.ts';
import {
  askAbout,
  beginScaling,
  revive,
  untilNothingMoves,
  type Victim,
  VICTIMS,
} from './scaling-faults.ts';
import { demand } from './schedule.ts';

export const MANY_LISTS = {
  name: 'lists',
  title: 'stock clients push to 50,000 lists while a cluster grows and shrinks and its parts die',
} as const;

const LISTS = 50_000;
const WORKERS = 32;
const LISTS_PER_WORKER = Math.ceil(LISTS / WORKERS);
/** This many consecutive lists cover all masters. */
const SAMPLE_LISTS = 100;
const PUSHES_MIN = 200_000;
const WAIT_MS = 120_000;
/** A victim dies when so many lists of the first move have arrived, of about 12,500. */
const ARRIVED_LISTS = 1000;

const hostOf = (proxy: LocalProxy): LocalProcess[] => [proxy, ...proxy.redis];

/** These stay dead until others have taken their place. */
const REPLACED: readonly Victim[] = [
  ["the source's host", ({ source }) => hostOf(source.proxy)],
  ["the destination's host", ({ destination }) => hostOf(destination.proxy)],
  ["the destination's Redis server, for good,", ({ destination }) => [destination.server]],
  ["the source's Redis server, for good,", ({ source }) => [source.server]],
];

/** The cluster grows and shrinks in turn. Null: nobody dies, so no client may see an error. */
const ROUNDS: readonly (Victim | null)[] = [
  null,
  null,
  ...VICTIMS,
  ...REPLACED,
  ['the broker', (_, { broker }) => [broker]],
];

/** Throws unless every acknowledged element is at the place that its reply named. Returns what was counted. */
export async function playManyLists(): Promise<string> {
  const cluster = await startTestCluster({ spareProxies: 4 });
  try {
    // Otherwise the last writes of a server die with it, whether slots move or not.
    await askAbout(cluster, 'PATCH', `config/${cluster.name}`, { durability: 'replicated' });
    await untilWhole(cluster);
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
      await scale(cluster, pushers, index % 2 === 0 ? 8 : 4, victim);
    }
    const isEnough = (): boolean => pushers.acknowledged >= PUSHES_MIN;
    await until('enough was pushed', isEnough, { timeoutMs: WAIT_MS });
    await within('every push has its reply', pushers.stop(), WAIT_MS);
    await pushers.verify();
    const [error] = pushers.getErrors();
    demand(error === undefined, `a client got an error outside a fault: ${error?.message}`);
    return `${pushers.acknowledged} RPUSH acknowledged, none lost`;
  } finally {
    void pushers.stop();
    await Promise.all(clients.map((client) => client.close()));
  }
}

async function scale(
  cluster: LocalCluster,
  pushers: CheckedWriter,
  nodes: 4 | 8,
  victim: Victim | null,
): Promise<void> {
  console.error(`      to ${nodes} nodes, and ${victim?.[0] ?? 'nobody'} dies`);
  const ends = await beginScaling(cluster, nodes);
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
  await untilNothingMoves(cluster);
  if (nodes === 4) await askAbout(cluster, 'DELETE', `free_nodes/${cluster.name}`);
  await untilWhole(cluster);
}

async function untilListsArrive(server: string): Promise<void> {
  // At first it may still delete what an earlier move has left.
  let fewest = Infinity;
  const haveArrived = async (): Promise<boolean> => {
    const count = Number(textOf(await ask(server, 'DBSIZE')));
    fewest = Math.min(fewest, count);
    return count >= fewest + ARRIVED_LISTS;
  };
  await until(`lists arrive at ${server}`, haveArrived, { timeoutMs: WAIT_MS, intervalMs: 10 });
}

/** Clients may need some seconds more than the cluster. */
async function untilServed(cluster: LocalCluster, pushers: CheckedWriter): Promise<void> {
  await untilWhole(cluster);
  await pushers.waitForWrites(performance.now(), WAIT_MS, SAMPLE_LISTS);
}

async function untilWhole(cluster: LocalCluster): Promise<void> {
  await untilHealthy(cluster, WAIT_MS);
  await untilCopiesAreFresh(cluster, WAIT_MS);
}
