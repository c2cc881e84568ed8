// Plans slot migrations that even out a measured load, such as memory or traffic.
//
// A master's target is its share of the total by weight, or its heaviest slot if that is more. Only masters that
// exceed their share by more than the threshold give up slots. The optimal assignment is NP-hard (multiprocessor
// scheduling), so masters are relieved one by one. A master's heavy slots are placed first (`place-heavy.ts`), unless
// the result is better or cheaper without that. Then a greedy algorithm repeats two steps:
//
// 1. Move the contiguous run of slots that best fills the master with the most capacity below its share.
// 2. If no slot fits anywhere, move one heavy slot to a master that makes way for it by giving up its own slots. This
//    is kept only if both masters end up clearly below the previous load of the source.
//
// Every move lowers the higher load per weight of its two masters.
// Further invariants: the highest load per weight never rises, a slot moves at most once, a source keeps at least one slot,
// and a master gets no more slots once it has given up some, so the migrations form no cycle.

import { listSlots, normalizeRanges, type SlotRanges } from '@undermoon/slots';
import { placeHeavySlots } from './place-heavy.ts';
import type { SlotMigrationPlan } from './plan-slots.ts';

/** The input of `planLoad`. */
export interface LoadProblem {
  readonly masters: readonly {
    readonly ranges: SlotRanges;
    /** Positive. */
    readonly weight: number;
    /** How many more bytes the master may receive. `Infinity` for no limit. */
    readonly freeBytes: number;
  }[];
  /** The quantity to even out, per slot. */
  readonly loads: Float64Array;
  /** The size of each slot. */
  readonly bytes: Float64Array;
  /** The tolerated excess, as a fraction of a master's target. */
  readonly threshold: number;
  /** An excess up to this is tolerated too, because it may be a measurement error. */
  readonly noise: number;
}

/** A master that stays above its share. */
export type LoadBlocker = { readonly master: number } &
  /** No slot can be moved with a gain. `slot` is its heaviest. */
  (
    | { readonly reason: 'slot'; readonly slot: number }
    /** The other masters lack the memory, or it could be relieved further once this plan has been carried out. */
    | { readonly reason: 'memory' | 'needs-another-plan' }
  );

/** The result of `planLoad`, with at most one move for each pair of masters. */
export interface LoadPlan {
  readonly moves: readonly SlotMigrationPlan[];
  readonly blockers: readonly LoadBlocker[];
}

interface Master {
  readonly index: number;
  readonly weight: number;
  readonly share: number;
  load: number;
  freeBytes: number;
  /** The original slots that it still has, in ascending order. */
  slots: readonly number[];
  /** The slots that it receives, with the index of their source. */
  received: readonly { readonly source: number; readonly slots: readonly number[] }[];
  isSource: boolean;
}

/** What a run and all of a master's slots cost to move, relative to all of its data. */
const RUN_COST = 0.01;
const SLOTS_COST = 0.1;
/** A run at either end of a master's slots splits no range, which is worth this much more data to move. */
const INNER_RUN_PENALTY = 1.25;
/** Limits the fragmentation of the slot map, and the time for planning. */
const RUNS_PER_SOURCE_MAX = 64;
const HEAVY_CANDIDATES_MAX = 4;
const HEAVY_DESTINATIONS_MAX = 16;
/** A slot is heavy if it exceeds the tolerance, or has this many times the average load of its master's slots. */
const HEAVY_FACTOR = 32;

/** Plans the moves that bring every master within the threshold of its share, as far as possible. */
export function planLoad(problem: LoadProblem): LoadPlan {
  let masters = createMasters(problem);
  const byLoad = masters.toSorted((left, right) => getLevel(right) - getLevel(left));
  for (const { index } of byLoad) masters = relieve(problem, masters, index) ?? masters;
  while (undoUselessMove(problem, masters));
  return { moves: masters.flatMap(listMoves), blockers: findBlockers(problem, masters) };
}

/** Adds up the values of some slots. */
export function sumSlots(values: Float64Array, slots: readonly number[]): number {
  return slots.reduce((sum, slot) => sum + values[slot]!, 0);
}

