import { expect, it } from 'vitest';
import { computeRatio, interleave } from './interleave.ts';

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
