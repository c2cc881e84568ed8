import { findEngine, type Engine } from './engine.ts';

/**
 * Finds the Redis or Valkey binary that `startCluster()` uses by default, for a program that starts its own servers.
 * @throws LocalClusterError NO_ENGINE, with installation instructions
 */
export function findDefaultEngine(): Promise<Engine> {
  // oxlint-disable-next-line node/no-process-env -- the default of the `env` option
  return findEngine(undefined, process.env);
}
