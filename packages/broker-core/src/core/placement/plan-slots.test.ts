import assert from 'node:assert/strict';
import {
  countSlots,
  normalizeRanges,
  SLOT_COUNT,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import { isLongTier, sizeForTier } from '@undermoon/testkit';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  planMigrations,
  computeSlotQuotas,
  type CutEnd,
  type SlotMigrationPlan,
} from './plan-slots.ts';

const CHUNKS_MAX = 1024;

/** Returns the slot layout of a new cluster. */
function evenLayout(masters: number): SlotRanges[] {
  const quotas = computeSlotQuotas(
    [],
    Array.from({ length: masters }, () => 1),
  );
  let start = 0;
  return quotas.map((quota) => {
    start += quota;
    return [[start - quota, start - 1]];
  });
}

interface Resized {
  readonly layout: readonly SlotRanges[];
  readonly moves: readonly SlotMigrationPlan[];
}

/** Resizes a layout to `masters` masters and validates the plan. */
function resize(layout: readonly SlotRanges[], masters: number): Resized {
  const length = Math.max(layout.length, masters);
  const owned = Array.from({ length }, (_, master) => layout[master] ?? []);
  const weights = owned.map((_, master) => (master < masters ? 1 : 0));
  const cutEnd: CutEnd = masters < layout.length ? 'low' : 'high';
  const quotas = computeSlotQuotas(owned.map(countSlots), weights);
  const moves = planMigrations(owned, quotas, cutEnd);
  checkMinimal(owned, weights, moves);
  const after = applyMoves(owned, moves);
  assert.deepEqual(after.map(countSlots), quotas);
  return { layout: after.slice(0, masters), moves };
}

/** Applies the moves. Fails if one takes slots that its source does not own. */
function applyMoves(
  owned: readonly SlotRanges[],
  moves: readonly SlotMigrationPlan[],
): SlotRanges[] {
  const after = [...owned];
  for (const { source, destination, ranges } of moves) {
    assert.equal(normalizeRanges(ranges), ranges, 'a move is not in normal form');
    assert(countSlots(ranges) > 0, 'a move without slots');
    const from = after[source] ?? [];
    const rest = subtractRanges(from, ranges);
    assert.equal(countSlots(rest), countSlots(from) - countSlots(ranges), 'moved twice');
    after[source] = rest;
    after[destination] = unionRanges(after[destination] ?? [], ranges);
  }
  const all = after.reduce((sum, ranges) => sum + countSlots(ranges), 0);
  assert.equal(all, SLOT_COUNT);
  return after;
}

// Masters above their quota must give up slots. Each remainder slot lets one of them keep one slot more.
function checkMinimal(
  owned: readonly SlotRanges[],
  weights: readonly number[],
  moves: readonly SlotMigrationPlan[],
): void {
  const masters = weights.filter((weight) => weight > 0).length;
  const floor = Math.floor(SLOT_COUNT / masters);
  const leftOver = SLOT_COUNT % masters;
  let bound = 0;
  let above = 0;
  for (const [master, ranges] of owned.entries()) {
    const count = countSlots(ranges);
    if (weights[master] === 0) bound += count;
    else if (count > floor) {
      bound += count - floor;
      above++;
    }
  }
  assert.equal(
    moves.reduce((total, move) => total + countSlots(move.ranges), 0),
    bound - Math.min(leftOver, above),
  );
  const givers = new Set(moves.map((move) => move.source));
  const takers = new Set(moves.map((move) => move.destination));
  assert(moves.length === 0 || moves.length <= givers.size + takers.size - 1);
  for (const giver of givers) assert(!takers.has(giver), `${giver} gives and takes`);
}

function formatMoves(moves: readonly SlotMigrationPlan[]): string[] {
  return moves.map(({ source, destination, ranges }) => {
    const slots = ranges.map(([start, end]) => (start === end ? `${start}` : `${start}-${end}`));
    return `${source}>${destination} ${slots.join(' ')}`;
  });
}

describe('matches the plans of undermoon 0.6.2', () => {
  test.each([
    [1, 2, ['0>2 4096-8191', '1>3 12288-16383']],
    [1, 3, ['0>2 5461-8191', '0>3 2731-5460', '1>3 16383', '1>4 13653-16382', '1>5 10923-13652']],
    [2, 3, ['0>4 2731-4095', '1>4 6827-8191', '2>5 10923-12287', '3>5 15019-16383']],
    [2, 1, ['2>0 8192-12287', '3>1 12288-16383']],
    [3, 2, ['4>0 10924-12288', '4>1 12289-13653', '5>2 13654-15018', '5>3 15019-16383']],
    [3, 1, ['2>0 5462-8192', '3>0 8193-10922', '3>1 10923', '4>1 10924-13653', '5>1 13654-16383']],
  ])('from %i to %i chunks', (from, to, expected) => {
    expect(formatMoves(resize(evenLayout(2 * from), 2 * to).moves)).toEqual(expected);
  });
});

