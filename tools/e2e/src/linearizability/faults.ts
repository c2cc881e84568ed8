// Random faults rarely hit the moment in which a write is unconfirmed. These first hold up replication, then let the
// clients write and read, and only then make the master fail.
import { setTimeout as wait } from 'node:timers/promises';
import { drainProxy, scaleCluster, undrainProxy } from '@undermoon/admin';
import { type SeededRandom, until } from '@undermoon/testkit';
import type { ChaosCluster } from '../chaos/chaos-cluster.ts';
import { crashAll, type DataHost, freezeAll } from '../chaos/data-host.ts';
import type { Workload } from './workload.ts';

/** Enough for several turns of every client, but too short for the master to go on without its replicas. */
const EXPOSURE_MS = 300;
const PACKET_INTERVAL_MS = 150;
const PROXY_START_MS = 1000;
const FAILOVER = { timeoutMs: 10_000, intervalMs: 100 };
const OPERATION_MS = 60_000;
/** Enough that the slots of some of them move. */
const SCALING_TAGS = 12;
/** How long a new master cannot ask the other shard about its prepared transactions. */
const IN_DOUBT_MS = 1000;

/** The ways to hold up replication. */
export const STALLS = ['cut-all', 'cut-one', 'delay'] as const;

/** The faults that must cause a failover. */
export const FAILURES = [
  'kill',
  'unplug',
  'freeze',
  'kill-proxy',
  'kill-successor',
  'kill-prepared',
] as const;

export type FaultName = (typeof FAILURES)[number] | 'kill-coordinators' | 'drain' | 'scale';

/** What a fault acts on. */
export interface Target {
  readonly cluster: ChaosCluster;
  readonly workload: Workload;
  /** The hash tag of all keys in use. */
  readonly tag: string;
  /** The other tag of the groups in use, on another shard. */
  readonly farTag: string;
  readonly stall: (typeof STALLS)[number];
  readonly random: SeededRandom;
}

/** Injects a fault, which it need not heal, and returns the number of failovers that it has caused. */
type Fault = (target: Target) => Promise<number>;

/** Makes `fail` hit the master while it has unconfirmed writes. Returns 1 if a replica is promoted, and otherwise 0. */
async function failMaster(
  { cluster, tag, stall, random }: Target,
  fail: (master: DataHost) => unknown,
): Promise<number> {
  const { master, replicas } = await cluster.locate(tag);
  const cutOff = stall === 'cut-one' ? [random.pick(replicas)] : replicas;
  if (stall === 'delay') master.delayReplication(PACKET_INTERVAL_MS);
  else cluster.network.block(cutOff.map(({ host }) => [host, master.host]));
  await wait(EXPOSURE_MS);
  await fail(master);
  const isReplaced = async (): Promise<boolean> => (await cluster.locate(tag)).master !== master;
  return until('a replica is promoted', isReplaced, FAILOVER).then(
    () => 1,
    () => 0,
  );
}

function killMaster(target: Target): Promise<number> {
  return failMaster(target, ({ processes }) => crashAll(processes));
}

export const FAULTS: Readonly<Record<FaultName, Fault>> = {
  kill: killMaster,
  unplug: (target) => failMaster(target, (master) => master.powerOff()),
  /** The master resumes after its failover, with the commands that were waiting in it. */
  freeze: (target) => failMaster(target, ({ processes }) => freezeAll(processes)),
  /** The restarted proxy does not know which of its server's writes are unconfirmed. */
  'kill-proxy': (target) =>
    failMaster(target, async ({ proxy, processes }) => {
      (await proxy.crash())();
      await wait(PROXY_START_MS);
      await crashAll(processes);
    }),
  /** Needs two replicas. */
  'kill-successor': async (target) => {
    const failovers = await killMaster(target);
    await wait(target.random.int(EXPOSURE_MS));
    return failovers + (await killMaster({ ...target, stall: 'cut-all' }));
  },
  /** The slow replicas have prepared parts that their master has run, and the clients reach them before any answer does. */
  'kill-prepared': async (target) => {
    const { cluster, tag, farTag } = target;
    const [{ replicas }, far] = [await cluster.locate(tag), await cluster.locate(farTag)];
    const failovers = await failMaster({ ...target, stall: 'delay' }, ({ processes }) => {
      const others = replicas.filter(({ host }) => host !== far.master.host);
      cluster.network.block(others.map(({ host }) => [host, far.master.host]));
      return crashAll(processes);
    });
    await wait(IN_DOUBT_MS);
    return failovers;
  },
  /** Each proxy coordinates the transactions of its clients, and dies at any step of those. */
  'kill-coordinators': async ({ cluster, workload, random }) => {
    for (let left = 3; left > 0; left--) {
      (await random.pick(cluster.dataHosts).proxy.crash())();
      await workload.untilServed();
    }
    return 0;
  },
  drain: async ({ cluster, workload, tag }) => {
    const { master } = await cluster.locate(tag);
    const options = { ...cluster.admin(OPERATION_MS), address: master.proxyAddress };
    await drainProxy(options);
    await workload.untilServed();
    await undrainProxy(options);
    return 0;
  },
  scale: async ({ cluster, workload, random }) => {
    workload.useNewKeys(SCALING_TAGS);
    const createTag = (): string => `{${random.int(2 ** 30)}}`;
    workload.groups.useTags(
      Array.from({ length: SCALING_TAGS / 2 }, () => [createTag(), createTag()]),
    );
    for (const shards of [cluster.options.shards + 1, cluster.options.shards]) {
      await workload.untilServed();
      await scaleCluster({ ...cluster.admin(OPERATION_MS), cluster: cluster.name, shards });
    }
    return 0;
  },
};
