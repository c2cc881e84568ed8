import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  type LocalCluster,
  type LocalClusterOptions,
  startCluster,
} from '@undermoon/local-cluster';
import type { Section } from '../report.ts';

/** Holds the data and logs of all clusters. */
export const DIRECTORY: string = path.join(tmpdir(), `undermoon-size-${process.pid}`);
export const WAIT = { timeoutMs: 600_000 };

export interface TrialResult {
  readonly section: Section;
  readonly missedGoals: readonly string[];
}

/** Starts a cluster with default settings. */
export function startTrialCluster(
  name: string,
  options: LocalClusterOptions,
): Promise<LocalCluster> {
  const directory = path.join(DIRECTORY, name);
  return startCluster({ preset: 'production', directory, ...WAIT, ...options });
}

export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(ms < 10_000 ? 2 : 0)} s`;
}
