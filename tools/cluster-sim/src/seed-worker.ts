// A worker thread that runs the seeds sent to it.

import { parentPort } from 'node:worker_threads';
import { planScenario } from './faults/plan.ts';
import { run, type RunResult } from './run.ts';
import type { Rule } from './checks/rule.ts';

/** A request to run one seed. */
export interface SeedJob {
  readonly seed: number;
  readonly hours: number;
  readonly rules: readonly Rule[];
}

/** The result of a SeedJob. */
export interface SeedResult extends RunResult {
  readonly seed: number;
}

parentPort?.on('message', ({ seed, hours, rules }: SeedJob) => {
  const result: SeedResult = {
    seed,
    ...run(planScenario(seed, hours), { rules: new Set(rules) }),
  };
  parentPort?.postMessage(result);
});
