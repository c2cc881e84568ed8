// Random faults rarely hit the moment in which a write is unconfirmed. These first hold up replication, then let the
// clients write and read, and only then make the master fail.
import { setTimeout as wait } from 'node:timers/promises';
import { changeKeyPrefixes, drainProxy, scaleCluster, undrainProxy } from '@undermoon/admin';
import { type SeededRandom, until } from '@undermoon/testkit';
import type { ChaosCluster, Placement } from '../chaos/chaos-cluster.ts';
import { crashAll, type DataHost, freezeAll } from '../chaos/data-host.ts';
import type { Link } from '../chaos/network.ts';
import { VALUES } from './families.ts';
import { fillCache } from './full-cache.ts';
import { createSlowScript, GET, MSET, PIPELINES, SET_GET } from './group-forms.ts';
import type { Group } from './groups.ts';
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
/** How long a script keeps a borrowed key locked, and when the fault begins. */
const LOAN_MS = { total: 900, lead: 200 };
/** How long the clients run on their own in a step. */
const CALM_MS = 1000;

/** Several renewals of a read lease, and the time for a write to reach a replica. */
const RENEWALS_MS = 300;
const REPLICATION_MS = 20;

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
  'kill-lender',
] as const;

/** The steps in which no command may fail. */
export const HARMLESS = ['none', 'fill-cache'] as const;

export type FaultName =
  | (typeof FAILURES | typeof HARMLESS)[number]
  | 'kill-coordinators'
  | 'drain'
  | 'scale'
  | 'prefixes'
  | 'kill-during-prefixes'
  | 'cut-pipeline'
  | 'cut-replica'
  | 'cut-lender';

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

interface Loan {
  readonly near: Placement;
  readonly far: Placement;
  readonly group: Group;
  readonly script: Promise<void>;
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
  return countFailovers(cluster, tag, master);
}

function countFailovers(cluster: ChaosCluster, tag: string, master: DataHost): Promise<number> {
  const isReplaced = async (): Promise<boolean> => (await cluster.locate(tag)).master !== master;
  return until('a replica is promoted', isReplaced, FAILOVER).then(
    () => 1,
    () => 0,
  );
}

function killMaster(target: Target): Promise<number> {
  return failMaster(target, ({ processes }) => crashAll(processes));
}

/** Starts a slow script on the far shard, and returns once it has borrowed a key of the near one. */
async function lendKey({ cluster, workload, tag, farTag }: Target): Promise<Loan> {
  const [near, far] = [await cluster.locate(tag), await cluster.locate(farTag)];
  const group = workload.groups.create(VALUES, [tag, farTag]);
  // This opens the connections between the proxies.
  await workload.perform(MSET, far.master, group, 'far');
  const script = workload.perform(createSlowScript(LOAN_MS.total), far.master, group, 'far');
  await wait(LOAN_MS.lead);
  return { near, far, group, script };
}

/** Reads the near key of a group through each of these hosts, which then hold read leases. */
async function takeReadLeases(
  { workload }: Target,
  hosts: readonly DataHost[],
  group: Group,
): Promise<void> {
  for (const host of hosts) await workload.perform(GET, host, group, 'near');
  await wait(RENEWALS_MS);
}

/** Moves the clients to keys without hash tags, and gives those a rule and takes it away, while `disturb` runs. */
async function togglePrefixes(
  { cluster, workload, random }: Target,
  disturb: (prefix: string) => Promise<number>,
): Promise<number> {
  const createPrefix = (): string => `p${random.int(2 ** 30)}:`;
  const [near, far] = [createPrefix(), createPrefix()];
  workload.groups.useTags([[near, far]]);
  let failovers = 0;
  for (const change of [{ add: [near] }, { add: [far], remove: [near] }, { remove: [far] }]) {
    await workload.untilServed();
    const options = { ...cluster.admin(OPERATION_MS), cluster: cluster.name, ...change };
    const [count] = await Promise.all([disturb(near), changeKeyPrefixes(options)]);
    failovers += count;
    cluster.healAll();
    await cluster.repair(OPERATION_MS);
  }
  return failovers;
}

