import { setTimeout as wait } from 'node:timers/promises';
import { clusterDocument } from '@undermoon/e2e/broker-http';
import { untilHealthy } from '@undermoon/e2e/cluster-state';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import type { LocalCluster } from '@undermoon/local-cluster';
import { findValkey, RawClient, slotTags, until } from '@undermoon/testkit';
import { GoalChecker } from '../goal-checker.ts';
import { ClusterLoad, type LoadStats } from '../cluster-load.ts';
import { describeMachine, type Machine } from '../machine.ts';
import { parsePauseDurations } from '../migration/proxy-pair.ts';
import { CLIENT_GOALS } from '../migration/subject.ts';
import { peakResidentBytes, residentBytes } from '../os-counters.ts';
import { buildCluster } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { fillCluster, VALUE_BYTES, type DataSize } from './fill.ts';
import {
  buildIdleSection,
  checkIdleRounds,
  measureIdleRound,
  type IdleRound,
} from './idle-scale-out.ts';
import {
  buildSteadySection,
  checkSteadyRounds,
  measureSteadyRound,
  type SteadyRound,
} from './steady-scale-out.ts';

/** Options of `bench scaling`. */
export interface ScalingCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly isQuick: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
}

/** The data and load of the cluster while it scales out. */
interface Contents extends DataSize {
  readonly name: string;
  readonly title: string;
  /** Offered load as a fraction of the maximum throughput before scaling. */
  readonly loadShare: number;
}

const CONTENTS: readonly Contents[] = [
  {
    name: 'strings',
    title: '1,048,576 strings of 512 B, all cores in use',
    keysPerSlot: 64,
    fields: 0,
    loadShare: 1,
  },
  {
    name: 'half',
    title: 'the same, half as many requests',
    keysPerSlot: 64,
    fields: 0,
    loadShare: 0.5,
  },
  {
    name: 'hash',
    title: 'a hash of 1 GB, all cores in use',
    keysPerSlot: 4,
    fields: 1_000_000,
    loadShare: 1,
  },
];

const CLIENTS = 50;
/** The comparisons with Valkey: without clients, and at a fixed client rate. */
const COMPARISONS = ['idle', 'steady'];
const KEYS_PER_SLOT = { idle: 64, steady: 122, quick: 12 };
const READY_MS = 120_000;
const WARM_UP_MS = 2000;
const BASELINE_MS = 6000;
const MIGRATION_TIMEOUT_MS = 600_000;
const MIB = 2 ** 20;

/** Limits on client impact and proxy memory. */
const GOALS = {
  ...CLIENT_GOALS,
  /** Applies only to the large hash. */
  p99Ms: 50,
  extraMiB: 200,
};

interface Round {
  readonly seconds: number;
  readonly before: LoadStats;
  /** From the start of the migration until the first handover. */
  readonly copying: LoadStats;
  /** From the first handover until the migration is complete. */
  readonly spreading: LoadStats;
  /** After the source masters have deleted the migrated keys. */
  readonly after: LoadStats;
  /** Handover pause of each migration task. */
  readonly heldMs: readonly number[];
  /** Largest increase in peak memory of any proxy. */
  readonly extraMiB: number;
}

interface Row {
  readonly contents: Contents;
  readonly rounds: readonly Round[];
}

interface ScalingReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rows: readonly Row[];
  readonly idle: readonly IdleRound[];
  readonly steady: readonly SteadyRound[];
  readonly missedGoals: readonly string[];
}

