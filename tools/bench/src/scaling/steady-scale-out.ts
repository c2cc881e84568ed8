import { execFile } from 'node:child_process';
import { setTimeout as wait } from 'node:timers/promises';
import { promisify } from 'node:util';
import { untilHealthy } from '@undermoon/e2e/cluster-state';
import { queryText } from '@undermoon/e2e/query-node';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import { freePort, RawClient, startRedis, startRedisCluster, until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import type { GoalChecker } from '../goal-checker.ts';
import { LatencyHistogram } from '../latency-histogram.ts';
import { appFile, REPOSITORY } from '../programs.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { fillCluster, fillStrings } from './fill.ts';

const COMMANDS_PER_SECOND = 3000;
const CLIENT_KEYS = 50_000;
const CLIENT_VALUE = 'v'.repeat(100);
const SLOW_MS = 50;
const WARM_UP_MS = 5000;
/** Extra measuring time, in which the client follows the last redirections. */
const FOLLOW_MS = 1000;
const READY = { timeoutMs: 120_000, intervalMs: 50 };
const HALF = 8192;
const FIGURES = [
  { name: 'seconds', title: 'elapsed seconds', digits: 1, timesValkeyMax: 2 },
  { name: 'p99Ms', title: 'p99 in ms', digits: 0, timesValkeyMax: 1 },
  { name: 'slowCount', title: `commands over ${SLOW_MS} ms`, digits: 0, timesValkeyMax: 2 },
  { name: 'errors', title: 'errors', digits: 0, timesValkeyMax: 0 },
] as const;

type ScaleOut = Record<(typeof FIGURES)[number]['name'], number>;

/** The same scale-out from two to four masters with replicas, under a fixed client rate. */
export type SteadyRound = Record<'undermoon' | 'valkey', ScaleOut>;

/** Runs the scale-outs on the Valkey binary `engine`. The new servers are running, but have not joined. */
export async function measureSteadyRound(
  engine: string,
  keysPerSlot: number,
): Promise<SteadyRound> {
  return {
    undermoon: await measureUndermoon(engine, keysPerSlot),
    valkey: await measureValkey(engine, keysPerSlot),
  };
}

async function measureUndermoon(engine: string, keysPerSlot: number): Promise<ScaleOut> {
  await using cluster = await startIdleCluster({ preset: 'production', engine });
  const [address = ''] = await fillCluster(cluster, { keysPerSlot, fields: 0 });
  await untilHealthy(cluster, READY.timeoutMs);
  const args = ['cluster', 'scale', cluster.name, '--shards', '4', '--broker', cluster.brokerUrl];
  return await measureUnderLoad(address, () =>
    promisify(execFile)(process.execPath, [appFile(REPOSITORY, 'undermoon'), ...args]),
  );
}

async function measureValkey(engine: string, keysPerSlot: number): Promise<ScaleOut> {
  const args = ['--cluster-allow-replica-migration', 'no', '--repl-diskless-sync-delay', '0'];
  const slots = [
    [0, HALF - 1],
    [HALF, 2 * HALF - 1],
  ] as const;
  await using cluster = await startRedisCluster({ engine, args, slots, hasReplicas: true });
  const startNode = async () => {
    const busPort = `${await freePort()}`;
    const own = [...args, '--cluster-enabled', 'yes', '--cluster-port', busPort];
    const node = await startRedis({ engine, args: own });
    return Object.assign(node, { busPort, id: await queryText(node.address, 'CLUSTER', 'MYID') });
  };
  await using third = await startNode();
  await using thirdReplica = await startNode();
  await using fourth = await startNode();
  await using fourthReplica = await startNode();
  const added = [third, thirdReplica, fourth, fourthReplica];
  const addresses = [...cluster.nodes, ...added].map(({ address }) => address);
  const [first = '', second = ''] = addresses;
  const moves = [
    { from: first, range: slots[0], to: third.id, replica: thirdReplica.address },
    { from: second, range: slots[1], to: fourth.id, replica: fourthReplica.address },
  ];
  for (const { from, range } of moves) {
    await using client = await RawClient.connect(from);
    await fillStrings(client, range, { keysPerSlot, slotsPerCall: 1 });
  }
  return await measureUnderLoad(first, async () => {
    for (const { address, host, port, busPort } of added)
      for (const other of addresses.filter((one) => one !== address))
        await queryText(other, 'CLUSTER', 'MEET', host, `${port}`, busPort);
    for (const { replica, to } of moves) await untilReply(replica, `CLUSTER REPLICATE ${to}`, 'OK');
    for (const address of addresses) await untilReply(address, 'CLUSTER INFO', 'state:ok');
    for (const { replica } of moves) await untilReply(replica, 'INFO', 'master_link_status:up');
    for (const { from, range, to } of moves) {
      const half = `SLOTSRANGE ${range[0] + HALF / 2} ${range[1]}`;
      await untilReply(from, `CLUSTER MIGRATESLOTS ${half} NODE ${to}`, 'OK');
    }
  });
}

async function untilReply(address: string, command: string, text: string): Promise<void> {
  const hasText = async (): Promise<boolean> =>
    (await queryText(address, ...command.split(' '))).includes(text);
  await until(`${command} returns ${text}`, hasText, READY);
}

/** Measures until `scale` has resolved and four masters have slots. Latencies count from when a command was due. */
async function measureUnderLoad(address: string, scale: () => Promise<unknown>): Promise<ScaleOut> {
  await using observer = await RawClient.connect(address);
  const hasMoved = async (): Promise<boolean> => {
    const reply = await observer.command('CLUSTER', 'SLOTS');
    return reply.type === 'array' && reply.items.length === 4;
  };
  const client = new Cluster([`redis://${address}`]);
  const latencies = new LatencyHistogram();
  const counts = { slowCount: 0, errors: 0 };
  let since = Infinity;
  const send = async (dueAt: number): Promise<void> => {
    const key = `live:${Math.floor(Math.random() * CLIENT_KEYS)}`;
    await (Math.random() < 0.2 ? client.set(key, CLIENT_VALUE) : client.get(key));
    if (dueAt < since) return;
    const ms = performance.now() - dueAt;
    latencies.record(ms * 1000);
    if (ms > SLOW_MS) counts.slowCount += 1;
  };
  let nextAt = performance.now();
  const timer = setInterval(() => {
    for (const now = performance.now(); nextAt < now; nextAt += 1000 / COMMANDS_PER_SECOND)
      send(nextAt).catch(() => (counts.errors += 1));
  }, 2);
  try {
    await wait(WARM_UP_MS);
    since = performance.now();
    await scale();
    await until('all slots have moved', hasMoved, READY);
    const seconds = (performance.now() - since) / 1000;
    await wait(FOLLOW_MS);
    return { seconds, p99Ms: latencies.quantileUs(0.99) / 1000, ...counts };
  } finally {
    clearInterval(timer);
    client.disconnect();
  }
}

export function checkSteadyRounds(rounds: readonly SteadyRound[], goals: GoalChecker): void {
  for (const { name, title, timesValkeyMax } of FIGURES) {
    if (name === 'errors') continue;
    const ratios = rounds.map(({ undermoon, valkey }) => undermoon[name] / (valkey[name] || 1));
    goals.check(`steady: ${title} ÷ Valkey`, median(ratios), timesValkeyMax);
  }
  goals.requireNone(
    'steady: errors',
    rounds.reduce((sum, { undermoon }) => sum + undermoon.errors, 0),
  );
}

/** Builds the table of medians. */
export function buildSteadySection(rounds: readonly SteadyRound[]): Section {
  return {
    title: `A cluster doubles in size at ${COMMANDS_PER_SECOND} commands per second`,
    head: ['', 'undermoon', "Valkey's atomic slot migration"],
    rows: FIGURES.map(({ name, title, digits }) => [
      title,
      median(rounds.map(({ undermoon }) => undermoon[name])).toFixed(digits),
      median(rounds.map(({ valkey }) => valkey[name])).toFixed(digits),
    ]),
  };
}
