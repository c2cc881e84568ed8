import type { GoalChecker } from '../goal-checker.ts';

/** The kinds of process whose idle cost is reported. */
export const KINDS = ['member', 'spare', 'coordinator', 'broker', 'Redis server'] as const;

export type Kind = (typeof KINDS)[number];

/** The idle cost of one installation, in percent of a core. */
export interface IdleRow {
  readonly title: string;
  readonly proxyCount: number;
  /** The mean of the processes of each kind. */
  readonly percent: Partial<Record<Kind, number>>;
  readonly totalPercent: number;
}

/** The goals for three proxies. Those of a coordinator and the broker grow in proportion to the number of proxies. */
const GOALS = [
  { kind: 'member', percent: 1.5, isShared: false },
  { kind: 'spare', percent: 0.5, isShared: false },
  { kind: 'coordinator', percent: 1.5, isShared: true },
  { kind: 'broker', percent: 1.5, isShared: true },
] as const;

/** Judges each kind of process. A coordinator and the broker may cost no more per proxy than in the previous row. */
export function checkIdleRows(rows: readonly IdleRow[], goals: Pick<GoalChecker, 'check'>): void {
  for (const [index, { title, proxyCount, percent }] of rows.entries()) {
    for (const { kind, percent: goal, isShared } of GOALS) {
      const previous = rows[index - 1];
      const perProxy = previous ? (previous.percent[kind] ?? 0) / previous.proxyCount : goal / 3;
      const measured = percent[kind];
      if (measured !== undefined)
        goals.check(`${kind} with ${title}`, measured, isShared ? perProxy * proxyCount : goal);
    }
  }
}
