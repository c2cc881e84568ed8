import { expect, test } from 'vitest';
import { OperationOrder } from './operation-order.ts';

test.each([false, true])('forgets keys while it is never idle (after a lookup: %s)', (isAsked) => {
  const order = new OperationOrder();
  const [first, second] = [[{ keys: ['a', 'b', 'a'] }], [{ keys: ['b'] }, { keys: ['c'] }]];
  for (const commands of [first, second]) order.add(commands, () => {});
  if (isAsked) order.hasKey('a');
  expect(order.finish(first)).toBe(false);
  expect(['a', 'b', 'c'].map((key) => order.hasKey(key))).toEqual([false, true, true]);
  expect(order.finish(second)).toBe(true);
  expect(order.hasKey('b')).toBe(false);
});
