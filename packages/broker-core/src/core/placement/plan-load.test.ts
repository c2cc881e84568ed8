import assert from 'node:assert/strict';
import {
  countSlots,
  listSlots,
  SLOT_COUNT,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { planLoad, sumSlots, type LoadPlan, type LoadProblem } from './plan-load.ts';

const THRESHOLD = 0.05;

/** Gives each master `width` consecutive slots. A slot's size equals its load. */
function createProblem(
  count: number,
  width: number,
  getLoad: (slot: number) => number,
  change: (master: number) => Partial<LoadProblem['masters'][number]> = () => ({}),
): LoadProblem {
  const loads = Float64Array.from({ length: count * width }, (_, slot) => getLoad(slot));
  const masters = Array.from({ length: count }, (_, i) => ({
    ranges: [[i * width, (i + 1) * width - 1]] as const,
    weight: 1,
    freeBytes: Infinity,
    ...change(i),
  }));
  return { masters, loads, bytes: loads, threshold: THRESHOLD, noise: 0 };
}

/** Applies the moves. Fails if a slot is not its source's own, or moves twice. */
function applyPlan({ masters }: LoadProblem, { moves }: LoadPlan): SlotRanges[] {
  const after = masters.map(({ ranges }) => ranges);
  for (const { source, ranges } of moves) {
    assert.deepEqual(subtractRanges(ranges, after[source]!), []);
    after[source] = subtractRanges(after[source]!, ranges);
    assert(after[source].length > 0);
  }
  for (const { destination, ranges } of moves) {
    after[destination] = unionRanges(after[destination]!, ranges);
  }
  return after;
}

const getLoad = ({ loads }: LoadProblem, ranges: SlotRanges): number =>
  sumSlots(loads, listSlots(ranges));

const getLoadsAfter = (problem: LoadProblem): number[] =>
  applyPlan(problem, planLoad(problem)).map((ranges) => getLoad(problem, ranges));

function getShares({ masters, loads }: LoadProblem): number[] {
  const total = loads.reduce((sum, load) => sum + load, 0);
  const weights = masters.reduce((sum, { weight }) => sum + weight, 0);
  return masters.map(({ weight }) => (total * weight) / weights);
}

const WIDTH = 256;

const anyProblem = fc
  .record({
    masters: fc.array(
      fc.record({
        density: fc.nat(20),
        weight: fc.constantFrom(1, 1, 2, 3),
        freeBytes: fc.constantFrom(Infinity, Infinity, 0, 500, 5000),
      }),
      { minLength: 2, maxLength: 8 },
    ),
    heavy: fc.array(fc.tuple(fc.nat(3 * WIDTH), fc.nat(20_000)), { maxLength: 6 }),
  })
  .map(({ masters, heavy }) => {
    const extra = new Map(heavy);
    const load = (slot: number): number =>
      masters[Math.floor(slot / WIDTH)]!.density + (extra.get(slot) ?? 0);
    return createProblem(masters.length, WIDTH, load, (i) => masters[i]!);
  });

test('lowers the peak within the free memory, and explains every master that stays too high', async () => {
  await fc.assert(
    fc.property(anyProblem, (problem) => {
      const { masters } = problem;
      const plan = planLoad(problem);
      const after = applyPlan(problem, plan).map((ranges) => getLoad(problem, ranges));
      const getPeak = (loads: readonly number[]): number =>
        Math.max(...loads.map((load, i) => load / masters[i]!.weight));
      assert(getPeak(after) <= getPeak(masters.map(({ ranges }) => getLoad(problem, ranges))));
      for (const [i, share] of getShares(problem).entries()) {
        const received = plan.moves
          .filter(({ destination }) => destination === i)
          .reduce((sum, { ranges }) => sum + getLoad(problem, ranges), 0);
        assert(received <= masters[i]!.freeBytes);
        const isBlocked = plan.blockers.some(({ master }) => master === i);
        assert.equal(isBlocked, after[i]! - share > THRESHOLD * share);
      }
      for (const { source, destination, ranges } of plan.moves) {
        const without = (after[source]! + getLoad(problem, ranges)) / masters[source]!.weight;
        assert(without > after[destination]! / masters[destination]!.weight, 'a move is useless');
      }
      for (let waiting = plan.moves; waiting.length > 0;) {
        const sources = new Set(waiting.map(({ source }) => source));
        const next = waiting.filter(({ destination }) => sources.has(destination));
        assert(next.length < waiting.length, 'the moves form a cycle');
        waiting = next;
      }
    }),
  );
});

test('balances light slots by moving no more than the excess, in few ranges, and only once', async () => {
  const densities = fc.array(fc.integer({ min: 1, max: 8 }), { minLength: 2, maxLength: 6 });
  await fc.assert(
    fc.property(densities, (density) => {
      const problem = createProblem(density.length, 1024, (slot) => density[slot >> 10]!);
      const plan = planLoad(problem);
      const after = applyPlan(problem, plan);
      assert.deepEqual(plan.blockers, []);
      for (const [i, share] of getShares(problem).entries()) {
        const excess = getLoad(problem, problem.masters[i]!.ranges) - share;
        const moved = plan.moves
          .filter(({ source }) => source === i)
          .reduce((sum, { ranges }) => sum + getLoad(problem, ranges), 0);
        assert(moved <= (excess > THRESHOLD * share ? excess : 0));
      }
      assert(after.flat().length <= 3 * density.length);
      const masters = problem.masters.map((master, i) => ({ ...master, ranges: after[i]! }));
      assert.deepEqual(planLoad({ ...problem, masters }).moves, []);
    }),
    { numRuns: 50 },
  );
});

test('ignores an excess within the threshold or the noise', () => {
  const nothing = { moves: [], blockers: [] };
  expect(planLoad(createProblem(2, 100, (slot) => (slot < 100 ? 104 : 96)))).toEqual(nothing);
  const skewed = createProblem(2, 100, (slot) => (slot < 100 ? 1 : 0));
  expect(planLoad({ ...skewed, noise: 50 })).toEqual(nothing);
  expect(planLoad(createProblem(2, 100, () => 0))).toEqual(nothing);
});

test('names a slot that exceeds a share, and moves the others away from it', () => {
  const problem = createProblem(4, 100, (slot) => (slot === 42 ? 1000 : 1));
  const plan = planLoad(problem);
  expect(plan.blockers).toEqual([{ master: 0, reason: 'slot', slot: 42 }]);
  expect(countSlots(applyPlan(problem, plan)[0]!)).toBeLessThan(15);
  const alone = createProblem(4, 100, (slot) => (slot === 42 ? 1000 : 0));
  expect(planLoad(alone)).toEqual({
    moves: [],
    blockers: [{ master: 0, reason: 'slot', slot: 42 }],
  });
});

test('separates two heavy slots by making way on another master', () => {
  const problem = createProblem(4, 100, (slot) => (slot < 2 ? 2000 : slot < 100 ? 0 : 20));
  const plan = planLoad(problem);
  expect(plan.blockers).toEqual([{ master: 1, reason: 'needs-another-plan' }]);
  const after = applyPlan(problem, plan);
  const masters = problem.masters.map((master, i) => ({ ...master, ranges: after[i]! }));
  expect(getLoadsAfter({ ...problem, masters })).toEqual([2500, 2500, 2500, 2500]);
});

test('reports when the other masters lack memory', () => {
  const problem = createProblem(
    2,
    100,
    (slot) => (slot < 100 ? 10 : 0),
    () => ({ freeBytes: 200 }),
  );
  expect(getLoadsAfter(problem)).toEqual([800, 200]);
  expect(planLoad(problem).blockers).toEqual([{ master: 0, reason: 'memory' }]);
});

test('moves the hot slots with the least data', () => {
  const problem = createProblem(2, 100, (slot) => (slot < 100 ? 1 : 0));
  const bytes = problem.loads.map((_, slot) => (slot < 50 ? 1000 : 1));
  expect(planLoad({ ...problem, bytes }).moves).toEqual([
    { source: 0, destination: 1, ranges: [[50, 99]] },
  ]);
});

test('gives a share to masters without slots', () => {
  const problem = createProblem(2, SLOT_COUNT / 2, () => 1);
  const idle = { ranges: [], weight: 1, freeBytes: Infinity };
  const loads = getLoadsAfter({ ...problem, masters: [...problem.masters, idle, idle] });
  expect(loads).toEqual([4096, 4096, 4096, 4096]);
});

test.each([7500, 8000, 9000, 30_000])(
  'moves one slot of size %i, not thousands of light ones',
  (size) => {
    const extra = new Map([
      [100, size],
      [5000, size],
      [9000, 300],
    ]);
    const problem = createProblem(2, SLOT_COUNT / 2, (slot) => 0.5 + (extra.get(slot) ?? 0));
    expect(planLoad(problem).moves.map(({ ranges }) => countSlots(ranges))).toEqual([1]);
  },
);

/** Returns the lowest peak of all ways to add the slots to the masters. */
function findLowestPeak(masters: readonly number[], [slot, ...rest]: readonly number[]): number {
  if (slot === undefined) return Math.max(...masters);
  return Math.min(...masters.map((load, i) => findLowestPeak(masters.with(i, load + slot), rest)));
}

test('relieves a master as well as brute force does, within the threshold', async () => {
  const slots = fc.array(fc.integer({ min: 1, max: 100 }), { minLength: 2, maxLength: 6 });
  const others = fc.array(fc.nat(60), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(slots, others, (own, fixed) => {
      const loads = [own, ...fixed.map((load) => [load])];
      const problem = createProblem(loads.length, 8, (slot) => loads[slot >> 3]![slot % 8] ?? 0);
      const lowest = findLowestPeak([0, ...fixed], own);
      assert(Math.max(...getLoadsAfter(problem)) <= (1 + THRESHOLD) * lowest);
    }),
  );
});
