import { expect, it } from 'vitest';
import { findSteadyCost, judgeCosts, type Cost } from './guard-verdict.ts';

const cost = (instructions: number, systemCalls = 1): Cost => ({ instructions, systemCalls });

it('takes the mean of the latest windows, once they agree', () => {
  const windows = [9000, 1100, 1002, 5000, 1000, 1004].map((count) => cost(count));
  expect(findSteadyCost(windows)).toBeNull();
  expect(findSteadyCost([...windows, cost(1003)])).toEqual(cost(1003));
  expect(findSteadyCost([cost(1000), cost(1000), cost(1000), cost(1000)])).toBeNull();
});

it('accepts windows that alternate', () => {
  const windows = [3994, 3934, 3993, 3947, 3992].map((count) => cost(count));
  expect(findSteadyCost(windows)?.instructions).toBeCloseTo(3977, 0);
});

it.each([
  ['passed', cost(1015)],
  ['passed', cost(500, 0.5)],
  ['failed', cost(1050)],
  ['failed', cost(900, 1.05)],
  ['skipped', null],
])('has %s for %j', (outcome, get) => {
  const base = { get: cost(1000), set: cost(2000) };
  expect(judgeCosts(base, { ...base, get }).outcome).toBe(outcome);
});

it('reports a loss although another workload is open, and never passes without costs', () => {
  const result = judgeCosts({ get: cost(1000) }, { get: cost(1100), set: cost(1) });
  expect(result).toEqual({ outcome: 'failed', reason: 'regression in get' });
  expect(judgeCosts({}, { get: cost(1) }).outcome).toBe('skipped');
  expect(judgeCosts({}, {}).outcome).toBe('skipped');
});