function createMasters({ masters, loads }: LoadProblem): Master[] {
  const totalLoad = loads.reduce((sum, load) => sum + load, 0);
  const totalWeight = masters.reduce((sum, { weight }) => sum + weight, 0);
  return masters.map(({ ranges, weight, freeBytes }, index) => {
    const slots = listSlots(ranges);
    const share = (totalLoad * weight) / totalWeight;
    const load = sumSlots(loads, slots);
    return { index, weight, share, load, freeBytes, slots, received: [], isSource: false };
  });
}

function copyMasters(masters: readonly Master[]): Master[] {
  return masters.map((master) => ({ ...master }));
}

function getLevel({ load, weight }: Master): number {
  return load / weight;
}

function getTolerance({ threshold, noise }: LoadProblem, target: number): number {
  return Math.max(threshold * target, noise);
}

function listAllSlots({ slots, received }: Master): number[] {
  return [...slots, ...received.flatMap((part) => part.slots)];
}

function findHeaviestSlot({ loads }: LoadProblem, master: Master): number | null {
  const slots = listAllSlots(master);
  if (slots.length === 0) return null;
  return slots.reduce((best, slot) => (loads[slot]! > loads[best]! ? slot : best));
}

function getTarget(problem: LoadProblem, master: Master): number {
  const slot = findHeaviestSlot(problem, master);
  return Math.max(master.share, slot === null ? 0 : problem.loads[slot]!);
}

function isOverloaded(problem: LoadProblem, master: Master): boolean {
  const target = getTarget(problem, master);
  return master.load - target > getTolerance(problem, target);
}

/** Lists the masters that may receive slots from `source`, those with the most capacity first. */
function listDestinations(masters: readonly Master[], source: Master): Master[] {
  return masters
    .filter((master) => master !== source && !master.isSource && master.load < master.share)
    .toSorted((left, right) => right.share - right.load - (left.share - left.load));
}

/** Returns the masters after one of them has given up its excess, or `null` if it has none or cannot. */
function relieve(problem: LoadProblem, masters: readonly Master[], index: number): Master[] | null {
  const before = masters[index]!;
  const tolerance = getTolerance(problem, before.share);
  if (before.load - before.share <= tolerance) return null;
  const results = [shedHeavySlots(problem, masters, index), copyMasters(masters)]
    .flatMap((start) => (start === null ? [] : [shedGreedily(problem, start, index)]))
    .map((after) => ({ after, peak: getChangedPeak(masters, after) }))
    // A master that stays overloaded is not worth a migration that changes next to nothing.
    .filter(({ after, peak }) => {
      const gain = (getLevel(before) - peak) * before.weight;
      const isSolved = isOverloaded(problem, before) && !isOverloaded(problem, after[index]!);
      return gain > tolerance || (isSolved && gain > 0);
    });
  const lowest = Math.min(...results.map(({ peak }) => peak));
  const peakMax = Math.max(
    lowest + tolerance / 4 / before.weight,
    (before.share + tolerance) / before.weight,
  );
  const [cheapest] = results
    .filter(({ peak }) => peak <= peakMax)
    .toSorted((left, right) => getCost(problem, left.after) - getCost(problem, right.after));
  return cheapest?.after ?? null;
}

/** Returns the highest level of the masters that have changed, or `Infinity` if none has. */
function getChangedPeak(before: readonly Master[], after: readonly Master[]): number {
  const changed = after.filter(({ index, load }) => load !== before[index]!.load);
  return changed.length === 0 ? Infinity : Math.max(...changed.map(getLevel));
}

/** Adds up the fractions of all data and of all slots that move. It reads every slot, so call it only to break a tie. */
function getCost({ bytes }: LoadProblem, masters: readonly Master[]): number {
  const moved = masters.flatMap(({ received }) => received.flatMap(({ slots }) => slots));
  const totalBytes = bytes.reduce((sum, size) => sum + size, 0);
  return sumSlots(bytes, moved) / (totalBytes || 1) + moved.length / bytes.length;
}

