import {
  continueInLab,
  findLabBlocker,
  initLab,
  isInLab,
  saveLogs,
} from '@undermoon/e2e/chaos/enter-lab';
import { Network } from '@undermoon/e2e/chaos/network';
import { SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import type { BenchCommand } from '../command-line.ts';
import { describeMachine } from '../machine.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import {
  type Endurance,
  measureEndurance,
  measureFault,
  measurePlanned,
  OUTAGE_MS_MAX,
  type Sample,
  startBusyLoops,
} from './measurements.ts';
import { startRedisSubject } from './redis-cluster.ts';
import { FAULT_KINDS, type FailoverSubject } from './subject.ts';
import { summarizeTimings } from './timing.ts';
import { startUndermoon } from './undermoon-cluster.ts';

type FailoverCommand = Extract<BenchCommand, { kind: 'failover' }>;

const ROWS = [...FAULT_KINDS, 'planned'] as const;
type Row = (typeof ROWS)[number];

/** A system to benchmark. */
interface Candidate {
  readonly name: string;
  readonly title: string;
  /** Number of clusters that run rounds concurrently. Restarting one cluster's processes can slow the others. */
  readonly clusters: number;
  /** The rows that apply, each with the upper limit for its slowest round. */
  readonly limitsMs: Partial<Record<Row, number>>;
  readonly start: (network: Network, prefix: string) => Promise<FailoverSubject>;
}

const LIMITS_MS = {
  'host-killed': 1500,
  'host-frozen': 7000,
  'host-partitioned': 7000,
  'host-cut-off': 7000,
  'redis-killed': 1500,
  planned: Infinity,
};

const CANDIDATES: readonly Candidate[] = [
  {
    name: 'undermoon',
    title: 'undermoon',
    clusters: 1,
    limitsMs: { ...LIMITS_MS, 'replica-lost': 7000 },
    start: startUndermoon,
  },
  {
    name: 'undermoon-async',
    title: 'undermoon with `async`',
    clusters: 1,
    limitsMs: LIMITS_MS,
    start: (network, prefix) => startUndermoon(network, prefix, { durability: 'async' }),
  },
  {
    name: 'undermoon-leader',
    title: 'undermoon, host of the leading broker',
    clusters: 1,
    limitsMs: { 'host-killed': 4000, 'host-frozen': 10_000, 'host-partitioned': 10_000 },
    start: (network, prefix) => startUndermoon(network, prefix, { hasEtcd: true }),
  },
  // The first equals `failure_timeout_ms`, and the second is the default of Redis.
  ...[5000, 15_000].map((timeoutMs): Candidate => ({
    name: `redis-${timeoutMs}`,
    title: `Redis Cluster, node timeout ${timeoutMs / 1000} s`,
    clusters: 6,
    // Redis Cluster never waits for replicas.
    limitsMs: Object.fromEntries(
      ROWS.filter((row) => row !== 'replica-lost').map((row) => [row, Infinity]),
    ),
    start: (network, prefix) => startRedisSubject(network, prefix, timeoutMs),
  })),
];

const DEFAULT_SUBJECTS = new Set(['undermoon', 'undermoon-async', 'redis-5000']);

const TITLES: Readonly<Record<Row, string>> = {
  'host-killed': 'host killed',
  'host-frozen': 'host frozen',
  'host-partitioned': 'host partitioned',
  'host-cut-off': 'host cut off from all but its clients',
  'redis-killed': 'Redis killed',
  'replica-lost': "replica's host lost",
  planned: 'planned switchover, slowest write',
};

/** Consecutive rounds hit different shards, because Redis Cluster delays a second election in the same shard. */
const SLOTS = [2000, 8000, 14_000];

interface SubjectResult {
  readonly name: string;
  readonly title: string;
  readonly samples: Partial<Record<Row, Sample[]>>;
  readonly overload: Endurance | null;
  readonly controlPlaneDown: Endurance | null;
}

