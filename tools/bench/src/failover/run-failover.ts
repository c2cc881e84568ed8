import { openIoredis } from '@undermoon/e2e/ioredis-client';
import { startWriteProbe } from '@undermoon/e2e/writers';
import { describeMachine, type Machine } from '../machine.ts';
import { writeMarkedTable } from '../marked-table.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { renderText } from '../render.ts';
import type { Section } from '../report.ts';
import { startRedisSubject } from './redis-cluster.ts';
import { FAULT_KINDS, type FailoverSubject, type FaultKind } from './subject.ts';
import { summarizeTimings } from './timing.ts';
import { startUndermoon } from './undermoon-cluster.ts';
import { measureOutageMs } from './outage.ts';

/** Options of `bench failover`. */
export interface FailoverCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly isWritten: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
}

/** Results for one kind of fault. */
interface FaultResult {
  readonly kind: FaultKind;
  /** Time until a write succeeded again in each round, or `null` if none did within the limit. */
  readonly outagesMs: readonly (number | null)[];
}

interface SubjectResult {
  readonly name: string;
  readonly faults: readonly FaultResult[];
  /** Totals over all planned switchovers. */
  readonly planned: { readonly errors: number; readonly longestMs: number };
}

/** The report that `--json` prints. */
interface FailoverReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rounds: number;
  readonly subjects: readonly SubjectResult[];
  readonly missedGoals: readonly string[];
}

const OUTAGE_MS_MAX = 60_000;

/** A system to benchmark. */
interface Candidate {
  readonly name: string;
  /** Number of clusters that run rounds concurrently. Most of a round is spent waiting. */
  readonly clusters: number;
  readonly start: () => Promise<FailoverSubject>;
}

const CANDIDATES: readonly Candidate[] = [
  { name: 'undermoon', clusters: 1, start: startUndermoon },
  { name: 'redis-2000', clusters: 2, start: () => startRedisSubject(2000) },
  { name: 'redis-15000', clusters: 4, start: () => startRedisSubject(15_000) },
];

/** Upper limits for undermoon's median and p99 outage, in milliseconds. */
const GOALS: Readonly<Record<FaultKind, { readonly p50: number; readonly p99: number }>> = {
  'host-killed': { p50: 1000, p99: 2000 },
  'host-frozen': { p50: 5000, p99: 5000 },
  'redis-killed': { p50: 7000, p99: 7000 },
};
const PLANNED_LONGEST_MS = 300;

/** Runs `bench failover` and returns its exit code: 1 when a goal is missed. */
export async function runFailover(command: FailoverCommand): Promise<number> {
  const { isJson, isBuilt, isWritten, rounds, only } = command;
  const chosen = CANDIDATES.filter(({ name }) => only.length === 0 || only.includes(name));
  if (chosen.length === 0) {
    throw new Error(`--only must be one of ${CANDIDATES.map(({ name }) => name).join(', ')}`);
  }
  if (isBuilt) {
    for (const name of ['undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy']) {
      note(`building ${name}`);
      buildApp(REPOSITORY, name);
    }
  }
  const subjects: SubjectResult[] = [];
  for (const candidate of chosen) subjects.push(await measureAll(candidate, rounds));
  const missedGoals = subjects
    .filter(({ name }) => name === 'undermoon')
    .flatMap((figures) => findMissedGoals(figures));
  const date = new Date().toISOString();
  const report = { date, machine: describeMachine(), rounds, subjects, missedGoals };
  process.stdout.write(isJson ? `${JSON.stringify(report, null, 2)}\n` : formatReport(report));
  if (isWritten) {
    writeMarkedTable('operations/reliability.md', 'bench failover', {
      ...report,
      section: buildSection(report),
    });
  }
  return missedGoals.length === 0 ? 0 : 1;
}

async function measureAll(candidate: Candidate, rounds: number): Promise<SubjectResult> {
  const count = Math.min(candidate.clusters, rounds);
  const parts = await Promise.all(
    Array.from({ length: count }, async (_, index) => {
      const subject = await candidate.start();
      try {
        return await measure(subject, Math.ceil((rounds - index) / count));
      } finally {
        await subject.stop();
      }
    }),
  );
  const planned = parts.map((part) => part.planned);
  return {
    name: parts[0]?.name ?? candidate.name,
    faults: FAULT_KINDS.map((kind) => ({
      kind,
      outagesMs: parts.flatMap(({ faults }) =>
        faults.flatMap((fault) => (fault.kind === kind ? fault.outagesMs : [])),
      ),
    })),
    planned: {
      errors: planned.reduce((sum, { errors }) => sum + errors, 0),
      longestMs: Math.max(...planned.map(({ longestMs }) => longestMs)),
    },
  };
}

