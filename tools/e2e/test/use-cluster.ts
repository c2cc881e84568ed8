import { chooseSeed } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach } from 'vitest';

const START_TIMEOUT_MS = 90_000;

/** Starts one cluster for all tests in a file, and prints its log tails when a test fails. */
export function useCluster<T extends { stop(): Promise<void>; formatLogTails?(): string }>(
  start: () => Promise<T>,
): () => T {
  let cluster: T | null = null;
  const running = (): T => {
    if (cluster === null) throw new Error('the cluster did not start');
    return cluster;
  };
  beforeAll(async () => {
    cluster = await start();
  }, START_TIMEOUT_MS);
  beforeEach(({ onTestFailed }) => {
    onTestFailed(() => console.error(running().formatLogTails?.() ?? ''));
  });
  afterAll(() => cluster?.stop());
  return running;
}

/** Chooses a seed and prints it, so that the run can be reproduced. */
export function printedSeed(what: string): number {
  const seed = chooseSeed(process.env['E2E_SEED']);
  console.info(`${what}: seed ${seed} (reproduce with E2E_SEED=${seed})`);
  return seed;
}

/** Returns all proxies as seed nodes, because a client falls back to its seeds after losing all known nodes. */
export function startNodes(cluster: {
  proxies: readonly { address: string }[];
}): readonly string[] {
  return cluster.proxies.map(({ address }) => address);
}