/** Returns the masters after the best placement of one master's heavy slots, or `null` if they all stay. */
function shedHeavySlots(
  problem: LoadProblem,
  masters: readonly Master[],
  index: number,
): Master[] | null {
  const { loads, bytes } = problem;
  const after = copyMasters(masters);
  const source = after[index]!;
  const lightMax = Math.min(
    getTolerance(problem, source.share),
    (HEAVY_FACTOR * source.load) / source.slots.length,
  );
  const heavy = source.slots
    .filter((slot) => loads[slot]! > lightMax)
    .toSorted((left, right) => loads[right]! - loads[left]!)
    .slice(0, RUNS_PER_SOURCE_MAX);
  const destinations = listDestinations(after, source).slice(0, HEAVY_DESTINATIONS_MAX);
  const toBin = ({ load, share, weight, freeBytes }: Master) => {
    return { excess: load - share - getTolerance(problem, share), weight, freeBytes };
  };
  const placement = placeHeavySlots(
    heavy.map((slot) => ({ load: loads[slot]!, bytes: bytes[slot]! })),
    { ...toBin(source), lightLoad: sumSlots(loads, source.slots) - sumSlots(loads, heavy) },
    destinations.map(toBin),
  );
  for (const [i, bin] of placement.entries()) {
    if (bin !== undefined && source.slots.length > 1)
      move(problem, source, destinations[bin]!, [heavy[i]!]);
  }
  return source.load < masters[index]!.load ? after : null;
}

/** Repeats the two steps while a master is overloaded, and returns the result. May modify `masters`. */
function shedGreedily(problem: LoadProblem, masters: Master[], index: number): Master[] {
  let after = masters;
  if (isOverloaded(problem, after[index]!)) shedRuns(problem, after, after[index]!);
  for (let i = 0; i < RUNS_PER_SOURCE_MAX && isOverloaded(problem, after[index]!); i++) {
    const next = displaceSlots(problem, after, index);
    if (next === null) break;
    after = next;
  }
  return after;
}

/** Takes back one move that later ones have made useless, and returns whether there was one. Modifies `masters`. */
function undoUselessMove({ loads, bytes }: LoadProblem, masters: readonly Master[]): boolean {
  for (const to of masters) {
    for (const part of to.received) {
      const [from, load] = [masters[part.source]!, sumSlots(loads, part.slots)];
      if ((from.load + load) / from.weight > getLevel(to)) continue;
      from.slots = [...from.slots, ...part.slots].toSorted((left, right) => left - right);
      from.load += load;
      to.load -= load;
      to.freeBytes += sumSlots(bytes, part.slots);
      to.received = to.received.filter((other) => other !== part);
      return true;
    }
  }
  return false;
}

/** Step 1: moves runs of slots to masters that stay within their share. Modifies `masters`. */
function shedRuns(problem: LoadProblem, masters: readonly Master[], source: Master): void {
  for (let runs = 0; runs < RUNS_PER_SOURCE_MAX; runs++) {
    if (!shedRun(problem, masters, source)) return;
  }
}

/** Moves one run to the first destination that can take one. Returns `false` if none can, or none is needed. */
function shedRun(problem: LoadProblem, masters: readonly Master[], source: Master): boolean {
  const target = getTarget(problem, source);
  const excess = source.load - target;
  // Stopping well within the tolerance keeps the next measurement from finding the master overloaded again.
  const slack = getTolerance(problem, target) / 4;
  if (excess <= slack) return false;
  let triedBytes = -Infinity;
  for (const destination of listDestinations(masters, source)) {
    // It has no more capacity than the previous ones, so only more memory can make a difference.
    if (destination.freeBytes <= triedBytes) continue;
    triedBytes = destination.freeBytes;
    const loadMax = Math.min(excess, destination.share - destination.load);
    const run = findRun(problem, source.slots, { loadMax, bytesMax: triedBytes, slack });
    if (run.length === 0) continue;
    move(problem, source, destination, run);
    return true;
  }
  return false;
}

/**
 * Finds consecutive entries of `slots`, but not all of them, with the highest load within the limits. Among the runs
 * that come within `slack` of it, prefers the one with the least data and the fewest slots for its load.
 */
