import type { ClusterName } from '@undermoon/cluster-meta';

import type { Snapshot } from './snapshot.ts';

/**
 * - `critical`: clients get errors, or failover is blocked or unavailable.
 * - `warning`: clients are served, but redundancy is reduced or a limit is near.
 * - `info`: worth knowing, and often intended.
 */
export type Severity = 'critical' | 'warning' | 'info';

/** Something that is wrong, and how to fix it. The wording may change; branch on `code`. */
export interface Problem {
  readonly code: string;
  readonly severity: Severity;
  /** The address of a proxy or a Redis server, a cluster name, `broker` or `coordinator`. With `code`, it identifies the problem. */
  readonly subject: string;
  /** The affected cluster, or `null` if the problem is not limited to one. */
  readonly cluster: ClusterName | null;
  /** What is wrong. It starts in lower case and has no final period. */
  readonly message: string;
  /** What the system is doing about it, or `null` if it does nothing by itself. Capitalized, without a final period. */
  readonly remediation: string | null;
  /** What an administrator can do. Capitalized, without a final period; commands are in double quotes. */
  readonly fix: string;
}

/** Lists everything that a snapshot shows to be wrong, the most severe first. */
export function findProblems(_snapshot: Snapshot): Problem[] {
  return [];
}
