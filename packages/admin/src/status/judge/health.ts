// The one definition of a healthy cluster, for everything that shows health or waits for it.
import { getProblemKind, PROBLEM_KINDS, type ProblemCode } from '../problem-codes.ts';
import type { Problem } from '../problem.ts';
import { explainRejection } from './rejections.ts';
import { isStandby } from './roles.ts';
import type { Snapshot } from '../snapshot.ts';

/**
 * - `healthy`: no shard fails reads or writes, fewer than a quarter of the commands fail, none keep waiting, and every replica is in sync.
 * - `changing`: only planned work or a role change keeps it from being healthy, as when a new replica syncs.
 * - `unhealthy`: a problem does.
 */
export type ClusterHealth = 'healthy' | 'changing' | 'unhealthy';

/** The problems that a wait ignores. */
export interface Exemptions {
  readonly codes?: readonly ProblemCode[];
  /** The addresses of proxies and Redis servers. */
  readonly subjects?: readonly string[];
}

/** The part of a `MonitorView` or a `Status` that decides health. */
export interface JudgedView {
  readonly snapshot: Snapshot | null;
  readonly problems: readonly Problem[];
  readonly brokerError?: string | null;
}

/** The problems that maintenance does not wait for. They put no copy of the data at risk, and a restart or more servers may be their fix. */
export const MAINTENANCE_EXEMPTIONS: { readonly codes: readonly ProblemCode[] } = {
  codes: [...PROBLEM_KINDS.keys()].filter(
    (code): code is ProblemCode => PROBLEM_KINDS.get(code)?.allowsMaintenance === true,
  ),
};

/** Checks whether a problem keeps a cluster from being healthy. */
export function affectsHealth(problem: Omit<Problem, 'fix'>, cluster: string): boolean {
  if (problem.cluster !== cluster) return false;
  return problem.severity === 'critical' || getProblemKind(problem.code).group === 'cluster';
}

/** Returns the health of a cluster, and the messages of the problems that make it unhealthy. */
export function judgeCluster(
  all: readonly Problem[],
  cluster: string,
): { readonly health: ClusterHealth; readonly problems: string[] } {
  const own = all.filter((problem) => affectsHealth(problem, cluster));
  const problems = own.flatMap(({ isProgress, message }) => (isProgress ? [] : message));
  if (problems.length > 0) return { health: 'unhealthy', problems };
  return { health: own.length > 0 ? 'changing' : 'healthy', problems };
}

/**
 * Says why a wait for a healthy cluster must continue, or returns `null`. Unfinished planned work counts, and so does a
 * failed probe that is too recent to be a problem. Before a restart, pass a new view from `ClusterMonitor.next` or `getStatus`.
 */
export function findBlocker(
  { snapshot, problems, brokerError }: JudgedView,
  cluster: string,
  { codes = [], subjects = [] }: Exemptions = {},
): string | null {
  if (snapshot === null || brokerError) return 'the broker cannot be queried';
  if (!snapshot.clusters.some((name) => name === cluster)) return `cluster ${cluster} not found`;
  const cause = problems
    .filter((problem) => affectsHealth(problem, cluster) && problem.failures === undefined)
    .find(({ code, subject }) => !codes.includes(code) && !subjects.includes(subject));
  if (cause !== undefined) return cause.message;
  const service = snapshot.service?.clusters.find((each) => each.cluster === cluster);
  if (isStandby(snapshot, cluster)) return null;
  if (service === undefined || codes.includes('SHARD_UNAVAILABLE')) return null;
  const failure = [...service.failures, ...service.unconfirmed].find(({ port, error }) => {
    // A failure without a port comes from the error counts of clients, not from a probe.
    const code = port === null ? 'ERROR_RATE_HIGH' : explainRejection(error, '')?.code;
    return code === undefined || !codes.includes(code);
  });
  return failure ? `shard ${failure.shard} fails at ${failure.address}: ${failure.error}` : null;
}
