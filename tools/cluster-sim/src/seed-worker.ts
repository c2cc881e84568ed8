// A worker thread that runs the seeds sent to it.

import { parentPort } from 'node:worker_threads';
import type { Durability } from '@undermoon/cluster-meta';
import { planScenario } from './faults/plan.ts';
import { run, type RunResult } from './run.ts';

/** A request to run one seed. */
export interface SeedJob {
  readonly seed: number;
  readonly incidents: number;
}

/** The result of a SeedJob. */
export interface SeedResult extends RunResult {
  readonly seed: number;
  readonly durability: Durability;
}

parentPort?.on('message', ({ seed, incidents }: SeedJob) => {
  const scenario = planScenario(seed, incidents);
  const result: SeedResult = { seed, durability: scenario.durability, ...run(scenario) };
  parentPort?.postMessage(result);
});
