import { execFile } from 'node:child_process';
import { setTimeout as wait } from 'node:timers/promises';
import { promisify } from 'node:util';
import { clusterDocument } from '@undermoon/e2e/broker-http';
import { untilHealthy } from '@undermoon/e2e/cluster-state';
import { queryText } from '@undermoon/e2e/query-node';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import { RawClient, startRedisCluster, until } from '@undermoon/testkit';
import type { GoalChecker } from '../goal-checker.ts';
import { endedChildrenCpuUs, sumCpuUs } from '../os-counters.ts';
import { appFile, REPOSITORY } from '../programs.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { fillCluster, fillStrings } from './fill.ts';

const ROLES = [
  'source proxies',
  'destination proxies',
  'source masters',
  'forked children',
  'destination masters',
  'source replicas',
  'destination replicas',
  'broker',
  'coordinators',
  'CLI',
] as const;
type Role = (typeof ROLES)[number];
type RolePids = Partial<Record<Role, readonly number[]>>;

/** One scale-out from two to four masters, until the last slot has its new owner. */
interface ScaleOut {
  readonly seconds: number;
  /** The mean for one process of each role. The CLI counts until it exits. */
  readonly cpuSeconds: Partial<Record<Role, number>>;
  readonly totalCpuSeconds: number;
}

/** The same scale-out without clients, by undermoon and by Valkey's atomic slot migration. */
export interface IdleRound {
  readonly undermoon: ScaleOut;
  readonly undermoonAsync: ScaleOut;
  readonly valkey: ScaleOut;
}

const TIMES_VALKEY_MAX = 1.4;
const READY_MS = 120_000;
/** Lets the servers finish replicating and rehashing. */
const SETTLE_MS = 3000;
const HALF = 8192;

/** Runs the scale-outs on the Valkey binary `engine`. */
export async function measureIdleRound(engine: string, keysPerSlot: number): Promise<IdleRound> {
  return {
    undermoon: await measureUndermoon(engine, keysPerSlot),
    undermoonAsync: await measureUndermoon(engine, keysPerSlot, 'async'),
    valkey: await measureValkey(engine, keysPerSlot),
  };
}

async function measureUndermoon(
  engine: string,
  keysPerSlot: number,
  durability?: 'async',
): Promise<ScaleOut> {
  await using cluster = await startIdleCluster({ preset: 'production', engine, durability });
  const { brokerUrl, name, proxies } = cluster;
  const cli = appFile(REPOSITORY, 'undermoon');
  const run = (...args: string[]): Promise<unknown> =>
    promisify(execFile)(process.execPath, [cli, 'cluster', ...args, '--broker', brokerUrl]);
  const sources = new Set(await fillCluster(cluster, { keysPerSlot, fields: 0 }));
  await untilHealthy(cluster, READY_MS);
  const from = proxies.filter(({ address }) => sources.has(address));
  const to = proxies.filter(({ address }) => !sources.has(address));
  const findRoles = async (): Promise<RolePids> => {
    const { nodes } = await clusterDocument(brokerUrl, name);
    const masters = new Set<string>(
      nodes.filter(({ repl }) => repl.role === 'master').map(({ address }) => address),
    );
    const pickServers = (hosts: typeof proxies, isMaster: boolean): number[] =>
      listPids(
        hosts.flatMap(({ redis }) => redis).filter((x) => masters.has(x.address) === isMaster),
      );
    return {
      'source proxies': listPids(from),
      'destination proxies': listPids(to),
      'source masters': pickServers(from, true),
      'destination masters': pickServers(to, true),
      'source replicas': pickServers(from, false),
      'destination replicas': pickServers(to, false),
      broker: [cluster.broker.pid],
      coordinators: listPids(cluster.coordinators),
    };
  };
  return await measureScaleOut([...sources][0] ?? '', listPids(cluster.processes), findRoles, () =>
    run('scale', name, '--shards', '4'),
  );
}

