import { expect, test } from 'vitest';
import { WrittenSlots } from './written-slots.ts';

const clock = { monotonicMs: () => 5 };

test('keeps the range around the slots once there are too many', () => {
  const writes = new WrittenSlots();
  for (let slot = 100; slot <= 1000; slot += 10) writes.add(slot, clock);
  writes.add(50, clock);
  expect([writes.listRecent(), writes.sinceMs]).toEqual([[[50, 1000]], 5]);
  writes.add(16_000, clock);
  expect(writes.isFull).toBe(true);
});

test('leaves out earlier writes only for the condition that was confirmed', () => {
  const writes = new WrittenSlots();
  writes.add(1, clock);
  writes.confirm('wait 1');
  expect(writes.listFor('wait 1')).toEqual([[1, 1]]);
  writes.add(2, clock);
  expect(writes.listFor('wait 1')).toEqual([[2, 2]]);
  expect(writes.listFor('wait 2')).toEqual([[1, 2]]);
});

test('still covers the unconfirmed writes after one of their masters has changed', () => {
  const writes = new WrittenSlots();
  writes.confirm('wait 1');
  writes.add(1, clock);
  writes.add(2, clock);
  writes.markLost();
  writes.add(2, clock);
  expect([writes.listFor('wait 1'), writes.listRecent()]).toEqual([[[1, 2]], [[2, 2]]]);
});