export const FAULTS: Readonly<Record<FaultName, Fault>> = {
  none: () => wait(CALM_MS, 0),
  'fill-cache': ({ cluster }) => fillCache(cluster, 2 * CALM_MS).then(() => 0),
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
  /** The home commits, and the lender's successor is asked for the lent key before it can learn that. */
  'kill-lender': async (target) => {
    const { cluster, workload, tag } = target;
    const { near, far, group, script } = await lendKey(target);
    const others = near.replicas.filter((host) => host !== far.master);
    const { host: home } = far.master;
    cluster.network.block(
      others.flatMap(({ host }): Link[] => [
        [host, home],
        [home, host],
      ]),
    );
    await crashAll(near.master.processes);
    const failovers = await countFailovers(cluster, tag, near.master);
    await script;
    await workload.perform(GET, far.master, group, 'far');
    await workload.perform(GET, (await cluster.locate(tag)).master, group, 'near');
    return failovers;
  },
  /** The first write of each pipeline cannot reach its shard, while both shards are read. */
  'cut-pipeline': async ({ cluster, workload, tag, farTag }) => {
    const [near, far] = [(await cluster.locate(tag)).master, (await cluster.locate(farTag)).master];
    const stories = PIPELINES.map((form) => ({
      form,
      group: workload.groups.create(VALUES, [tag, farTag]),
    }));
    for (const { group } of stories) await workload.perform(MSET, near, group, 'far');
    for (const { group } of stories) await workload.perform(SET_GET, near, group, 'far');
    const heal = cluster.network.block([[near.host, far.host]]);
    const pipelines = stories.map(({ form, group }) => workload.perform(form, near, group, 'far'));
    await wait(EXPOSURE_MS);
    for (const { group } of stories) {
      await workload.perform(GET, near, group, 'near');
      await workload.perform(GET, far, group, 'far');
    }
    heal();
    await Promise.all(pipelines);
    return 0;
  },
  /** A write reaches one of two replicas. That one is read first, and then the other, before its read lease ends. */
  'cut-replica': async (target) => {
    const { cluster, workload, tag, farTag, random } = target;
    const { master, replicas } = await cluster.locate(tag);
    const behind = random.pick(replicas);
    const group = workload.groups.create(VALUES, [tag, farTag]);
    await workload.perform(MSET, master, group, 'near');
    await takeReadLeases(target, replicas, group);
    const heal = cluster.network.block([[behind.host, master.host]]);
    const operations = [workload.perform(SET_GET, master, group, 'near')];
    for (const host of [...replicas.filter((each) => each !== behind), behind]) {
      await wait(REPLICATION_MS);
      operations.push(workload.perform(GET, host, group, 'near'));
    }
    await wait(REPLICATION_MS);
    heal();
    await Promise.all(operations);
    return 0;
  },
  /** The home commits, and the lender's replicas are read before it can learn that. */
  'cut-lender': async (target) => {
    const { cluster, workload, tag, farTag } = target;
    const { replicas } = await cluster.locate(tag);
    await takeReadLeases(target, replicas, workload.groups.create(VALUES, [tag, farTag]));
    const { near, far, group, script } = await lendKey(target);
    const heal = cluster.network.block([[far.master.host, near.master.host]]);
    await wait(LOAN_MS.total);
    await workload.perform(GET, far.master, group, 'far');
    const reads = replicas.map((host) => workload.perform(GET, host, group, 'near'));
    await wait(EXPOSURE_MS);
    heal();
    await Promise.all([script, ...reads]);
    return 0;
  },
  /** Each proxy coordinates the transactions of its clients, and dies at any step of those. */
  'kill-coordinators': async ({ cluster, workload, random }) => {
    for (let left = 3; left > 0; left--) {
      (await random.pick(cluster.dataHosts).proxy.crash())();
      await workload.untilServed();
    }
    return 0;
  },
  /** The master hands over while it has lent a key, for which writes are waiting. */
  drain: async (target) => {
    const { cluster, workload } = target;
    const { near, group, script } = await lendKey(target);
    const writes = [1, 2, 3].map(() => workload.perform(SET_GET, near.master, group, 'near'));
    const options = { ...cluster.admin(OPERATION_MS), address: near.master.proxyAddress };
    await Promise.all([
      wait(PACKET_INTERVAL_MS).then(() => drainProxy(options)),
      script,
      ...writes,
    ]);
    await workload.untilServed();
    await undrainProxy(options);
    return 0;
  },
  prefixes: (target) => togglePrefixes(target, () => wait(0, 0)),
  'kill-during-prefixes': (target) =>
    togglePrefixes(target, async (prefix) => {
      const { cluster, random } = target;
      const { master } = await cluster.locate(`{${prefix}}`);
      await wait(random.int(CALM_MS));
      await crashAll(master.processes);
      return countFailovers(cluster, `{${prefix}}`, master);
    }),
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
