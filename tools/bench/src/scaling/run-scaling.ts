import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { askBroker, clusterDocument } from '@undermoon/e2e/broker-http';
import { untilCopiesAreFresh, untilHealthy } from '@undermoon/e2e/cluster-state';
import { startTestCluster } from '@undermoon/e2e/test-cluster';
import type { LocalCluster } from '@undermoon/local-cluster';
import { RawClient, slotTags, until } from '@undermoon/testkit';
import { ClusterLoad, type LoadFigures } from '../cluster-load.ts';
import { describeMachine, type Machine } from '../machine.ts';
import { writeMarkedTable } from '../marked-table.ts';
import { heldMsIn } from '../migration/proxy-pair.ts';
import { CLIENT_GOALS } from '../migration/subject.ts';
import { residentBytes } from '../os-counters.ts';
import { parseKilobytes } from '../proc-text.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { renderText } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';

/** What `bench scaling` is told. */
export interface ScalingCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly isWritten: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
}

/** What is in the cluster while it grows. */
interface Contents {
  readonly name: string;
  readonly title: string;
  /** Strings of `VALUE_BYTES` in each slot. */
  readonly keysPerSlot: number;
  /** Fields of 1,000 bytes of a hash in a slot that moves. */
  readonly fields: number;
  /** How much clients ask for, of what they could get before. */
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
const VALUE_BYTES = 512;
const FIELD_BYTES = 1000;
const FIELDS_PER_CALL = 10_000;
const SLOTS_PER_CALL = 256;
const READY_MS = 120_000;
const WARM_UP_MS = 2000;
const CALM_MS = 6000;
const MOVE_MS_MAX = 600_000;
const MIB = 2 ** 20;

/** What may become of clients, and of the memory of proxies. */
const GOALS = {
  ...CLIENT_GOALS,
  /** With a large value. */
  p99Ms: 50,
  extraMiB: 200,
};

interface Round {
  readonly seconds: number;
  readonly before: LoadFigures;
  /** Until the first slots have another owner. */
  readonly copying: LoadFigures;
  /** From then on until all have moved. */
  readonly spreading: LoadFigures;
  /** Nothing moves any more, and the old masters have deleted what they gave away. */
  readonly after: LoadFigures;
  /** For how long commands for slots that changed hands were held, once for each task. */
  readonly heldMs: readonly number[];
  /** The most that a proxy took beyond what it had before. */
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
  readonly missedGoals: readonly string[];
}

/** Runs `bench scaling` and returns its exit code: 1 when a goal is missed. */
export async function runScaling(command: ScalingCommand): Promise<number> {
  const { isJson, isBuilt, isWritten, rounds, only } = command;
  const chosen = CONTENTS.filter(({ name }) => only.length === 0 || only.includes(name));
  if (chosen.length === 0) {
    throw new Error(`--only: one of ${CONTENTS.map(({ name }) => name).join(', ')}`);
  }
  if (isBuilt) {
    for (const name of ['undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy']) {
      buildApp(REPOSITORY, name);
    }
  }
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
  const missedGoals = rows.flatMap(missedBy);
  const report = { date: new Date().toISOString(), machine: describeMachine(), rows, missedGoals };
  const section = sectionOf(report);
  const missed = missedGoals.map((goal) => `missed: ${goal}\n`).join('');
  process.stdout.write(
    isJson ? `${JSON.stringify(report, null, 2)}\n` : `${renderText([section])}${missed}`,
  );
  if (isWritten)
    writeMarkedTable('internals/performance.md', 'bench scaling', { ...report, section });
  return missedGoals.length === 0 ? 0 : 1;
}

/** Fills a cluster of one chunk, makes it two while clients work, and takes it down. */
async function measure(contents: Contents): Promise<Round> {
  const cluster = await startTestCluster();
  try {
    const owners = await fill(cluster, contents);
    await untilHealthy(cluster, READY_MS);
    await untilCopiesAreFresh(cluster, READY_MS);
    const tags = slotTags();
    const randomKey = (): { slot: number; key: string } => {
      const slot = Math.floor(Math.random() * tags.length);
      return { slot, key: keyOf(tags[slot], 1 + Math.floor(Math.random() * contents.keysPerSlot)) };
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
  await wait(CALM_MS);
  if (loadShare < 1) {
    load.limitTo(loadShare * load.take().rps);
    await wait(WARM_UP_MS);
    load.take();
    await wait(CALM_MS);
  }
  const before = load.take();
  const memory = cluster.proxies.map(({ pid }) => residentBytes(pid));
  const since = performance.now();
  const copied = load.firstRedirection.then(() => load.take());
  await ask(cluster, 'POST', 'migrations/auto/demo/8');
  await until('all slots have moved', () => isSettled(cluster), {
    timeoutMs: MOVE_MS_MAX,
    intervalMs: 50,
  });
  const seconds = (performance.now() - since) / 1000;
  const copying = await copied;
  const spreading = load.take();
  const extra = cluster.proxies.map(({ pid }, index) => peakBytes(pid) - (memory[index] ?? 0));
  await until('no key is at two masters', async () => (await keyCount(cluster)) <= keys, {
    timeoutMs: READY_MS,
  });
  load.take();
  await wait(CALM_MS);
  return {
    seconds,
    before,
    copying,
    spreading,
    after: load.take(),
    heldMs: heldMsIn(cluster.proxies.map((proxy) => proxy.readLog()).join('')),
    extraMiB: Math.max(...extra) / MIB,
  };
}

function keyOf(tag: string | undefined, number: number): string {
  return `{${tag}}:${number}`;
}

async function ask(cluster: LocalCluster, method: string, path: string): Promise<unknown> {
  const { status, text, json } = await askBroker(cluster.brokerUrl, method, `/clusters/${path}`);
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${text}`);
  return json;
}

/** How many keys all masters have. */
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

async function isSettled(cluster: LocalCluster): Promise<boolean> {
  const { migrations } = (await ask(cluster, 'GET', 'migrations/demo')) as {
    migrations: readonly unknown[];
  };
  return migrations.length === 0;
}

/** Has each master make its own keys. Returns the proxy of each slot. */
async function fill(cluster: LocalCluster, contents: Contents): Promise<readonly string[]> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  const tags = slotTags();
  const owners: string[] = [];
  for (const { address, proxy_address: proxy, slots } of nodes) {
    await using client = await RawClient.connect(address);
    for (const [start, end] of slots.flatMap(({ range_list: ranges }) => ranges)) {
      for (let slot = start; slot <= end; slot++) owners[slot] = proxy;
      for (let from = start; from <= end; from += SLOTS_PER_CALL) {
        const part = tags.slice(from, Math.min(from + SLOTS_PER_CALL, end + 1));
        await client.command('EVAL', STRINGS, '0', `${contents.keysPerSlot}`, ...part);
      }
      // The last slots of a range are those that a new master gets.
      const fields = start === 0 ? contents.fields : 0;
      for (let made = 0; made < fields; made += FIELDS_PER_CALL) {
        await client.command('EVAL', FIELDS, '0', `{${tags[end]}}:hash`, `${made}`);
      }
    }
  }
  return owners;
}

const STRINGS = `
local value = string.rep('v', ${VALUE_BYTES})
for tag = 2, #ARGV do
  for i = 1, tonumber(ARGV[1]) do redis.call('SET', '{' .. ARGV[tag] .. '}:' .. i, value) end
end`;
const FIELDS = `
local value = string.rep('v', ${FIELD_BYTES})
for i = 1, ${FIELDS_PER_CALL} do redis.call('HSET', ARGV[1], 'field' .. (ARGV[2] + i), value) end`;

function peakBytes(pid: number): number {
  return parseKilobytes(readFileSync(`/proc/${pid}/status`, 'utf8'), 'VmHWM') ?? 0;
}

interface Figures extends Record<
  'seconds' | 'heldMs' | 'longestMs' | 'extraMiB' | 'errors',
  number
> {
  /** Requests per second, as a share of before. */
  readonly shares: Record<SpanName, number>;
  readonly p99Ms: Record<SpanName, number>;
}

type SpanName = 'before' | 'copying' | 'spreading' | 'after';

function figuresOf({ rounds }: Row): Figures {
  const middle = (pick: (round: Round) => number): number => median(rounds.map(pick));
  const each = (pick: (span: LoadFigures, round: Round) => number): Record<SpanName, number> => ({
    before: middle((round) => pick(round.before, round)),
    copying: middle((round) => pick(round.copying, round)),
    spreading: middle((round) => pick(round.spreading, round)),
    after: middle((round) => pick(round.after, round)),
  });
  const held = rounds.flatMap(({ heldMs }) => heldMs).toSorted((left, right) => left - right);
  const moving = rounds.flatMap(({ copying, spreading }) => [copying, spreading]);
  return {
    seconds: middle(({ seconds }) => seconds),
    shares: each(({ rps }, { before }) => rps / before.rps),
    p99Ms: each(({ p99Ms }) => p99Ms),
    longestMs: Math.max(...moving.map(({ longestMs }) => longestMs)),
    heldMs: held[Math.ceil(held.length * 0.99) - 1] ?? 0,
    extraMiB: Math.max(...rounds.map(({ extraMiB }) => extraMiB)),
    errors: moving.reduce((sum, { errors }) => sum + errors, 0),
  };
}

/**
 * While the first slots are copied, the cluster is compared with itself before. From then on a part of it is larger already, which costs
 * clients something where all share the same cores, so that it is compared with what is worse: before, or afterwards.
 */
function missedBy(row: Row): string[] {
  const { shares, p99Ms, heldMs, extraMiB, errors } = figuresOf(row);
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
  const checks: readonly (readonly [boolean, string])[] = [
    [
      shares.copying >= GOALS.shareOfThroughput,
      `${percent(shares.copying)} while slots are copied`,
    ],
    [lateShare >= GOALS.shareOfThroughput, `${percent(lateShare)} until all have moved`],
    [isLarge || times <= GOALS.timesP99, `p99 is ${times.toFixed(1)} times that of before`],
    [isLarge || lateTimes <= GOALS.timesP99, `later p99 is ${lateTimes.toFixed(1)} times as long`],
    [!isLarge || worstMs <= GOALS.p99Ms, `p99 is ${worstMs.toFixed(0)} ms`],
    [heldMs <= GOALS.heldMs, `commands are held for ${heldMs} ms`],
    [extraMiB <= GOALS.extraMiB, `a proxy takes ${extraMiB.toFixed(0)} MiB more`],
    [redirections === 0, `${redirections} extra redirections`],
    [errors === 0, `${errors} errors: ${texts.join('; ')}`],
  ];
  return checks.flatMap(([isMet, text]) => (isMet ? [] : [`${row.contents.name}: ${text}`]));
}

const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;

function sectionOf({ rows }: ScalingReport): Section {
  return {
    title: 'What 50 clients notice while a cluster doubles',
    head: [
      '',
      'seconds',
      'requests/s, of before: first slots copied, others too, all done',
      'p99 in ms: before, first slots copied, others too, all done',
      'longest request',
      'held at the hand-over, p99',
      'errors',
      'memory of a proxy, more than before',
    ],
    rows: rows.map((row) => {
      const { seconds, shares, p99Ms, longestMs, heldMs, extraMiB, errors } = figuresOf(row);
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
