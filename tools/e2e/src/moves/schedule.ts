import { until } from '@undermoon/testkit';
import { factsOf, fillServer } from './key-facts.ts';
import { type FieldOptions, MoveField, newName, type PlannedMove } from './move-field.ts';

/** A sequence of events that a move of slots has to bear. */
export interface Schedule {
  readonly name: string;
  readonly title: string;
  readonly field?: Partial<FieldOptions>;
  /** Throws when a promise is broken. `scale`: how much data, 1 is little. A text is the reason why it is not played. */
  readonly run: ((field: MoveField, scale: number) => Promise<void>) | string;
}

export interface ScheduleResult {
  readonly name: string;
  readonly title: string;
  readonly outcome: 'passed' | 'failed' | 'not covered';
  readonly seconds: number;
  /** What went wrong, why it is not covered, or what was counted. */
  readonly reason: string;
}

/** The part of the slots that most schedules move, with its number. */
export const LAST_QUARTER = 3;
export const isInLastQuarter = (slot: number): boolean => slot >= 12_288;
const KEYS = 12_000;
const SWEPT_MS_MAX = 30_000;

/** Plays a schedule with servers and proxies of its own. */
export async function playSchedule(schedule: Schedule, scale: number): Promise<ScheduleResult> {
  const { name, title, run } = schedule;
  if (typeof run === 'string') {
    return { name, title, outcome: 'not covered', seconds: 0, reason: run };
  }
  return resultOf(schedule, async () => {
    const field = await MoveField.start({ proxies: 2, ...schedule.field });
    try {
      await run(field, scale);
      return '';
    } finally {
      await field.stop();
    }
  });
}

/** `play` throws when a promise is broken, and may return what is worth telling. */
export async function resultOf(
  { name, title }: Pick<Schedule, 'name' | 'title'>,
  play: () => Promise<string>,
): Promise<ScheduleResult> {
  const since = performance.now();
  const secondsSince = (): number => Math.round((performance.now() - since) / 100) / 10;
  try {
    const reason = await play();
    return { name, title, outcome: 'passed', seconds: secondsSince(), reason };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return { name, title, outcome: 'failed', seconds: secondsSince(), reason };
  }
}

/** Throws with this text unless it is so. */
export function demand(isSo: boolean, text: string): asserts isSo {
  if (!isSo) throw new Error(text);
}

/** Fills the first server and begins to move the last quarter to the second one; the copy stands still in its middle. */
export async function beginHeldMove(field: MoveField, to = 1): Promise<HeldMove> {
  const name = newName();
  await fillServer(field, 0, { name, count: KEYS });
  const all = await factsOf(field, 0, isInLastQuarter);
  // Others are being written to.
  const facts = new Map([...all].filter(([key]) => key.startsWith(name)));
  const { move, relay } = await field.planAndHold(LAST_QUARTER, to);
  return { name, facts, move, goOn: () => relay.thaw() };
}

export interface HeldMove {
  /** What the names of its keys begin with. */
  readonly name: string;
  /** What the source had in the slots that move. */
  readonly facts: ReadonlyMap<string, string>;
  readonly move: PlannedMove;
  readonly goOn: () => void;
}

/** Awaits that the server of a proxy has no key of the last quarter any more. */
export async function untilSwept(field: MoveField, index: number): Promise<void> {
  await until(
    'the source has deleted what it gave away',
    async () => (await factsOf(field, index, isInLastQuarter)).size === 0,
    { timeoutMs: SWEPT_MS_MAX },
  );
}