function findRun(
  { loads, bytes }: LoadProblem,
  slots: readonly number[],
  { loadMax, bytesMax, slack }: { loadMax: number; bytesMax: number; slack: number },
): readonly number[] {
  const loadSums = toPrefixSums(loads, slots);
  const byteSums = toPrefixSums(bytes, slots);
  const count = slots.length;
  const runs: { start: number; end: number; load: number; cost: number }[] = [];
  // Two pointers: `end` is the end of the longest run from `start`, and `loadedEnd` omits its trailing empty slots.
  for (let start = 0, end = 0, loadedEnd = 0; start < count; start++) {
    end = Math.max(end, start);
    while (
      end < count &&
      end - start + 1 < count &&
      loadSums[end + 1]! - loadSums[start]! <= loadMax &&
      byteSums[end + 1]! - byteSums[start]! <= bytesMax
    ) {
      if (loads[slots[end++]!]! > 0) loadedEnd = end;
    }
    if (loadedEnd <= start) continue;
    const load = loadSums[end]! - loadSums[start]!;
    for (const stop of end === count ? [loadedEnd, end] : [loadedEnd]) {
      const size = (byteSums[stop]! - byteSums[start]!) / (byteSums[count] || 1);
      const penalty = start === 0 || stop === count ? 1 : INNER_RUN_PENALTY;
      const cost = ((RUN_COST + size + (SLOTS_COST * (stop - start)) / count) * penalty) / load;
      runs.push({ start, end: stop, load, cost });
    }
  }
  if (runs.length === 0) return [];
  const highest = runs.reduce((most, { load }) => Math.max(most, load), 0);
  const best = runs
    .filter(({ load }) => load >= highest - Math.min(slack, highest / 10))
    .reduce((cheapest, run) => (run.cost < cheapest.cost ? run : cheapest));
  return slots.slice(best.start, best.end);
}

function toPrefixSums(values: Float64Array, slots: readonly number[]): Float64Array {
  const sums = new Float64Array(slots.length + 1);
  for (const [i, slot] of slots.entries()) sums[i + 1] = sums[i]! + values[slot]!;
  return sums;
}

/** Step 2: returns the masters after the best move of a heavy slot, or `null` if none helps. */
function displaceSlots(
  problem: LoadProblem,
  masters: readonly Master[],
  index: number,
): Master[] | null {
  const { loads, bytes } = problem;
  const source = masters[index]!;
  if (source.slots.length < 2) return null;
  const excess = source.load - getTarget(problem, source);
  const getDistance = (slot: number): number => Math.abs(loads[slot]! - excess);
  const candidates = source.slots
    .filter((slot) => loads[slot]! > 0)
    .toSorted((left, right) => getDistance(left) - getDistance(right))
    .slice(0, HEAVY_CANDIDATES_MAX);
  let best: Master[] | null = null;
  let bestLevel = (source.load - getTolerance(problem, source.share)) / source.weight;
  for (const slot of candidates) {
    const found = listDestinations(masters, source).find(
      ({ freeBytes }) => freeBytes >= bytes[slot]!,
    );
    if (found === undefined) continue;
    const trial = copyMasters(masters);
    const [from, to] = [trial[index]!, trial[found.index]!];
    move(problem, from, to, [slot]);
    if (isOverloaded(problem, to)) shedRuns(problem, trial, to);
    const level = Math.max(getLevel(from), getLevel(to));
    if (level < bestLevel) [best, bestLevel] = [trial, level];
  }
  return best;
}

// The source's memory is not credited, because it deletes the keys only some time after the migration.
function move(problem: LoadProblem, from: Master, to: Master, slots: readonly number[]): void {
  const load = sumSlots(problem.loads, slots);
  const moved = new Set(slots);
  from.slots = from.slots.filter((slot) => !moved.has(slot));
  from.load -= load;
  from.isSource = true;
  to.load += load;
  to.freeBytes -= sumSlots(problem.bytes, slots);
  to.received = [...to.received, { source: from.index, slots }];
}

function listMoves({ index: destination, received }: Master): SlotMigrationPlan[] {
  return [...new Set(received.map(({ source }) => source))].map((source) => {
    const slots = received.flatMap((part) => (part.source === source ? part.slots : []));
    return { source, destination, ranges: normalizeRanges(slots.map((s) => [s, s])) ?? [] };
  });
}

function findBlockers(problem: LoadProblem, planned: readonly Master[]): LoadBlocker[] {
  const masters = planned.map((master) => {
    const slots = listAllSlots(master).toSorted((left, right) => left - right);
    return { ...master, slots, received: [], isSource: false };
  });
  const unlimited = masters.map((master) => ({ ...master, freeBytes: Infinity }));
  return masters
    .filter(({ load, share }) => load - share > getTolerance(problem, share))
    .map(({ index: master }): LoadBlocker => {
      if (relieve(problem, masters, master) !== null)
        return { master, reason: 'needs-another-plan' };
      if (relieve(problem, unlimited, master) !== null) return { master, reason: 'memory' };
      return { master, reason: 'slot', slot: findHeaviestSlot(problem, masters[master]!) ?? 0 };
    });
}
