import type { ResourceCheck } from '@undermoon/broker-api/client';

import { runAbortable, type AdminOptions } from '../context.ts';
import { takeFullSnapshot } from '../status/inspector.ts';
import { sortBySeverity, type Problem, type Severity } from '../status/problem.ts';
import { findProblems } from '../status/problems.ts';
import { isDevelopmentSetup } from '../status/redundancy.ts';
import type { Snapshot } from '../status/snapshot.ts';
import { CHECKS, collectEvidence, type CheckName } from './checks.ts';

/** The outcome of one check. */
export interface CheckResult {
  readonly name: CheckName;
  /** The severity of its worst problem. Without problems, `ok`, or `skipped` if there was nothing to judge by. */
  readonly status: Severity | 'ok' | 'skipped';
  /** What was checked and found, in a few words. */
  readonly summary: string;
  readonly problems: readonly Problem[];
}

/** The result of `diagnose`. */
export interface Diagnosis {
  /** All proxies have loopback addresses. Findings that matter only in production then have the severity `info`. */
  readonly isDevelopment: boolean;
  readonly checks: readonly CheckResult[];
}

/**
 * Reviews an installation: the problems of `findProblems`, plus versions, persistence, limits, spare capacity,
 * placement, configuration and security. It changes nothing, and needs only a token with the role `read`.
 */
export function diagnose(options: AdminOptions): Promise<Diagnosis> {
  return runAbortable(options, [], async ({ broker, access }) => {
    const [snapshot, resources] = await Promise.all([
      takeFullSnapshot(broker, access),
      broker.checkResources(),
    ]);
    return runChecks(snapshot, resources);
  });
}

/** The pure part of `diagnose`. */
export function runChecks(snapshot: Snapshot, resources: ResourceCheck): Diagnosis {
  const isDevelopment = isDevelopmentSetup(snapshot);
  const evidence = collectEvidence(snapshot, resources);
  const known = findProblems(snapshot);
  const getCheckName = ({ code }: Problem): CheckName =>
    CHECKS.find(({ codes }) => codes.includes(code))?.name ?? 'health';
  const checks = CHECKS.map(({ name, run }): CheckResult => {
    const { summary, findings } = run(evidence);
    const problems = sortBySeverity([
      ...known.filter((problem) => getCheckName(problem) === name),
      ...findings.map((each): Problem => (isDevelopment ? { ...each, severity: 'info' } : each)),
    ]);
    const status = problems[0]?.severity ?? (summary === null ? 'skipped' : 'ok');
    return { name, status, summary: summary ?? 'no proxy of a cluster has reported', problems };
  });
  return { isDevelopment, checks };
}
