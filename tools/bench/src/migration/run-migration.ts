import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describeMachine, type Machine } from '../machine.ts';
import { buildProxy, REPOSITORY } from '../programs.ts';
import { renderMarkdown, renderText } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { withMigrationPart } from './page-part.ts';
import { CLIENT_GOALS, DATA_SETS, type MoveFigures, type MoveSubject } from './subject.ts';
import { findSubjects } from './subjects.ts';

/** What `bench migration` is told. */
export interface MigrationCommand {
  readonly isJson: boolean;
  readonly isWritten: boolean;
  readonly rounds: number;
  /** Names of subjects and data sets; empty: all. */
  readonly only: readonly string[];
}

interface Row {
  readonly data: string;
  readonly subject: string;
  readonly title: string;
  readonly rounds: readonly MoveFigures[];
}

interface MigrationReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rows: readonly Row[];
  readonly missedGoals: readonly string[];
}

/** How many times as fast as another subject ours has to be, for a data set. */
const GOALS: readonly { own: string; other: string; data: string; times: number }[] = [
  { own: 'undermoon', other: 'reshard', data: 'small', times: 5 },
  { own: 'undermoon', other: 'reshard', data: 'large', times: 4 },
  { own: 'undermoon-valkey', other: 'valkey', data: 'small', times: 1 },
];

/** Runs `bench migration` and returns its exit code: 1 when a goal is missed. */
export async function runMigration(command: MigrationCommand): Promise<number> {
  const { isJson, isWritten, rounds, only } = command;
  const isWanted = (names: readonly { readonly name: string }[], name: string): boolean =>
    !names.some((one) => only.includes(one.name)) || only.includes(name);
  const all = findSubjects();
  const unknown = only.find((name) => ![...all, ...DATA_SETS].some((one) => one.name === name));
  if (unknown !== undefined) throw new Error(`--only: there is no ${unknown}`);
  const subjects = all.filter(({ name }) => isWanted(all, name));
  buildProxy(REPOSITORY);
  const rows: Row[] = [];
  for (const data of DATA_SETS.filter(({ name }) => isWanted(DATA_SETS, name))) {
    const taking = subjects.filter((subject) => subject.only?.includes(data.name) ?? true);
    const figures = new Map<MoveSubject, MoveFigures[]>(taking.map((subject) => [subject, []]));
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
  const missedGoals = [...missedBy(rows), ...rows.flatMap(missedByClients)];
  const report = { date: new Date().toISOString(), machine: describeMachine(), rows, missedGoals };
  process.stdout.write(isJson ? `${JSON.stringify(report, null, 2)}\n` : textOf(report));
  if (isWritten) write(report);
  return missedGoals.length === 0 ? 0 : 1;
}

const secondsOf = ({ rounds }: Row): number => median(rounds.map(({ elapsed }) => elapsed));

function missedBy(rows: readonly Row[]): string[] {
  const rowOf = (data: string, subject: string): Row | undefined =>
    rows.find((row) => row.data === data && row.subject === subject);
  return GOALS.flatMap(({ own, other, data, times }) => {
    const [ours, theirs] = [rowOf(data, own), rowOf(data, other)];
    if (ours === undefined || theirs === undefined) return [];
    const found = secondsOf(theirs) / secondsOf(ours);
    if (found >= times) return [];
    return [`${data}: ${own} is ${found.toFixed(2)} times as fast as ${other}, goal ${times}`];
  });
}

/** What the clients of all rounds saw: medians, but the longest request and hold, and all errors and redirections. */
interface Seen {
  readonly rps: number;
  readonly share: number;
  readonly p99Ms: number;
  readonly timesP99: number;
  /** With its redirection, and the connection to the new owner. */
  readonly longestMs: number;
  /** Null: it is not known. */
  readonly heldMs: number | null;
  readonly errors: number;
  readonly redirections: number;
}

function seenIn({ rounds }: Row): Seen | null {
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

function missedByClients(row: Row): string[] {
  const seen = row.subject === 'undermoon' ? seenIn(row) : null;
  if (seen === null) return [];
  const { share, timesP99, heldMs, errors, redirections } = seen;
  const checks: readonly (readonly [boolean, string])[] = [
    [share >= CLIENT_GOALS.shareOfThroughput, `clients keep ${(100 * share).toFixed(1)} %`],
    [timesP99 <= CLIENT_GOALS.timesP99, `p99 is ${timesP99.toFixed(2)} times that of before`],
    [heldMs !== null && heldMs <= CLIENT_GOALS.heldMs, `commands are held for ${heldMs} ms`],
    [errors === 0, `${errors} errors`],
    [redirections === 0, `${redirections} extra redirections`],
  ];
  return checks.flatMap(([isMet, text]) => (isMet ? [] : [`${row.data}: ${text}`]));
}

const CLIENT_HEAD = [
  'requests/s (of before)',
  'p99 (times before)',
  'longest request',
  'longest hold',
  'errors',
  'extra redirections',
];

function clientCells(row: Row): readonly string[] {
  const seen = seenIn(row);
  if (seen === null) return [];
  return [
    `${seen.rps.toFixed(0)} (${(100 * seen.share).toFixed(0)} %)`,
    `${seen.p99Ms.toFixed(1)} ms (${seen.timesP99.toFixed(1)})`,
    `${seen.longestMs.toFixed(0)} ms`,
    seen.heldMs === null ? '' : `${seen.heldMs} ms`,
    `${seen.errors}`,
    `${seen.redirections}`,
  ];
}

function sectionsOf({ rows }: MigrationReport): readonly Section[] {
  const cpuOf = ({ rounds }: Row): string =>
    [
      rounds.map(({ sourceCpu }) => sourceCpu),
      rounds.map(({ destinationCpu }) => destinationCpu),
      rounds.map(({ moverCpu }) => moverCpu),
    ]
      .map((seconds) => median(seconds).toFixed(1))
      .join(' + ');
  return DATA_SETS.map(({ name, title, clients }) => ({
    title: `Half of ${title} moved to an empty server`,
    head: [
      '',
      'seconds',
      'CPU seconds: source + destination + program that moves',
      ...(clients === undefined ? [] : CLIENT_HEAD),
    ],
    rows: rows
      .filter(({ data }) => data === name)
      .map((row) => [row.title, secondsOf(row).toFixed(1), cpuOf(row), ...clientCells(row)]),
  })).filter((section) => section.rows.length > 0);
}

function textOf(report: MigrationReport): string {
  const missed = report.missedGoals.map((goal) => `missed: ${goal}\n`).join('');
  return `${renderText(sectionsOf(report))}${missed}`;
}

function write(report: MigrationReport): void {
  const file = path.join(REPOSITORY, 'docs', 'internals/benchmarks.md');
  const { cpu, cores, kernel } = report.machine;
  const rounds = report.rows[0]?.rounds.length ?? 0;
  const about = `Medians of ${rounds} rounds in turn, on ${report.date.slice(0, 10)}: ${cpu}, ${cores} cores, Linux ${kernel}. \`pnpm bench migration --write\` wrote this part.`;
  const part = `${renderMarkdown(sectionsOf(report))}\n${about}\n`;
  writeFileSync(file, withMigrationPart(readFileSync(file, 'utf8'), part));
  execFileSync('pnpm', ['exec', 'oxfmt', file], { cwd: REPOSITORY, stdio: 'ignore' });
}

function note(text: string): void {
  process.stderr.write(`${text}\n`);
}
