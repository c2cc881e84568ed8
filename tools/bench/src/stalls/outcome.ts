import { DEFAULT_FAILURE_TIMEOUT_MS } from '@undermoon/cluster-meta';
import type { Section } from '../report.ts';
import type { StallKind } from './plan.ts';
import type { Observation } from './strict-clients.ts';
import type { Reactions } from './subjects.ts';

/** The effects of one stall, or of the time next to busy processes. */
export interface Outcome extends Observation, Reactions {
  readonly kind: StallKind | 'busy';
  /** A value of `performance.now()`. */
  readonly startedAt: number;
}

const COUNTERS = [
  ['failovers', 'failovers'],
  ['fullSyncs', 'full syncs'],
  ['lostWrites', 'lost writes'],
  ['replacements', 'replaced servers'],
  ['elections', 'broker elections'],
] as const;

const TITLES: Partial<Record<Outcome['kind'], string>> = {
  command: 'Commands of 4 to 12 s',
  long: 'Stalls of 30 s',
  busy: 'Runs next to eight busy processes',
};

/** Error replies to a command that no server has received. */
const NOT_SENT = /: (CLUSTERDOWN|MOVED|TRYAGAIN|NOREPLICAS)\b/;

/** Lists how an outcome misses the goal: nothing but latency, or after a long stall, one failover that fails only writes in flight. */
export function listViolations(outcome: Outcome, isAsync: boolean): string[] {
  const isLong = outcome.kind === 'long';
  // `null` allows any number. A former master needs a full sync if it has writes that its successor lacks.
  const goals = isLong
    ? {
        failovers: 1,
        fullSyncs: null,
        lostWrites: isAsync ? null : 0,
        replacements: 0,
        elections: null,
      }
    : { failovers: 0, fullSyncs: 0, lostWrites: 0, replacements: 0, elections: 0 };
  const failoverAt = outcome.startedAt + DEFAULT_FAILURE_TIMEOUT_MS;
  const errors = outcome.errors
    .filter(
      ({ isWrite, startedAt, text }) =>
        !isLong || !isWrite || startedAt > failoverAt || NOT_SENT.test(text),
    )
    .map(({ text }) => text);
  return [
    ...COUNTERS.filter(([name]) => goals[name] !== null && outcome[name] !== goals[name]).map(
      ([name, label]) => `${label}: ${outcome[name]}`,
    ),
    ...[...new Set(errors)].map(
      (text) => `${errors.filter((other) => other === text).length} × ${text}`,
    ),
  ];
}

/** Builds one table for each length of stall, with a column for each system. */
export function buildSections(systems: ReadonlyMap<string, readonly Outcome[]>): Section[] {
  const getTitle = ({ kind }: Outcome): string => TITLES[kind] ?? 'Stalls of 0.3 to 4 s';
  return [...new Set([...systems.values()].flat().map(getTitle))].map((title) => {
    const columns = [...systems.values()].map((all) =>
      all.filter((each) => getTitle(each) === title),
    );
    const sum = (count: (outcome: Outcome) => number): string[] =>
      columns.map((column) => `${column.reduce((total, each) => total + count(each), 0)}`);
    const pauses = columns.map((column) => Math.max(0, ...column.map(({ pauseMs }) => pauseMs)));
    return {
      title,
      head: ['', ...systems.keys()],
      rows: [
        ['number', ...sum(() => 1)],
        ['client errors', ...sum(({ errors }) => errors.length)],
        ...COUNTERS.map(([name, label]) => [label, ...sum((each) => each[name])]),
        ['slowest command', ...pauses.map((ms) => `${(ms / 1000).toFixed(1)} s`)],
      ],
    };
  });
}