async function measure(subject: FailoverSubject, rounds: number): Promise<SubjectResult> {
  const faults: FaultResult[] = [];
  for (const kind of FAULT_KINDS) {
    const outagesMs: (number | null)[] = [];
    for (let round = 0; round < rounds; round++) {
      const since = performance.now();
      const lost = await subject.injectFault(kind);
      const outageMs = await measureOutageMs(lost, since, OUTAGE_MS_MAX);
      outagesMs.push(outageMs);
      note(`${subject.name}, ${kind} ${round + 1} of ${rounds}: ${formatMs(outageMs)}`);
      await subject.heal();
    }
    faults.push({ kind, outagesMs });
  }
  return { name: subject.name, faults, planned: await measurePlanned(subject, rounds) };
}

async function measurePlanned(
  subject: FailoverSubject,
  rounds: number,
): Promise<SubjectResult['planned']> {
  const client = await openIoredis({ nodes: subject.addresses, protocol: 2 });
  const probe = startWriteProbe(client, 'planned', 5);
  const from = performance.now();
  for (let round = 0; round < rounds; round++) {
    await subject.switchOver();
    note(
      `${subject.name}, planned ${round + 1} of ${rounds}: ${probe.getErrors(from).length} errors`,
    );
  }
  await probe.stop();
  await client.close();
  return { errors: probe.getErrors(from).length, longestMs: probe.getMaxLatencyMs(from) };
}

function findMissedGoals({ faults, planned }: SubjectResult): string[] {
  const missed = faults.flatMap(({ kind, outagesMs }) => {
    const { p50, p99 } = GOALS[kind];
    const found = computePercentiles(outagesMs);
    return [
      ...(found.p50 <= p50 ? [] : [`${kind}: median ${formatMs(found.p50)}, goal ${p50} ms`]),
      ...(found.p99 <= p99 ? [] : [`${kind}: p99 ${formatMs(found.p99)}, goal ${p99} ms`]),
    ];
  });
  if (planned.errors > 0) missed.push(`planned: ${planned.errors} errors, goal 0`);
  if (planned.longestMs > PLANNED_LONGEST_MS) {
    missed.push(`planned: ${formatMs(planned.longestMs)}, goal ${PLANNED_LONGEST_MS} ms`);
  }
  return missed;
}

/** Computes percentiles. A round that timed out counts as infinitely long. */
function computePercentiles(outagesMs: readonly (number | null)[]): { p50: number; p99: number } {
  const { p50Ms, p99Ms } = summarizeTimings(outagesMs.map((ms) => ms ?? Number.POSITIVE_INFINITY));
  return { p50: p50Ms, p99: p99Ms };
}

function buildSection({ subjects, rounds }: FailoverReport): Section {
  const cell = (outagesMs: readonly (number | null)[]): string => {
    const { p50, p99 } = computePercentiles(outagesMs);
    return `${formatMs(p50)} / ${formatMs(p99)}`;
  };
  return {
    title: `Until writes succeed again, median / p99 of ${rounds} rounds`,
    head: ['', 'host killed', 'host frozen', 'Redis killed', 'planned: errors, longest write'],
    rows: subjects.map(({ name, faults, planned }) => [
      name,
      ...faults.map(({ outagesMs }) => cell(outagesMs)),
      `${planned.errors}, ${formatMs(planned.longestMs)}`,
    ]),
  };
}

function formatReport(report: FailoverReport): string {
  const missed = report.missedGoals.map((goal) => `missed: ${goal}\n`).join('');
  return `${renderText([buildSection(report)])}${missed}`;
}

function formatMs(ms: number | null): string {
  if (ms === null || !Number.isFinite(ms)) return `over ${OUTAGE_MS_MAX / 1000} s`;
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;
}

function note(text: string): void {
  process.stderr.write(`${text}\n`);
}