describe('a resize moves no slot twice and no more than necessary', () => {
  test('between all sizes up to 40 chunks', () => {
    for (let from = 1; from <= 40; from++) {
      for (let to = 1; to <= 40; to++) {
        expect(resize(evenLayout(2 * from), 2 * to).layout.length).toBe(2 * to);
      }
    }
  });

  test('when a remaining master already has its new share', () => {
    // The smallest sizes at which undermoon 0.6.2 assigns a slot to two masters.
    for (const [from, to] of [
      [92, 91],
      [129, 127],
      [183, 179],
    ] as const) {
      expect(resize(evenLayout(2 * from), 2 * to).layout.length).toBe(2 * to);
    }
    const step = isLongTier() ? 1 : 7;
    for (let from = 2; from <= CHUNKS_MAX; from += step)
      resize(evenLayout(2 * from), 2 * (from - 1));
    for (let to = 1; to <= CHUNKS_MAX; to += 7 * step) resize(evenLayout(2 * CHUNKS_MAX), 2 * to);
  }, 60_000);

  test('through a sequence of sizes up to 1024 chunks', async () => {
    const sizes = fc.array(fc.integer({ min: 1, max: CHUNKS_MAX }), {
      minLength: 2,
      maxLength: 6,
    });
    await fc.assert(
      fc.property(sizes, ([first = 1, ...rest]) => {
        let layout: readonly SlotRanges[] = evenLayout(2 * first);
        for (const chunks of rest) {
          const resized = resize(layout, 2 * chunks);
          assert.deepEqual(resize(resized.layout, 2 * chunks).moves, []);
          layout = resized.layout;
        }
      }),
      { numRuns: sizeForTier({ full: 20, long: 60 }) },
    );
  }, 60_000);

  test('from any layout', async () => {
    const cuts = fc.uniqueArray(fc.integer({ min: 1, max: SLOT_COUNT - 1 }), { maxLength: 40 });
    const input = fc.record({ cuts, masters: fc.integer({ min: 1, max: 24 }), seed: fc.nat() });
    await fc.assert(
      fc.property(input, ({ cuts: unsorted, masters, seed }) => {
        const bounds = [0, ...unsorted.toSorted((left, right) => left - right), SLOT_COUNT];
        const layout = Array.from({ length: 12 }, (): SlotRanges => []);
        for (const [index, start] of bounds.slice(0, -1).entries()) {
          const owner = (seed + index * 7) % layout.length;
          const end = (bounds[index + 1] ?? SLOT_COUNT) - 1;
          layout[owner] = unionRanges(layout[owner] ?? [], [[start, end]]);
        }
        expect(resize(layout, masters).layout.length).toBe(masters);
      }),
      { numRuns: 300 },
    );
  });
});

describe('slot quotas', () => {
  test('follow the weights to within one slot, with at least one slot each', async () => {
    const weights = fc.array(fc.integer({ min: 0, max: 1000 }), { minLength: 1, maxLength: 60 });
    await fc.assert(
      fc.property(weights, fc.array(fc.nat({ max: 2000 })), (weightsOf, owned) => {
        const total = weightsOf.reduce((sum, weight) => sum + weight, 0);
        fc.pre(total > 0);
        const quotas = computeSlotQuotas(owned, weightsOf);
        const masters = weightsOf.filter((weight) => weight > 0).length;
        assert.equal(
          quotas.reduce((sum, quota) => sum + quota, 0),
          SLOT_COUNT,
        );
        for (const [master, weight] of weightsOf.entries()) {
          const exact = weight === 0 ? 0 : 1 + ((SLOT_COUNT - masters) * weight) / total;
          assert(Math.abs((quotas[master] ?? 0) - exact) < 1);
        }
      }),
    );
  });

  test.each([[[]], [[0, 0]], [Array.from({ length: SLOT_COUNT + 1 }, () => 1)]])(
    'are rejected for zero masters or more masters than slots',
    (weights) => {
      expect(() => computeSlotQuotas([], weights)).toThrow(RangeError);
    },
  );
});