/** Runs `bench failover` and returns its exit code: 1 when a goal is missed. */
export async function runFailover(command: FailoverCommand): Promise<number> {
  const { candidates, rows } = select(command);
  if (!isInLab()) return enterLab(command);
  initLab();
  const network = new Network();
  const subjects: SubjectResult[] = [];
  for (const candidate of candidates)
    subjects.push(await measureCandidate(network, candidate, rows, command));
  const missedGoals = subjects
    .filter(({ name }) => name.startsWith('undermoon'))
    .flatMap(findMissedGoals);
  const report = {
    date: new Date().toISOString(),
    machine: describeMachine(),
    rounds: command.rounds,
    subjects,
    missedGoals,
  };
  const section = buildSection(subjects, rows, command);
  const text = `${renderMarkdown([section])}${missedGoals.map((goal) => `missed: ${goal}\n`).join('')}`;
  process.stdout.write(command.isJson ? `${JSON.stringify(report, null, 2)}\n` : text);
  if (missedGoals.length > 0) note(`logs: ${saveLogs('failover')}`);
  return missedGoals.length === 0 ? 0 : 1;
}

function select(command: FailoverCommand): {
  candidates: readonly Candidate[];
  rows: readonly Row[];
} {
  const { only, overloadMinutes, controlPlaneDownMinutes } = command;
  const names = [...CANDIDATES.map(({ name }) => name), ...ROWS];
  if (only.some((name) => !names.includes(name)))
    throw new Error(`--only must be one of ${names.join(', ')}`);
  const candidates = CANDIDATES.filter(({ name }) => only.includes(name));
  const rows = ROWS.filter((row) => only.includes(row));
  const hasRows = rows.length > 0 || overloadMinutes !== null || controlPlaneDownMinutes !== null;
  return {
    candidates:
      candidates.length > 0
        ? candidates
        : CANDIDATES.filter(({ name }) => DEFAULT_SUBJECTS.has(name)),
    rows: hasRows ? rows : ROWS,
  };
}

/** Builds the commands and runs the benchmark again inside a lab, whose exit code ends this process. */
export function enterLab({ isBuilt }: { readonly isBuilt: boolean }): number {
  const blocker = findLabBlocker();
  if (blocker !== null) {
    note(`skipped: ${blocker}`);
    return SKIPPED_EXIT_CODE;
  }
  for (const name of isBuilt
    ? ['undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy']
    : []) {
    note(`building ${name}`);
    buildApp(REPOSITORY, name);
  }
  continueInLab();
  return 0;
}

async function measureCandidate(
  network: Network,
  candidate: Candidate,
  rows: readonly Row[],
  command: FailoverCommand,
): Promise<SubjectResult> {
  const { name, title } = candidate;
  const { rounds, overloadMinutes, controlPlaneDownMinutes } = command;
  const jobs = rows
    .filter((row) => row in candidate.limitsMs)
    .flatMap((row) => Array.from({ length: rounds }, () => row));
  const count = Math.min(command.clusters ?? candidate.clusters, rounds, jobs.length);
  const start = (index: number): Promise<FailoverSubject> =>
    candidate.start(network, `${name}-${index}-`);
  const [first, ...others] = await Promise.all([
    start(0),
    ...Array.from({ length: count - 1 }, (_, index) => start(index + 1)),
  ]);
  const samples: SubjectResult['samples'] = {};
  const work = async (subject: FailoverSubject): Promise<void> => {
    for (let round = 0, row = jobs.shift(); row !== undefined; round += 1, row = jobs.shift()) {
      const slot = SLOTS[round % SLOTS.length] ?? 0;
      const sample = await (row === 'planned'
        ? measurePlanned(subject, slot)
        : measureFault(subject, row, slot));
      const done = (samples[row] ??= []).push(sample);
      note(`${name}, ${row} ${done} of ${rounds}: ${formatMs(sample.ms)}`);
    }
  };
  await Promise.all([first, ...others].map(work));
  await Promise.all(others.map((subject) => subject.stop()));
  const controlPlaneDown =
    controlPlaneDownMinutes === null || name !== 'undermoon'
      ? null
      : await measureEndurance(first, controlPlaneDownMinutes, () => first.killControlPlane());
  const overload =
    overloadMinutes === null
      ? null
      : await measureEndurance(first, overloadMinutes, () => Promise.resolve(startBusyLoops()));
  await first.stop();
  return { name, title, samples, overload, controlPlaneDown };
}

