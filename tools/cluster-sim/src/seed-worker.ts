// A worker thread that runs the seeds sent to it.

import { parentPort } from 'node:worker_threads';
import type { Durability } from '@undermoon/cluster-meta';
import { planSeed, type Theme } from './faults/plan-transactions.ts';
import { runAsync, type RunResult } from './run.ts';

/** A request to run one seed. */
export interface SeedJob {
  readonly seed: number;
  readonly incidents: number;
  readonly theme: Theme | undefined;
}

/** The result of a SeedJob. */
export interface SeedResult extends RunResult {
  readonly seed: number;
  readonly durability: Durability;
}

async function runJob({ seed, incidents, theme }: SeedJob): Promise<void> {
  const scenario = planSeed(theme, seed, incidents);
  const result: SeedResult = {
    seed,
    durability: scenario.durability,
    ...(await runAsync(scenario)),
  };
  parentPort?.postMessage(result);
}

// A rejection ends the worker with an error.
parentPort?.on('message', (job: SeedJob) => void runJob(job));