/** Runs `bench scaling` and returns its exit code: 1 for a regression or an error. */
export async function runScaling(command: ScalingCommand): Promise<number> {
  const { isJson, isBuilt, isQuick, rounds, only } = command;
  const chosen = CONTENTS.filter(({ name }) => only.length === 0 || only.includes(name));
  const compared = COMPARISONS.filter((name) => only.length === 0 || only.includes(name));
  if (chosen.length === 0 && compared.length === 0) {
    const names = [...COMPARISONS, ...CONTENTS.map(({ name }) => name)];
    throw new Error(`--only must be one of ${names.join(', ')}`);
  }
  const valkey = compared.length > 0 ? findValkey() : null;
  for (const name of valkey === null ? compared : []) {
    if (only.includes(name)) throw new Error(`--only ${name} needs Valkey, which is not installed`);
    process.stderr.write(`skipped ${name}: Valkey is not installed\n`);
  }
  if (isBuilt) buildCluster();
  const compare = async <Result>(
    name: 'idle' | 'steady',
    measureRound: (engine: string, keysPerSlot: number) => Promise<Result>,
  ): Promise<Result[]> => {
    const found: Result[] = [];
    if (valkey === null || !compared.includes(name)) return found;
    while (found.length < rounds)
      found.push(await measureRound(valkey, KEYS_PER_SLOT[isQuick ? 'quick' : name]));
    return found;
  };
  const idle = await compare('idle', measureIdleRound);
  const steady = await compare('steady', measureSteadyRound);
  const rows: Row[] = [];
  for (const contents of chosen) {
    const found: Round[] = [];
    for (let round = 1; round <= rounds; round++) {
      const figures = await measure(contents);
      found.push(figures);
      const share = ((100 * figures.copying.rps) / figures.before.rps).toFixed(0);
      process.stderr.write(
        `${contents.name} ${round} of ${rounds}: ${figures.seconds.toFixed(1)} s, clients at ${share} %\n`,
      );
    }
    rows.push({ contents, rounds: found });
  }
  const goals = new GoalChecker('scaling');
  if (idle.length > 0) checkIdleRounds(idle, goals);
  if (steady.length > 0) checkSteadyRounds(steady, goals);
  for (const row of rows) checkRow(row, goals);
  const report = {
    date: new Date().toISOString(),
    machine: describeMachine(),
    rows,
    idle,
    steady,
    missedGoals: goals.missed,
  };
  const sections = [
    ...(idle.length > 0 ? [buildIdleSection(idle)] : []),
    ...(steady.length > 0 ? [buildSteadySection(steady)] : []),
    ...(rows.length > 0 ? [buildSection(report)] : []),
  ];
  process.stdout.write(isJson ? `${JSON.stringify(report, null, 2)}\n` : renderMarkdown(sections));
  return goals.finish();
}

/** Fills a cluster of two shards, scales it to four under load, and stops it. */
async function measure(contents: Contents): Promise<Round> {
  const cluster = await startIdleCluster({ preset: 'production' });
  try {
    const owners = await fillCluster(cluster, contents);
    await untilHealthy(cluster, READY_MS);
    const tags = slotTags();
    const randomKey = (): { slot: number; key: string } => {
      const slot = Math.floor(Math.random() * tags.length);
      return {
        slot,
        key: formatKey(tags[slot], 1 + Math.floor(Math.random() * contents.keysPerSlot)),
      };
    };
    const load = new ClusterLoad({ clients: CLIENTS, randomKey, valueBytes: VALUE_BYTES, owners });
    try {
      return await grow(cluster, load, contents.loadShare);
    } finally {
      load.stop();
    }
  } finally {
    await cluster.stop();
  }
}

async function grow(cluster: LocalCluster, load: ClusterLoad, loadShare: number): Promise<Round> {
  const keys = await keyCount(cluster);
  await wait(WARM_UP_MS);
  load.take();
  await wait(BASELINE_MS);
  if (loadShare < 1) {
    load.limitTo(loadShare * load.take().rps);
    await wait(WARM_UP_MS);
    load.take();
    await wait(BASELINE_MS);
  }
  const before = load.take();
  const memory = cluster.proxies.map(({ pid }) => residentBytes(pid));
  const since = performance.now();
  const copied = load.firstRedirection.then(() => load.take());
  await cluster.brokerClient.changeShape(cluster.name, { shards: 4 });
  await until('all slots have moved', () => isSettled(cluster), {
    timeoutMs: MIGRATION_TIMEOUT_MS,
    intervalMs: 50,
  });
  const seconds = (performance.now() - since) / 1000;
  const copying = await copied;
  const spreading = load.take();
  const extra = cluster.proxies.map(
    ({ pid }, index) => peakResidentBytes(pid) - (memory[index] ?? 0),
  );
  await until(
    'migrated keys are deleted from the source',
    async () => (await keyCount(cluster)) <= keys,
    {
      timeoutMs: READY_MS,
    },
  );
  load.take();
  await wait(BASELINE_MS);
  return {
    seconds,
    before,
    copying,
    spreading,
    after: load.take(),
    heldMs: parsePauseDurations(cluster.proxies.map((proxy) => proxy.readLog()).join('')),
    extraMiB: Math.max(...extra) / MIB,
  };
}

function formatKey(tag: string | undefined, number: number): string {
  return `{${tag}}:${number}`;
}

/** Returns the total number of keys on all masters. */
async function keyCount({ brokerUrl, name }: LocalCluster): Promise<number> {
  const { nodes } = await clusterDocument(brokerUrl, name);
  let count = 0;
  for (const { address, slots } of nodes) {
    if (slots.length === 0) continue;
    await using client = await RawClient.connect(address);
    const size = await client.command('DBSIZE');
    if (size.type === 'integer') count += Number(size.value);
  }
  return count;
}

async function isSettled({ brokerClient, name }: LocalCluster): Promise<boolean> {
  const { shape, isMigrating } = await brokerClient.clusterInfo(name);
  return shape?.shards === 4 && !isMigrating;
}

