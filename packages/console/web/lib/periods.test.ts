import { expect, it } from 'vitest';

import { chooseRange, findLateStart } from './periods.ts';

it('chooses the shortest period that shows an incident', () => {
  const minutes = [1, 5, 59, 1400, 1500];
  expect(minutes.map((age) => chooseRange(age * 60_000))).toEqual(['5m', '1h', '24h', '24h', null]);
});

it('tells a history that starts late from one with coarse steps', () => {
  expect(findLateStart({ times: [310_000], stepMs: 300_000 }, 0)).toBeNull();
  expect(findLateStart({ times: [310_000], stepMs: 10_000 }, 0)).toBe(310_000);
});
