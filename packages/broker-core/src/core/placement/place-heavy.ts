/** A master that may receive heavy slots. */
export interface Bin {
  /** The load above the highest tolerated one; negative while there is room. */
  readonly excess: number;
  readonly weight: number;
  readonly freeBytes: number;
}

/** The master that gives up heavy slots. */
export interface HeavySource extends Omit<Bin, 'freeBytes'> {
  /** The load of its other slots, which can be spread afterwards in parts of any size. */
  readonly lightLoad: number;
}

/** Enough to try every placement of six slots on four masters. Beyond that, the best one so far is used. */
const STEPS_MAX = 10_000;

/**
 * Places the heavy slots of one master by branch and bound. It minimizes, in this order: the highest excess that light
 * slots cannot remove, the light load that has to move, and the number of moves.
 * @param slots Heaviest first, so that the first placement tried is the greedy one (first fit decreasing).
 * @returns For each slot, the index of its bin, or `undefined` if it stays.
 */
export function placeHeavySlots(
  slots: readonly { readonly load: number; readonly bytes: number }[],
  source: HeavySource,
  destinations: readonly Bin[],
): readonly (number | undefined)[] {
  const bins = destinations.map((bin, index) => ({ ...bin, index }));
  let best = { peak: Infinity, left: 0, count: 0, placement: [] as (number | undefined)[] };
  let steps = 0;
  const search = (placement: (number | undefined)[], excess: number, binPeak: number): void => {
    if (binPeak > best.peak || ++steps > STEPS_MAX) return;
    const peak = Math.max(binPeak, (excess - source.lightLoad) / source.weight);
    const left = Math.max(0, excess);
    const count = placement.filter((bin) => bin !== undefined).length;
    if ((peak - best.peak || left - best.left || count - best.count) < 0)
      best = { peak, left, count, placement };
    const slot = slots[placement.length];
    if (slot === undefined || left === 0) return;
    const tryBin = (bin: Bin & { index: number }): void => {
      const { index } = bin;
      const level = (bin.excess + slot.load) / bin.weight;
      if (bin.freeBytes < slot.bytes || level >= excess / source.weight) return;
      bins[index] = {
        ...bin,
        excess: bin.excess + slot.load,
        freeBytes: bin.freeBytes - slot.bytes,
      };
      search([...placement, index], excess - slot.load, Math.max(binPeak, level));
      bins[index] = bin;
    };
    bins.filter((bin) => bin.excess + slot.load <= 0).forEach(tryBin);
    search([...placement, undefined], excess, binPeak);
    bins.filter((bin) => bin.excess + slot.load > 0).forEach(tryBin);
  };
  search([], source.excess, 0);
  return best.placement;
}