async function measureValkey(engine: string, keysPerSlot: number): Promise<ScaleOut> {
  await using cluster = await startRedisCluster({
    engine,
    args: ['--cluster-allow-replica-migration', 'no'],
    slots: [[0, HALF - 1], [HALF, 2 * HALF - 1], [], []],
    hasReplicas: true,
  });
  const { nodes } = cluster;
  const commands: (() => Promise<string>)[] = [];
  for (const [index, { address }] of nodes.slice(0, 2).entries()) {
    const last = (index + 1) * HALF - 1;
    await using client = await RawClient.connect(address);
    // In cluster mode, a script may use only one slot.
    await fillStrings(client, [index * HALF, last], { keysPerSlot, slotsPerCall: 1 });
    const to = await queryText(nodes[2 + index]?.address ?? '', 'CLUSTER', 'MYID');
    const range = ['SLOTSRANGE', `${last + 1 - HALF / 2}`, `${last}`, 'NODE', to];
    commands.push(() => queryText(address, 'CLUSTER', 'MIGRATESLOTS', ...range));
  }
  const pids = {
    'source masters': listPids(nodes.slice(0, 2)),
    'destination masters': listPids(nodes.slice(2, 4)),
    'source replicas': listPids(nodes.slice(4, 6)),
    'destination replicas': listPids(nodes.slice(6)),
  };
  return await measureScaleOut(
    nodes[0].address,
    listPids(nodes),
    () => Promise.resolve(pids),
    () => Promise.all(commands.map((send) => send())),
  );
}

function listPids(processes: readonly { readonly pid: number }[]): number[] {
  return processes.map(({ pid }) => pid);
}

/** `findRoles` is called afterwards, because the servers of new shards get their roles during the scale-out. */
async function measureScaleOut(
  address: string,
  allPids: readonly number[],
  findRoles: () => Promise<RolePids>,
  start: () => Promise<unknown>,
): Promise<ScaleOut> {
  await using client = await RawClient.connect(address);
  const hasMoved = async (): Promise<boolean> => {
    const reply = await client.command('CLUSTER', 'SLOTS');
    return reply.type === 'array' && reply.items.length === 4;
  };
  const sampleUs = () =>
    new Map(
      allPids.map((pid) => [pid, { own: sumCpuUs([pid]), children: endedChildrenCpuUs(pid) }]),
    );
  await wait(SETTLE_MS);
  const [before, cliBeforeUs] = [sampleUs(), endedChildrenCpuUs(process.pid)];
  const since = performance.now();
  const finish = async () => {
    await until('all slots have moved', hasMoved, { timeoutMs: READY_MS, intervalMs: 20 });
    return { seconds: (performance.now() - since) / 1000, after: sampleUs() };
  };
  const [{ seconds, after }] = await Promise.all([finish(), start()]);
  const pids = await findRoles();
  const masters = pids['source masters'] ?? [];
  const getUsedUs = (role: Role): number => {
    if (role === 'CLI') return endedChildrenCpuUs(process.pid) - cliBeforeUs;
    const part = role === 'forked children' ? 'children' : 'own';
    return (part === 'children' ? masters : (pids[role] ?? [])).reduce(
      (sum, pid) => sum + (after.get(pid)?.[part] ?? 0) - (before.get(pid)?.[part] ?? 0),
      0,
    );
  };
  const cpuSeconds: ScaleOut['cpuSeconds'] = {};
  let totalCpuSeconds = 0;
  for (const role of ROLES) {
    const used = getUsedUs(role) / 1e6;
    const count = (role === 'forked children' ? masters : pids[role])?.length ?? 1;
    if (used > 0) cpuSeconds[role] = used / count;
    totalCpuSeconds += used;
  }
  return { seconds, cpuSeconds, totalCpuSeconds };
}

export function checkIdleRounds(rounds: readonly IdleRound[], goals: GoalChecker): void {
  const times = median(rounds.map(({ undermoon, valkey }) => undermoon.seconds / valkey.seconds));
  goals.check('idle: elapsed seconds ÷ Valkey', times, TIMES_VALKEY_MAX);
}

/** Builds the table of medians. */
export function buildIdleSection(rounds: readonly IdleRound[]): Section {
  const buildRow = (title: string, pick: (run: ScaleOut) => number | undefined): string[] => [
    title,
    ...(['undermoon', 'undermoonAsync', 'valkey'] as const).map((subject) => {
      const values = rounds.flatMap((round) => pick(round[subject]) ?? []);
      return values.length === 0 ? '' : median(values).toFixed(2);
    }),
  ];
  return {
    title: 'CPU seconds per process while an idle cluster doubles in size',
    head: ['', 'undermoon', 'with `async`', "Valkey's atomic slot migration"],
    rows: [
      ...ROLES.map((role) => buildRow(role, ({ cpuSeconds }) => cpuSeconds[role])),
      buildRow('all processes together', ({ totalCpuSeconds }) => totalCpuSeconds),
      buildRow('elapsed seconds', ({ seconds }) => seconds),
    ],
  };
}
