import { expect, it } from 'vitest';
import { findReordering } from './pipeline-order.ts';

it.each([
  ['accepts writes in order', '1 2 3 10', null],
  ['accepts lost writes', '1 10', null],
  ['accepts a failed write that ran late', '1 2 3 10 4', null],
  ['rejects swapped writes', '1 3 2 10', 'write 2 ran after write 3'],
  ['rejects them around a failed write', '10 4 3', 'write 3 ran after write 10'],
  ['rejects a write that ran twice', '1 2 2', 'write 2 ran after write 2'],
])('%s', (_, list, violation) => {
  expect(findReordering(list.split(' '), new Set([1, 2, 3, 10]))).toBe(violation);
});
