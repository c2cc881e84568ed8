import { expect, it } from 'vitest';
import type { Comparison } from '../comparison.ts';
import { lowerBoundOfMedian } from '../statistics.ts';
import {
  EXIT_CODES,
  FIRST_STAGE,
  GUARDED,
  judgeStages,
  SECOND_STAGE,
  findSuspects,
  type Stage,
} from './guard-stages.ts';

function comparison(
  workload: string,
  metric: Comparison['metric'],
  outcome: Comparison['outcome'],
): Comparison {
  return { workload, metric, outcome, loss: 0, lossLowerBound: 0, rounds: 7 };
}

const cpu = comparison('get', 'proxyCpuUs', 'loss');
const rps = comparison('get', 'rps', 'no loss');
const other = comparison('set', 'rps', 'loss');

const unknown = comparison('set', 'rps', 'unknown');

it('measures workloads again that show a loss or are inconclusive', () => {
  expect(findSuspects([cpu, rps, unknown, comparison('mget', 'rps', 'no loss')])).toEqual([
    'get',
    'set',
  ]);
});

it.each([
  ['no figure shows a loss', 0, [rps], []],
  ['the second look refutes a loss', 0, [cpu, rps], [{ ...cpu, outcome: 'no loss' }, rps]],
  [
    'the second look clears an inconclusive figure',
    0,
    [unknown],
    [{ ...unknown, outcome: 'no loss' }],
  ],
  ['both looks find the same loss', 1, [cpu], [cpu]],
  ['one loss is confirmed and another figure is inconclusive', 1, [cpu, unknown], [cpu, unknown]],
  ['a figure stays inconclusive', 77, [rps, unknown], [unknown]],
  ['the second look at a loss is inconclusive', 77, [cpu], [{ ...cpu, outcome: 'unknown' }]],
  ['only the second look finds a loss', 77, [unknown], [other]],
  ['nothing was measured', 77, [], []],
] as const)('when %s, the exit code is %i', (_, code, first, second) => {
  expect(EXIT_CODES[judgeStages(first, second).outcome]).toBe(code);
});

/** Returns the exact false positive rate of a stage's sign test. */
function computeFalsePositiveRate({ rounds, errorProbability }: Stage): number {
  const values = Array.from({ length: rounds }, (_, index) => index);
  const bound = lowerBoundOfMedian(values, errorProbability);
  expect(bound, `${rounds} rounds are enough for a bound`).not.toBeNull();
  let chance = 0;
  let ways = 1;
  for (let below = 0; below <= (bound ?? 0); below += 1) {
    chance += ways / 2 ** rounds;
    ways = (ways * (rounds - below)) / (below + 1);
  }
  return chance;
}

it('has a false positive rate below 1 in 1000', () => {
  const figures = GUARDED.length * 2;
  expect(
    figures * computeFalsePositiveRate(FIRST_STAGE) * computeFalsePositiveRate(SECOND_STAGE),
  ).toBeLessThan(0.001);
});
