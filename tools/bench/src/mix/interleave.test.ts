import { expect, it } from 'vitest';
import { computeRatio, GoalChecker, interleave } from './interleave.ts';

it('rotates the order and discards the warm-up round', async () => {
  let turn = 0;
  const samples = await interleave(['a', 'b'], 2, (name) => Promise.resolve(`${name}${turn++}`));
  expect(samples).toEqual([
    ['a3', 'a4'],
    ['b2', 'b5'],
  ]);
});

it('computes ratios within each round', () => {
  expect(computeRatio([2, 3, 20], [1, 6, 10])).toBe(2);
});

it.each([1.3, Number.NaN])('misses a goal of 1.25 with a ratio of %d', (ratio) => {
  const goals = new GoalChecker();
  goals.check(1.25, 1.25);
  goals.check(ratio, null);
  expect(goals.exitCode).toBe(0);
  expect(goals.check(ratio, 1.25)).toContain('missed');
  expect(goals.exitCode).toBe(1);
});
