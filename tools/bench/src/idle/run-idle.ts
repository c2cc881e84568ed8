import { setTimeout as sleep } from 'node:timers/promises';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import {
  startCluster,
  type LocalCluster,
  type LocalClusterOptions,
} from '@undermoon/local-cluster';
import { findValkey, freePort, startRedisCluster, until } from '@undermoon/testkit';
import { GoalChecker } from '../goal-checker.ts';
import type { BenchCommand } from '../command-line.ts';
import { describeMachine } from '../machine.ts';
import { listMasters, parsePort } from '../masters.ts';
import { countDescriptors, sumCpuUs } from '../os-counters.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { sendAll } from '../redis-command.ts';
import { renderMarkdown } from '../render.ts';
import { selectByName } from '../workloads.ts';
import { checkIdleRows, KINDS, type IdleRow, type Kind } from './idle-goals.ts';
import { StandIn } from './stand-in.ts';

type Processes = Partial<Record<Kind, readonly { readonly pid: number }[]>>;

/** Running processes. `check` rejects unless they are healthy, since a broken installation is not idle. */
interface Installation {
  readonly processes: Processes;
  check(): Promise<void>;
  stop(): Promise<void>;
}

const WARM_UP_MS = 15_000;
/** The slowest recurring work of a small installation has this period, except for that of once a minute. */
const SAMPLE_MS = 30_000;
const START_TIMEOUT_MS = 120_000;
/** Until they have their metadata, all stand-ins are inspected continuously, which saturates two cores. */
const SETTLE_TIMEOUT_MS = 900_000;
const STAND_IN_CLUSTER_SIZE = 100;
/** The number of concurrent registrations. */
const BATCH_SIZE = 10;

const ROWS = [
  { name: '3', title: '3 proxies', proxyCount: 3, start: startProxies },
  { name: '30', title: '30 proxies', proxyCount: 30, start: startProxies },
  { name: '1000', title: '1,000 stand-ins', proxyCount: 1000, start: startStandIns },
  { name: 'valkey', title: 'Valkey Cluster, 2 shards', proxyCount: 0, start: startValkeyCluster },
];

/** Clusters that are measured before and after use, because connections are opened on demand. */
const SHAPES = [
  { name: 'hosts-3', hosts: 3, shards: 3 },
  { name: 'hosts-16', hosts: 16, shards: 16 },
  { name: 'shards-48', hosts: 3, shards: 48 },
];
const CLIENTS_PER_PROXY = 4;

/** Runs `bench idle` and returns its exit code. */
export async function runIdle(command: Extract<BenchCommand, { kind: 'idle' }>): Promise<number> {
  const selected =
    command.only.length === 0 ? ROWS : selectByName([...ROWS, ...SHAPES], command.only, 'row');
  const valkey = findValkey();
  if (valkey === null)
    throw new Error('Valkey 9 is not installed: set UNDERMOON_VALKEY to a valkey-server');
  process.env['UNDERMOON_ENGINE'] = valkey;
  for (const app of command.isBuilt ? ['proxy', 'broker', 'coordinator'] : [])
    buildApp(REPOSITORY, `undermoon-${app}`);
  const rows: IdleRow[] = [];
  const shapeRows: string[][] = [];
  for (const row of selected) {
    if ('hosts' in row) {
      shapeRows.push(...(await measureShape(row.hosts, row.shards)));
      continue;
    }
    const { title, proxyCount, start } = row;
    process.stderr.write(`${title}\n`);
    const installation = await start(proxyCount);
    try {
      await sleep(proxyCount === 0 ? 0 : WARM_UP_MS);
      const sampleMs = proxyCount === 0 ? SAMPLE_MS / 3 : SAMPLE_MS;
      rows.push({ title, proxyCount, ...(await measure(installation.processes, sampleMs)) });
      await installation.check();
    } finally {
      await installation.stop();
    }
  }
  const table = {
    title: 'CPU time of an idle process, in percent of a core',
    head: ['installation', ...KINDS, 'all processes'],
    rows: rows.map(({ title, percent, totalPercent }) => [
      title,
      ...KINDS.map((kind) => percent[kind]?.toFixed(2) ?? ''),
      totalPercent.toFixed(1),
    ]),
  };
  const shapeTable = {
    title: 'An idle proxy, before and after standalone clients have used every shard',
    head: ['cluster', 'state', 'descriptors, mean', 'maximum', 'percent of a core'],
    rows: shapeRows,
  };
  const goals = new GoalChecker('idle');
  checkIdleRows(rows, goals);
  const { cpu, cores } = describeMachine();
  const lines = [
    renderMarkdown([table, shapeTable].filter((section) => section.rows.length > 0)),
    `${cpu}, ${cores} cores, Node.js ${process.versions.node}.`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  return goals.finish();
}

async function measure(
  processes: Processes,
  sampleMs: number,
): Promise<Pick<IdleRow, 'percent' | 'totalPercent'>> {
  const read = (kind: Kind): number => sumCpuUs((processes[kind] ?? []).map(({ pid }) => pid));
  const startedAt = performance.now();
  const before = KINDS.map((kind) => [kind, read(kind)] as const);
  await sleep(sampleMs);
  const elapsedUs = 1000 * (performance.now() - startedAt);
  const percent: IdleRow['percent'] = {};
  let totalPercent = 0;
  for (const [kind, beforeUs] of before) {
    const sum = (100 * (read(kind) - beforeUs)) / elapsedUs;
    if (processes[kind]) percent[kind] = sum / processes[kind].length;
    totalPercent += sum;
  }
  return { percent, totalPercent };
}

async function measureShape(hosts: number, shards: number): Promise<string[][]> {
  const title = `${hosts} hosts, ${shards} shards`;
  process.stderr.write(`${title}\n`);
  await using cluster = await startLocalCluster({ shards, serversPerProxy: (2 * shards) / hosts });
  const { proxies } = cluster;
  const measureState = async (state: string): Promise<string[]> => {
    // Counted first, so that connections which are closed after an idle time are included.
    const counts = proxies.map(({ pid }) => countDescriptors(pid));
    const mean = counts.reduce((sum, count) => sum + count) / counts.length;
    await sleep(WARM_UP_MS / 3);
    const { percent } = await measure({ member: proxies }, SAMPLE_MS / 3);
    await cluster.waitUntilHealthy();
    return [
      title,
      state,
      mean.toFixed(0),
      `${Math.max(...counts)}`,
      percent.member?.toFixed(2) ?? '',
    ];
  };
  await sleep(WARM_UP_MS);
  const untouched = await measureState('untouched');
  const commands = (await listMasters(cluster)).flatMap(({ tag }) => [
    ['SET', tag, 'v'],
    ['GET', tag],
  ]);
  for (const { standaloneAddress } of proxies) {
    const port = parsePort(standaloneAddress);
    await Promise.all(Array.from({ length: CLIENTS_PER_PROXY }, () => sendAll({ port }, commands)));
  }
  return [untouched, await measureState('used')];
}

function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  return startCluster({ preset: 'production', timeoutMs: START_TIMEOUT_MS, ...options });
}