interface Summary extends Record<
  'seconds' | 'heldMs' | 'longestMs' | 'extraMiB' | 'errors',
  number
> {
  /** Throughput relative to the baseline. */
  readonly shares: Record<SpanName, number>;
  readonly p99Ms: Record<SpanName, number>;
}

type SpanName = 'before' | 'copying' | 'spreading' | 'after';

function summarizeRow({ rounds }: Row): Summary {
  const getMedian = (pick: (round: Round) => number): number => median(rounds.map(pick));
  const each = (pick: (span: LoadStats, round: Round) => number): Record<SpanName, number> => ({
    before: getMedian((round) => pick(round.before, round)),
    copying: getMedian((round) => pick(round.copying, round)),
    spreading: getMedian((round) => pick(round.spreading, round)),
    after: getMedian((round) => pick(round.after, round)),
  });
  const held = rounds.flatMap(({ heldMs }) => heldMs).toSorted((left, right) => left - right);
  const moving = rounds.flatMap(({ copying, spreading }) => [copying, spreading]);
  return {
    seconds: getMedian(({ seconds }) => seconds),
    shares: each(({ rps }, { before }) => rps / before.rps),
    p99Ms: each(({ p99Ms }) => p99Ms),
    longestMs: Math.max(...moving.map(({ longestMs }) => longestMs)),
    heldMs: held[Math.ceil(held.length * 0.99) - 1] ?? 0,
    extraMiB: Math.max(...rounds.map(({ extraMiB }) => extraMiB)),
    errors: moving.reduce((sum, { errors }) => sum + errors, 0),
  };
}

/**
 * The first phase is compared with the baseline. After that the cluster is already partly scaled out, which costs
 * throughput when all processes share the same cores, so the second phase is compared with the worse of before and
 * after.
 */
function checkRow(row: Row, goals: GoalChecker): void {
  const { shares, p99Ms, heldMs, extraMiB, errors } = summarizeRow(row);
  const isLarge = row.contents.fields > 0;
  const texts = row.rounds.flatMap(({ copying, spreading }) =>
    [copying, spreading].flatMap(({ errorTexts }) => errorTexts),
  );
  const redirections = row.rounds.reduce(
    (sum, { spreading }) => sum + spreading.extraRedirections,
    0,
  );
  const lateShare = shares.spreading / Math.min(1, shares.after);
  const times = p99Ms.copying / p99Ms.before;
  const lateTimes = p99Ms.spreading / Math.max(p99Ms.before, p99Ms.after);
  const worstMs = Math.max(p99Ms.copying, p99Ms.spreading);
  const { name } = row.contents;
  const slowdownMax = 1 / GOALS.shareOfThroughput;
  goals.check(`${name}: slowdown while slots are copied`, 1 / shares.copying, slowdownMax);
  goals.check(`${name}: slowdown until all have moved`, 1 / lateShare, slowdownMax);
  goals.check(`${name}: p99 ÷ baseline`, times, isLarge ? null : GOALS.timesP99);
  goals.check(`${name}: later p99 ÷ baseline`, lateTimes, isLarge ? null : GOALS.timesP99);
  goals.check(`${name}: p99 in ms`, worstMs, isLarge ? GOALS.p99Ms : null, 0);
  goals.check(`${name}: pause in ms`, heldMs, GOALS.heldMs, 0);
  goals.check(`${name}: additional MiB of a proxy`, extraMiB, GOALS.extraMiB, 0);
  goals.requireNone(`${name}: extra redirections`, redirections);
  goals.requireNone(`${name}: errors (${texts.join('; ')})`, errors);
}

const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;

function buildSection({ rows }: ScalingReport): Section {
  return {
    title: 'Impact on 50 clients while a cluster doubles in size',
    head: [
      '',
      'seconds',
      'requests/s vs. baseline: until first handover, until done, after',
      'p99 in ms: baseline, until first handover, until done, after',
      'longest request',
      'handover pause, p99',
      'errors',
      'extra proxy memory',
    ],
    rows: rows.map((row) => {
      const { seconds, shares, p99Ms, longestMs, heldMs, extraMiB, errors } = summarizeRow(row);
      const { copying, spreading, after } = shares;
      return [
        row.contents.title,
        seconds.toFixed(1),
        [copying, spreading, after].map(percent).join(', '),
        Object.values(p99Ms)
          .map((ms) => ms.toFixed(1))
          .join(', '),
        `${longestMs.toFixed(0)} ms`,
        `${heldMs} ms`,
        `${errors}`,
        `${extraMiB.toFixed(0)} MiB`,
      ];
    }),
  };
}
