// The real commit protocol of transactions across shards, on top of the real failover and migration protocols.
import { expect, it } from 'vitest';
import { planSeed, type Theme, THEMES } from '../src/faults/plan-transactions.ts';
import type { Count, RunResult } from '../src/run.ts';
import { bundle } from './bundle.ts';
import { COMMIT_MUTANTS } from './commit-mutants.ts';

const INCIDENTS = 4;
const SEEDS = { original: 8, mutant: 200 };
const TIMEOUT = { timeout: 600_000 };

/** What must have happened in the runs of each theme. */
const EXPECTED: Readonly<Record<Theme, readonly Count[]>> = {
  failures: ['recoveries', 'promotions'],
  switchovers: ['recoveries', 'promotions'],
  migrations: ['migrations'],
  evictions: ['recoveries', 'evictions'],
  'power-losses': ['recoveries', 'repairs'],
};

it.each(THEMES)('violates no rule in random %s', TIMEOUT, async (theme) => {
  const { runAsync } = await bundle([]);
  const results: RunResult[] = [];
  for (let seed = 1; seed <= SEEDS.original; seed++) {
    results.push(await runAsync(planSeed(theme, seed, INCIDENTS)));
    expect(results.at(-1)?.violation, `seed ${seed}`).toBeNull();
  }
  const missing = EXPECTED[theme].filter((name) =>
    results.every(({ counts }) => counts[name] === 0),
  );
  expect(missing).toEqual([]);
});

it.each(COMMIT_MUTANTS)('loses or tears a transaction without $rule', TIMEOUT, async (mutant) => {
  const { runAsync } = await bundle([mutant]);
  let violation: RunResult['violation'] = null;
  for (let seed = 1; seed <= SEEDS.mutant && violation === null; seed++)
    ({ violation } = await runAsync(planSeed(mutant.theme, seed, INCIDENTS)));
  expect(['atomicity', 'durability']).toContain(violation?.rule);
});