/** One proxy is a spare. Each of the others has a master and a replica. */
async function startProxies(count: number): Promise<Installation> {
  const cluster = await startLocalCluster({ shards: count - 1, spareProxies: 1 });
  const member = await cluster.getMembers();
  return {
    processes: {
      member,
      spare: cluster.proxies.filter((proxy) => !member.includes(proxy)),
      coordinator: cluster.coordinators,
      broker: [cluster.broker],
      'Redis server': cluster.proxies.flatMap(({ redis }) => redis),
    },
    check: () => cluster.waitUntilHealthy(),
    stop: () => cluster.stop(),
  };
}

/** The stand-ins run in this process, each on its own loopback address, and are all members of clusters. */
async function startStandIns(count: number): Promise<Installation> {
  const cluster = await startLocalCluster({ shards: 0, spareProxies: 0 });
  // Until the coordinators start, the broker polls and reports every member as broken, which delays its replies.
  const brokerClient = createBrokerClient({
    brokers: [cluster.brokerUrl],
    timeoutMs: START_TIMEOUT_MS,
  });
  const port = await freePort();
  const standIns: StandIn[] = [];
  const stop = async (): Promise<void> => {
    await brokerClient.close();
    await cluster.stop();
    for (const standIn of standIns) standIn.close();
  };
  const waitUntilSettled = async (): Promise<void> => {
    const isSettled = (): boolean => standIns.every((standIn) => standIn.isSettled);
    const startedAt = performance.now();
    await until('all stand-ins are in sync', isSettled, { timeoutMs: SETTLE_TIMEOUT_MS });
    process.stderr.write(`in sync after ${Math.round((performance.now() - startedAt) / 1000)} s\n`);
  };
  const check = async (): Promise<void> => {
    const { problems } = await brokerClient.call('problems', {});
    const critical = problems?.find(({ severity }) => severity === 'critical');
    if (problems === null || critical)
      throw new Error(`the stand-ins are not healthy: ${critical?.message ?? 'no data'}`);
  };
  const register = async (index: number): Promise<void> => {
    const standIn = new StandIn(getAddress(index, port));
    standIns.push(standIn);
    await standIn.listen();
    const nodes = [getAddress(index, 1), getAddress(index, 2)];
    await brokerClient.addProxy({ proxyAddress: getAddress(index, port), nodes });
  };
  try {
    // Probes would compete with the setup.
    await Promise.all(cluster.coordinators.map((coordinator) => coordinator.kill()));
    for (let first = 0; first < count; first += STAND_IN_CLUSTER_SIZE) {
      for (let next = first; next < first + STAND_IN_CLUSTER_SIZE; next += BATCH_SIZE)
        await Promise.all(Array.from({ length: BATCH_SIZE }, (_, index) => register(next + index)));
      await brokerClient.createCluster(`idle-${first}`, {
        shards: STAND_IN_CLUSTER_SIZE,
        replicas: 1,
      });
    }
    await Promise.all(cluster.coordinators.map((coordinator) => coordinator.start()));
    await waitUntilSettled();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    processes: { coordinator: cluster.coordinators, broker: [cluster.broker] },
    check,
    stop,
  };
}

function getAddress(index: number, port: number): NodeAddress {
  const address = parseNodeAddress(`127.1.${Math.floor(index / 250)}.${(index % 250) + 1}:${port}`);
  if (address === null) throw new Error(`there is no address for stand-in ${index}`);
  return address;
}

async function startValkeyCluster(): Promise<Installation> {
  const cluster = await startRedisCluster({
    slots: [
      [0, 8191],
      [8192, 16_383],
    ],
    hasReplicas: true,
  });
  return {
    processes: { 'Redis server': cluster.nodes },
    check: () => cluster.waitUntilHealthy(),
    stop: () => cluster.stop(),
  };
}
