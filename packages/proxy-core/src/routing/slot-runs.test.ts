import { SLOT_COUNT } from '@undermoon/slots';
import { seededRandom } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { fillFree, getSlotRuns, type SlotRun, withRuns, withValues } from './slot-runs.ts';

const isSame = (left: Int16Array, right: Int16Array): boolean =>
  left.every((value, slot) => value === right[slot]);

function scanRuns(slots: Int16Array): SlotRun[] {
  const runs: SlotRun[] = [];
  for (let start = 0, end = 1; end <= slots.length; end++) {
    if (slots[end] === slots[start]) continue;
    runs.push({ start, end, value: slots[start]! });
    start = end;
  }
  return runs;
}

test('fills only the free slots of a range', () => {
  const slots = Int16Array.of(-1, -1, 3, -1, -1, 3, -1, -1);
  expect(fillFree(slots, { start: 1, end: 7, value: 5 }, -1)).toBe(true);
  expect([...slots]).toEqual([-1, 5, 3, 5, 5, 3, 5, -1]);
  expect(fillFree(slots, { start: 1, end: 7, value: 6 }, -1)).toBe(false);
});

test('the runs of a modified copy match a full scan of its slots', () => {
  const random = seededRandom(1);
  for (let round = 0; round < 50; round++) {
    let slots: Int16Array = new Int16Array(SLOT_COUNT).fill(-1);
    for (let step = 0; step < 5; step++) {
      const changes = Array.from({ length: random.int(6) }, (): SlotRun => {
        const start = random.int(SLOT_COUNT);
        return { start, end: start + random.int(SLOT_COUNT - start + 1), value: random.int(7) - 3 };
      });
      const expected = slots.slice();
      for (const { start, end, value } of changes) expected.fill(value, start, end);
      slots = withRuns(slots, changes);
      expect(isSame(slots, expected)).toBe(true);
      expect(getSlotRuns(slots)).toEqual(scanRuns(expected));
      slots = withValues(slots, (value) => value >> 1);
      expect(
        isSame(
          slots,
          expected.map((value) => value >> 1),
        ),
      ).toBe(true);
      expect(getSlotRuns(slots)).toEqual(scanRuns(slots));
    }
  }
});

test('applies a large number of changes at once', () => {
  const slots = new Int16Array(SLOT_COUNT);
  const changes = Array.from({ length: SLOT_COUNT / 2 }, (_, i) => {
    return { start: 2 * i, end: 2 * i + 1, value: 1 };
  });
  const changed = withRuns(slots, changes);
  expect(
    isSame(
      changed,
      slots.map((_, slot) => 1 - (slot % 2)),
    ),
  ).toBe(true);
  expect(getSlotRuns(changed)).toHaveLength(SLOT_COUNT);
});
