import { GoalChecker } from '../goal-checker.ts';
import { describeMachine, type Machine } from '../machine.ts';
import { buildProxy, REPOSITORY } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { CLIENT_GOALS, DATA_SETS, type MigrationResult, type MigrationSubject } from './subject.ts';
import { findSubjects } from './subjects.ts';

/** Options of `bench migration`. */
export interface MigrationCommand {
  readonly isJson: boolean;
  readonly rounds: number;
  /** Names of the subjects and data sets to run. Empty selects all. */
  readonly only: readonly string[];
}

interface Row {
  readonly data: string;
  readonly subject: string;
  readonly title: string;
  readonly rounds: readonly MigrationResult[];
}

interface MigrationReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rows: readonly Row[];
  readonly missedGoals: readonly string[];
}

/** Required speedups over other subjects, per data set. */
const GOALS: readonly { own: string; other: string; data: string; times: number }[] = [
  { own: 'undermoon', other: 'reshard', data: 'small', times: 5 },
  { own: 'undermoon', other: 'reshard', data: 'large', times: 4 },
  { own: 'undermoon-valkey', other: 'valkey', data: 'small', times: 1 },
];

/** Runs `bench migration` and returns its exit code: 1 for a regression or an error. */
export async function runMigration(command: MigrationCommand): Promise<number> {
  const { isJson, rounds, only } = command;
  const isSelected = (names: readonly { readonly name: string }[], name: string): boolean =>
    !names.some((one) => only.includes(one.name)) || only.includes(name);
  const all = findSubjects();
  const unknown = only.find((name) => ![...all, ...DATA_SETS].some((one) => one.name === name));
  if (unknown !== undefined) throw new Error(`--only: unknown name ${unknown}`);
  const subjects = all.filter(({ name }) => isSelected(all, name));
  buildProxy(REPOSITORY);
  const rows: Row[] = [];
  for (const data of DATA_SETS.filter(({ name }) => isSelected(DATA_SETS, name))) {
    const participants = subjects.filter((subject) => subject.only?.includes(data.name) ?? true);
    const figures = new Map<MigrationSubject, MigrationResult[]>(
      participants.map((subject) => [subject, []]),
    );
    for (let round = 1; round <= rounds; round++) {
      for (const [subject, found] of figures) {
        const one = await subject.move(data);
        found.push(one);
        note(`${data.name}, ${subject.name} ${round} of ${rounds}: ${one.elapsed.toFixed(1)} s`);
      }
    }
    for (const [{ name, title }, found] of figures) {
      rows.push({ data: data.name, subject: name, title, rounds: found });
    }
  }
  const goals = new GoalChecker('migration');
  checkSpeeds(rows, goals);
  for (const row of rows) checkClients(row, goals);
  const report = {
    date: new Date().toISOString(),
    machine: describeMachine(),
    rows,
    missedGoals: goals.missed,
  };
  process.stdout.write(
    isJson ? `${JSON.stringify(report, null, 2)}\n` : renderMarkdown(buildSections(report)),
  );
  return goals.finish();
}

const getMedianSeconds = ({ rounds }: Row): number => median(rounds.map(({ elapsed }) => elapsed));

function checkSpeeds(rows: readonly Row[], goals: GoalChecker): void {
  const findRow = (data: string, subject: string): Row | undefined =>
    rows.find((row) => row.data === data && row.subject === subject);
  for (const { own, other, data, times } of GOALS) {
    const [ours, theirs] = [findRow(data, own), findRow(data, other)];
    if (ours === undefined || theirs === undefined) continue;
    goals.check(
      `${data}: ${own} ÷ ${other}`,
      getMedianSeconds(ours) / getMedianSeconds(theirs),
      1 / times,
    );
  }
}

/**
 * Client statistics over all rounds: medians of rates and p99, maxima of durations, and totals of errors and
 * redirections.
 */
interface ClientSummary {
  readonly rps: number;
  readonly share: number;
  readonly p99Ms: number;
  readonly timesP99: number;
  /** Includes the redirection and connecting to the new owner. */
  readonly longestMs: number;
  /** Longest handover pause, or `null` if the subject does not report it. */
  readonly heldMs: number | null;
  readonly errors: number;
  readonly redirections: number;
}

function summarizeClients({ rounds }: Row): ClientSummary | null {
  const all = rounds.flatMap(({ clients }) => clients ?? []);
  if (all.length === 0) return null;
  const held = all.flatMap(({ heldMs }) => heldMs);
  return {
    rps: median(all.map(({ during }) => during.rps)),
    share: median(all.map(({ before, during }) => during.rps / before.rps)),
    p99Ms: median(all.map(({ during }) => during.p99Ms)),
    timesP99: median(all.map(({ before, during }) => during.p99Ms / before.p99Ms)),
    longestMs: Math.max(...all.map(({ during }) => during.longestMs)),
    heldMs: held.length === 0 ? null : Math.max(...held),
    errors: all.reduce((sum, { during }) => sum + during.errors, 0),
    redirections: all.reduce((sum, { during }) => sum + during.extraRedirections, 0),
  };
}

function checkClients(row: Row, goals: GoalChecker): void {
  const summary = row.subject === 'undermoon' ? summarizeClients(row) : null;
  if (summary === null) return;
  const { share, timesP99, heldMs, errors, redirections } = summary;
  const { data } = row;
  goals.check(`${data}: slowdown`, 1 / share, 1 / CLIENT_GOALS.shareOfThroughput);
  goals.check(`${data}: p99 ÷ baseline`, timesP99, CLIENT_GOALS.timesP99);
  goals.check(`${data}: pause in ms`, heldMs ?? Number.NaN, CLIENT_GOALS.heldMs, 0);
  goals.requireNone(`${data}: errors`, errors);
  goals.requireNone(`${data}: extra redirections`, redirections);
}

const CLIENT_HEAD = [
  'requests/s (% of baseline)',
  'p99 (× baseline)',
  'longest request',
  'longest pause',
  'errors',
  'extra redirections',
];

function clientCells(row: Row): readonly string[] {
  const summary = summarizeClients(row);
  if (summary === null) return [];
  return [
    `${summary.rps.toFixed(0)} (${(100 * summary.share).toFixed(0)} %)`,
    `${summary.p99Ms.toFixed(1)} ms (${summary.timesP99.toFixed(1)})`,
    `${summary.longestMs.toFixed(0)} ms`,
    summary.heldMs === null ? '' : `${summary.heldMs} ms`,
    `${summary.errors}`,
    `${summary.redirections}`,
  ];
}

function buildSections({ rows }: MigrationReport): readonly Section[] {
  const formatCpu = ({ rounds }: Row): string =>
    [
      rounds.map(({ sourceCpu }) => sourceCpu),
      rounds.map(({ destinationCpu }) => destinationCpu),
      rounds.map(({ migratorCpu }) => migratorCpu),
    ]
      .map((seconds) => median(seconds).toFixed(1))
      .join(' + ');
  return DATA_SETS.map(({ name, title, clients }) => ({
    title: `Half of ${title} moved to an empty server`,
    head: [
      '',
      'seconds',
      'CPU seconds: source + destination + migration tool',
      ...(clients === undefined ? [] : CLIENT_HEAD),
    ],
    rows: rows
      .filter(({ data }) => data === name)
      .map((row) => [
        row.title,
        getMedianSeconds(row).toFixed(1),
        formatCpu(row),
        ...clientCells(row),
      ]),
  })).filter((section) => section.rows.length > 0);
}

function note(text: string): void {
  process.stderr.write(`${text}\n`);
}
