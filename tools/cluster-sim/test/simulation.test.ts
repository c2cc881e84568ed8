import { describe, expect, it } from 'vitest';
import { DEFAULT_RULES, type Rule } from '../src/checks/rule.ts';
import { planScenario } from '../src/faults/plan.ts';
import { run } from '../src/run.ts';
import type { Scenario } from '../src/scenario.ts';

const SEED_COUNT = 10;
const HOURS_PER_SEED = 5;
const QUIET: Scenario = {
  seed: 1,
  chunks: 1,
  spares: 0,
  coordinators: 2,
  failureQuorum: 1,
  persistence: 'aof',
  fullSyncMs: 500,
  incidents: [{ quietMs: 60_000, faults: [] }],
};

describe('a simulated cluster', () => {
  it('violates no rule in fifty hours of incidents', () => {
    const rules = new Set(DEFAULT_RULES);
    const broken = Array.from({ length: SEED_COUNT }, (_, seed) => ({
      seed,
      violation: run(planScenario(seed, HOURS_PER_SEED), { rules }).violation,
    })).filter(({ violation }) => violation !== null);
    expect(broken).toEqual([]);
  });

  it('is deterministic for a seed', () => {
    const trace = (): readonly string[] => {
      const lines: string[] = [];
      run(planScenario(3, 3), { rules: new Set(), onLine: (line) => lines.push(line) });
      return lines;
    };
    const lines = trace();
    expect(lines.length).toBeGreaterThan(50);
    expect(trace()).toEqual(lines);
  });

  it('accepts and keeps writes when nothing fails', () => {
    const result = run(QUIET, { rules: new Set<Rule>(['convergence']) });
    expect(result).toMatchObject({ violation: null, lost: 0 });
    expect(result.writes).toBeGreaterThan(40);
  });
});
