import { expect, it } from 'vitest';
import { flawOf, type Push } from './list-history.ts';

const calm = (length: number): Push => ({ length, isInFault: false });
const inFault = (length: number | null): Push => ({ length, isInFault: true });

it.each<[Push[], number[], string | null]>([
  [[calm(1), calm(2)], [0, 1], null],
  [[inFault(null), calm(1)], [1], null],
  [[inFault(null), calm(2)], [0, 1], null],
  [[inFault(2)], [0, 0], null],
  [[calm(2)], [0, 0], '0 is there twice'],
  [[inFault(1), calm(1)], [1], '0 was acknowledged at place 1'],
  [[calm(2), calm(1)], [1, 0], '1 is before an earlier element'],
  [[calm(1)], [0, 1], 'nobody pushed 1'],
])('judges the pushes %j and the list %j', (pushes, elements, flaw) => {
  expect(flawOf(pushes, elements)).toBe(flaw);
});
