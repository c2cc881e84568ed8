import { openIoredis } from '@undermoon/e2e/ioredis-client';
import { startWriteProbe } from '@undermoon/e2e/writers';
import { describeMachine, type Machine } from '../machine.ts';
import { writeMarkedTable } from '../marked-table.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import { renderText } from '../render.ts';
import type { Section } from '../report.ts';
import { startRedisSubject } from './redis-cluster.ts';
import { FAULT_KINDS, type FailoverSubject, type FaultKind } from './subject.ts';
import { timingOf } from './timing.ts';
import { startUndermoon } from './undermoon-cluster.ts';
import { writesAgainMs } from './write-again.ts';

/** What `bench failover` is told. */
export interface FailoverCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly isWritten: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
}

/** What became of one kind of fault. */
interface FaultFigures {
  readonly kind: FaultKind;
  /** Milliseconds until a write was taken again, of each round; null: not within the limit. */
  readonly outagesMs: readonly (number | null)[];
}

interface SubjectFigures {
  readonly name: string;
  readonly faults: readonly FaultFigures[];
  /** Over all planned moves. */
  readonly planned: { readonly errors: number; readonly longestMs: number };
}

/** The whole of a run, as `--json` prints it. */
interface FailoverReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rounds: number;
  readonly subjects: readonly SubjectFigures[];
  readonly missedGoals: readonly string[];
}

const OUTAGE_MS_MAX = 60_000;

/** What is measured. */
interface Candidate {
  readonly name: string;
  /** The rounds are shared by so many clusters at the same time: most of theirs is spent waiting. */
  readonly clusters: number;
  readonly start: () => Promise<FailoverSubject>;
}

const CANDIDATES: readonly Candidate[] = [
  { name: 'undermoon', clusters: 1, start: startUndermoon },
  { name: 'redis-2000', clusters: 2, start: () => startRedisSubject(2000) },
  { name: 'redis-15000', clusters: 4, start: () => startRedisSubject(15_000) },
];

/** Of undermoon: the most that the median and the 99th percentile may be, in milliseconds. */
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
    throw new Error(`--only: one of ${CANDIDATES.map(({ name }) => name).join(', ')}`);
  }
  if (isBuilt) {
    for (const name of ['undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy']) {
      note(`building ${name}`);
      buildApp(REPOSITORY, name);
    }
  }
  const subjects: SubjectFigures[] = [];
  for (const candidate of chosen) subjects.push(await measureAll(candidate, rounds));
  const missedGoals = subjects
    .filter(({ name }) => name === 'undermoon')
    .flatMap((figures) => missedBy(figures));
  const date = new Date().toISOString();
  const report = { date, machine: describeMachine(), rounds, subjects, missedGoals };
  process.stdout.write(isJson ? `${JSON.stringify(report, null, 2)}\n` : textOf(report));
  if (isWritten) {
    writeMarkedTable('operations/reliability.md', 'bench failover', {
      ...report,
      section: sectionOf(report),
    });
  }
  return missedGoals.length === 0 ? 0 : 1;
}

async function measureAll(candidate: Candidate, rounds: number): Promise<SubjectFigures> {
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

async function measure(subject: FailoverSubject, rounds: number): Promise<SubjectFigures> {
  const faults: FaultFigures[] = [];
  for (const kind of FAULT_KINDS) {
    const outagesMs: (number | null)[] = [];
    for (let round = 0; round < rounds; round++) {
      const since = performance.now();
      const lost = await subject.strike(kind);
      const outageMs = await writesAgainMs(lost, since, OUTAGE_MS_MAX);
      outagesMs.push(outageMs);
      note(`${subject.name}, ${kind} ${round + 1} of ${rounds}: ${shownMs(outageMs)}`);
      await subject.heal();
    }
    faults.push({ kind, outagesMs });
  }
  return { name: subject.name, faults, planned: await measurePlanned(subject, rounds) };
}

async function measurePlanned(
  subject: FailoverSubject,
  rounds: number,
): Promise<SubjectFigures['planned']> {
  const client = await openIoredis({ nodes: subject.addresses, protocol: 2 });
  const probe = startWriteProbe(client, 'planned', 5);
  const from = performance.now();
  for (let round = 0; round < rounds; round++) {
    await subject.moveOnPurpose();
    note(
      `${subject.name}, planned ${round + 1} of ${rounds}: ${probe.getErrors(from).length} errors`,
    );
  }
  await probe.stop();
  await client.close();
  return { errors: probe.getErrors(from).length, longestMs: probe.getMaxLatencyMs(from) };
}

function missedBy({ faults, planned }: SubjectFigures): string[] {
  const missed = faults.flatMap(({ kind, outagesMs }) => {
    const { p50, p99 } = GOALS[kind];
    const found = figuresOf(outagesMs);
    return [
      ...(found.p50 <= p50 ? [] : [`${kind}: median ${shownMs(found.p50)}, goal ${p50} ms`]),
      ...(found.p99 <= p99 ? [] : [`${kind}: p99 ${shownMs(found.p99)}, goal ${p99} ms`]),
    ];
  });
  if (planned.errors > 0) missed.push(`planned: ${planned.errors} errors, goal 0`);
  if (planned.longestMs > PLANNED_LONGEST_MS) {
    missed.push(`planned: ${shownMs(planned.longestMs)}, goal ${PLANNED_LONGEST_MS} ms`);
  }
  return missed;
}

/** A round that never ended is the longest. */
function figuresOf(outagesMs: readonly (number | null)[]): { p50: number; p99: number } {
  const { p50Ms, p99Ms } = timingOf(outagesMs.map((ms) => ms ?? Number.POSITIVE_INFINITY));
  return { p50: p50Ms, p99: p99Ms };
}

function sectionOf({ subjects, rounds }: FailoverReport): Section {
  const cell = (outagesMs: readonly (number | null)[]): string => {
    const { p50, p99 } = figuresOf(outagesMs);
    return `${shownMs(p50)} / ${shownMs(p99)}`;
  };
  return {
    title: `Until writes succeed again, median / p99 of ${rounds} rounds`,
    head: ['', 'host killed', 'host frozen', 'Redis killed', 'planned: errors, longest write'],
    rows: subjects.map(({ name, faults, planned }) => [
      name,
      ...faults.map(({ outagesMs }) => cell(outagesMs)),
      `${planned.errors}, ${shownMs(planned.longestMs)}`,
    ]),
  };
}

function textOf(report: FailoverReport): string {
  const missed = report.missedGoals.map((goal) => `missed: ${goal}\n`).join('');
  return `${renderText([sectionOf(report)])}${missed}`;
}

function shownMs(ms: number | null): string {
  if (ms === null || !Number.isFinite(ms)) return `over ${OUTAGE_MS_MAX / 1000} s`;
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;
}

function note(text: string): void {
  process.stderr.write(`${text}\n`);
}
