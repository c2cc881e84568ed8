import { Worker } from 'node:worker_threads';
import type { SeedJob, SeedResult } from './seed-worker.ts';

/** The seeds to run and their options. */
export interface SeedRange {
  readonly first: number;
  readonly count: number;
  /** Simulated incidents per seed. */
  readonly incidents: number;
  readonly theme: SeedJob['theme'];
  readonly threads: number;
}

/** Runs seeds on worker threads and reports each result as it arrives. Rejects if a worker fails. */
export async function runSeeds(
  { first, count, incidents, theme, threads }: SeedRange,
  onResult: (result: SeedResult) => void,
): Promise<void> {
  let next = first;
  const runThread = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const worker = new Worker(new URL('./seed-worker.js', import.meta.url));
      const startNext = (): void => {
        if (next >= first + count) {
          resolve(worker.terminate().then(() => undefined));
          return;
        }
        const job: SeedJob = { seed: next++, incidents, theme };
        worker.postMessage(job);
      };
      worker.on('error', reject);
      worker.on('message', (result: SeedResult) => {
        onResult(result);
        startNext();
      });
      startNext();
    });
  await Promise.all(Array.from({ length: Math.min(threads, count) }, runThread));
}
