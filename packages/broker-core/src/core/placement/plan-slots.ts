// Plans slot migrations when the masters of a cluster change.
//
// Every remaining master gets one slot plus a share of the rest in proportion to its weight, rounded to within one
// slot. The remainder from rounding down goes first to masters that already own more than their quota, which
// minimizes the number of migrated slots. For equal weights:
//
//     moved = sum of max(0, owned - floor) - min(remainder, masters with owned > floor)
//
// A master is either a source or a destination, never both. They are paired in order, which takes at most sources +
// destinations - 1 migrations.

import {
  countSlots,
  normalizeRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
} from '@undermoon/slots';

/** Slots to migrate from one master to another. Both are indexes into the list of masters. */
export interface SlotMigrationPlan {
  readonly source: number;
  readonly destination: number;
  readonly ranges: SlotRanges;
}

/** Selects whether a source gives up its lowest or its highest slots first. */
export type CutEnd = 'low' | 'high';

/**
 * Computes the number of slots that each master should own. Weights are integers, and weight 0 means no slots.
 * Throws `RangeError` if no master has a weight, or if more masters than slots do.
 */
export function computeSlotQuotas(owned: readonly number[], weights: readonly number[]): number[] {
  const masterCount = weights.filter((weight) => weight > 0).length;
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  if (masterCount === 0 || masterCount > SLOT_COUNT) {
    throw new RangeError(`cannot distribute ${SLOT_COUNT} slots across ${masterCount} masters`);
  }
  const shared = SLOT_COUNT - masterCount;
  const quotas = weights.map((weight) =>
    weight === 0 ? 0 : 1 + Math.floor((shared * weight) / total),
  );
  const leftOver = SLOT_COUNT - quotas.reduce((sum, quota) => sum + quota, 0);
  const keepsOne = (master: number): number =>
    (owned[master] ?? 0) > (quotas[master] ?? 0) ? 1 : 0;
  const remainder = (master: number): number => (shared * (weights[master] ?? 0)) % total;
  const favoured = weights
    .map((_, master) => master)
    .filter((master) => remainder(master) > 0)
    .toSorted(
      (left, right) =>
        keepsOne(right) - keepsOne(left) || remainder(right) - remainder(left) || left - right,
    )
    .slice(0, leftOver);
  for (const master of favoured) quotas[master] = (quotas[master] ?? 0) + 1;
  return quotas;
}

/** Plans the moves that bring every master to its quota. `owned` and `quotas` must have the same slot total. */
export function planMigrations(
  owned: readonly SlotRanges[],
  quotas: readonly number[],
  cutEnd: CutEnd,
): SlotMigrationPlan[] {
  const moves: SlotMigrationPlan[] = [];
  const deficits = owned.map((ranges, master) => (quotas[master] ?? 0) - countSlots(ranges));
  let destination = findNextDeficit(deficits, 0);
  for (const [source, ranges] of owned.entries()) {
    let surplus = -(deficits[source] ?? 0);
    let rest = ranges;
    while (surplus > 0 && destination < deficits.length) {
      const deficit = deficits[destination] ?? 0;
      const count = Math.min(surplus, deficit);
      const cut = cutSlots(rest, count, cutEnd);
      moves.push({ source, destination, ranges: cut.taken });
      rest = cut.rest;
      surplus -= count;
      deficits[destination] = deficit - count;
      if (deficit === count) destination = findNextDeficit(deficits, destination + 1);
    }
  }
  return moves;
}

function findNextDeficit(deficits: readonly number[], from: number): number {
  let master = from;
  while (master < deficits.length && (deficits[master] ?? 0) <= 0) master++;
  return master;
}

/** Takes `count` slots from one end of `ranges`, which must contain at least that many. */
function cutSlots(
  ranges: SlotRanges,
  count: number,
  end: CutEnd,
): { readonly taken: SlotRanges; readonly rest: SlotRanges } {
  const rest = [...ranges];
  const taken: SlotRange[] = [];
  for (let left = count; left > 0;) {
    const range = end === 'low' ? rest.shift() : rest.pop();
    if (range === undefined) throw new Error('cannot take more slots than the ranges contain');
    const [start, last] = range;
    const length = last - start + 1;
    if (length <= left) {
      taken.push(range);
      left -= length;
    } else if (end === 'low') {
      taken.push([start, start + left - 1]);
      rest.unshift([start + left, last]);
      left = 0;
    } else {
      taken.push([last - left + 1, last]);
      rest.push([start, last - left]);
      left = 0;
    }
  }
  return { taken: normalizeRanges(taken) ?? [], rest };
}
