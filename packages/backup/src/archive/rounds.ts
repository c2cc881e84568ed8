import { groupBy } from '@undermoon/runtime';
import { SLOT_COUNT, subtractRanges, type SlotRanges } from '@undermoon/slots';

import { CLOCK_SKEW_MAX_MS } from '../time.ts';
import type { IndexEntry, Mark } from './layout.ts';

/** Points that are further apart have a gap between them. */
export const GAP_MS = 5000;
export const ALL_SLOTS: SlotRanges = [[0, SLOT_COUNT - 1]];

type Instant = Pick<Mark, 'sequence' | 'time'>;

/** Checks that there is neither a gap nor a change of the servers' clocks between two rounds. */
export function isContinuous(before: Instant, after: Instant): boolean {
  const [elapsedMs, shownMs] = [after.sequence - before.sequence, after.time - before.time];
  return shownMs <= GAP_MS && Math.abs(shownMs - elapsedMs) <= CLOCK_SKEW_MAX_MS;
}

/** Like `isContinuous`, for the end of one index and the start of another. */
export function isFollowedBy({ last, lastTime }: IndexEntry, next: IndexEntry): boolean {
  return isContinuous(
    { sequence: last, time: lastTime },
    { sequence: next.first, time: next.firstTime },
  );
}

/** Splits the marks of an index into its rounds, oldest first. */
export function listRounds(marks: readonly Mark[]): Mark[][] {
  return [...groupBy(marks, ({ sequence }) => sequence).values()];
}

/** A round is a point if this is empty. */
export function findMissingSlots(round: readonly Pick<Mark, 'slots'>[]): SlotRanges {
  return round.reduce((missing, { slots }) => subtractRanges(missing, slots), ALL_SLOTS);
}