function findMissedGoals({ name, samples, overload, controlPlaneDown }: SubjectResult): string[] {
  const missed = ROWS.flatMap((row) => {
    const limitMs = CANDIDATES.find((each) => each.name === name)?.limitsMs[row] ?? Infinity;
    const ms = summarizeTimings(samples[row]?.map((sample) => sample.ms) ?? []).maxMs;
    return ms > limitMs ? [`${name}, ${row}: ${formatMs(ms)}, goal ${formatMs(limitMs)}`] : [];
  });
  if (countErrors(samples.planned ?? []) > 0) missed.push('planned: commands failed');
  if (
    name !== 'undermoon-async' &&
    Object.values(samples)
      .flat()
      .some(({ lost }) => lost > 0)
  )
    missed.push(`${name}: a failover lost writes`);
  if (overload !== null && overload.lost > 0 && name !== 'undermoon-async')
    missed.push('overload: writes were lost');
  if (controlPlaneDown !== null && controlPlaneDown.lost + controlPlaneDown.errors > 0) {
    missed.push('control-plane-down: writes failed or were lost');
  }
  return missed;
}

function buildSection(
  subjects: readonly SubjectResult[],
  rows: readonly Row[],
  command: FailoverCommand,
): Section {
  const { rounds, overloadMinutes, controlPlaneDownMinutes } = command;
  const lines = rows.map((row) => [
    TITLES[row],
    ...subjects.map(({ samples }) => formatSamples(row, samples[row])),
  ]);
  if (controlPlaneDownMinutes !== null) {
    const title = `broker and coordinators down for ${controlPlaneDownMinutes} minutes`;
    lines.push([
      title,
      ...subjects.map(({ controlPlaneDown }) => formatEndurance(controlPlaneDown)),
    ]);
  }
  if (overloadMinutes !== null) {
    const title = `10 busy loops per core for ${overloadMinutes} minutes`;
    lines.push([title, ...subjects.map(({ overload }) => formatEndurance(overload))]);
  }
  return {
    title: `Write outage: median / maximum of ${rounds} rounds`,
    head: ['', ...subjects.map(({ title }) => title)],
    rows: lines,
  };
}

function formatSamples(row: Row, samples: readonly Sample[] | undefined): string {
  if (samples === undefined) return 'n/a';
  const { p50Ms, maxMs } = summarizeTimings(samples.map(({ ms }) => ms));
  const times = [p50Ms, maxMs].map(formatMs).join(' / ');
  if (row === 'planned') return `${times}, ${countErrors(samples)} errors`;
  const lost = samples.map((sample) => sample.lost);
  return `${times}, ${median(lost)} / ${Math.max(...lost)} writes lost`;
}

function formatEndurance(result: Endurance | null): string {
  if (result === null) return 'n/a';
  const { lost, acknowledged, errors, switchovers, longestPauseMs } = result;
  return `${lost} of ${acknowledged} writes lost, ${errors} errors, ${switchovers} switchovers, longest pause ${formatMs(longestPauseMs)}`;
}

function countErrors(samples: readonly Sample[]): number {
  return samples.reduce((sum, { errors }) => sum + errors, 0);
}

function formatMs(ms: number): string {
  if (!Number.isFinite(ms)) return `over ${OUTAGE_MS_MAX / 1000} s`;
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;
}

/** Prints progress. */
export function note(text: string): void {
  process.stderr.write(`${text}\n`);
}
