import { expect, it } from 'vitest';

import {
  findHeatCeiling,
  findPeaks,
  toColumnEdges,
  toHeatLevel,
  toSparklinePath,
} from './scales.ts';

const toLevels = (row: number[]) => row.map((rate) => toHeatLevel(rate, findHeatCeiling([row])));

it('gives the hottest colour to a hot spot, but not to an even load', () => {
  expect(toLevels([5, 5, 5])).toEqual([3, 3, 3]);
  expect(toLevels([1000, 1, 0, 0, 0, 0, 0, 0, 0]).slice(0, 3)).toEqual([8, 1, 0]);
  expect(toLevels([0, 0])).toEqual([0, 0]);
});

it('represents a band by its busiest bucket', () => {
  expect(findPeaks([1, 9, 0, 0], 2)).toEqual([
    { bucket: 1, rate: 9 },
    { bucket: 2, rate: 0 },
  ]);
});

it('makes each column as wide as the time it covers', () => {
  expect(toColumnEdges([10, 20, 40])).toEqual([0, 0.25, 0.5, 1]);
  expect(toColumnEdges([10])).toEqual([0, 1]);
});

it('leaves a gap in a sparkline for an unknown value', () => {
  expect(toSparklinePath([0, 10, null, 5, 5])).toBe('M0.0 20.0L25.0 0.0M75.0 10.0L100.0 10.0');
});
