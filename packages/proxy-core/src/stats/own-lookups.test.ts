import { expect, test } from 'vitest';
import { OwnLookups } from './own-lookups.ts';

test('subtracts the own lookups of a server, and starts again when its counters do', () => {
  let own = 0;
  const lookups = new OwnLookups(() => ({ hits: 0, misses: own }));
  const correct = (ownTotal: number, misses: number, runId = 'a'): number => {
    own = ownTotal;
    return lookups.correct('server', runId, { hits: 0, misses }).misses;
  };
  expect(correct(100, 107)).toBe(7);
  // Five are in flight.
  expect(correct(105, 107)).toBe(7);
  expect(correct(105, 115)).toBe(10);
  // CONFIG RESETSTAT on the server.
  expect(correct(107, 3)).toBe(1);
  expect(correct(110, 9, 'restarted')).toBe(6);
  lookups.reset();
  expect(correct(111, 21, 'restarted')).toBe(20);
});
