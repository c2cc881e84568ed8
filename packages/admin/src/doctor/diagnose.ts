import { sleep } from '../abort.ts';
import { findOlderBrokers } from '../broker-releases.ts';
import { runAbortable, type AdminOptions } from '../context.ts';
import { getProblemKind, type CheckName, type Severity } from '../status/problem-codes.ts';
import { addFixes, sortBySeverity, type Finding, type Problem } from '../status/problem.ts';
import { nameCopiedKeys } from '../status/name-copied-keys.ts';
import { findProblems } from '../status/judge/problems.ts';
import { isDevelopmentSetup } from '../status/judge/redundancy.ts';
import type { Snapshot } from '../status/snapshot.ts';
import { CHECKS, collectEvidence, listFollowedClusters } from './checks.ts';
import { findDeniedReceipts } from './denied-receipts.ts';
import { addDeniedSyncs } from './denied-syncs.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { getInstructions } from '../status/describe/installation.ts';

/** How long the write rate is measured. It spans several of the samples that proxies take about once a second. */
const WRITE_SAMPLE_MS = 3000;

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
 * Reviews an installation: the problems of `findProblems`, plus versions, persistence, backups, limits, spare capacity,
 * placement, configuration and security. It changes nothing, and needs only a token with the role `read`.
 * If a cluster has a continuous backup, it measures the write rate for three seconds.
 */
export function diagnose(options: AdminOptions): Promise<Diagnosis> {
  return runAbortable(options, [], (context) =>
    withMonitor(context, async (monitor) => {
      const inspected = await monitor.inspect();
      const [snapshot, faults] = await Promise.all([
        addDeniedSyncs(inspected.snapshot, context.access.servers),
        findDeniedReceipts(inspected.snapshot, context.access.servers),
      ]);
      const older = await findOlderBrokers(context.broker, snapshot.deployment?.brokers);
      let later: Snapshot | undefined;
      if (listFollowedClusters(snapshot).length > 0) {
        await sleep(WRITE_SAMPLE_MS, context.signal);
        later = (await monitor.next({ skipProbes: true })).snapshot;
      }
      const diagnosis = runChecks(snapshot, later, older, faults);
      const checks = diagnosis.checks.map(async (check) => ({
        ...check,
        problems: await nameCopiedKeys(context, snapshot, check.problems),
      }));
      return { ...diagnosis, checks: await Promise.all(checks) };
    }),
  );
}

/**
 * The pure part of `diagnose`. Write rates are measured between `snapshot` and `later`.
 * @param faults What was found on the servers themselves. It matters in a development setup too.
 */
export function runChecks(
  snapshot: Snapshot,
  later?: Snapshot,
  olderBrokers?: readonly string[],
  faults: readonly Finding[] = [],
): Diagnosis {
  const isDevelopment = isDevelopmentSetup(snapshot);
  const evidence = collectEvidence(snapshot, later, olderBrokers);
  const outcomes = CHECKS.map(({ name, run }) => ({ name, ...run(evidence) }));
  const all = sortBySeverity([
    ...findProblems(snapshot),
    ...addFixes(faults, getInstructions(snapshot)),
    ...addFixes(
      outcomes.flatMap(({ findings }) => findings),
      getInstructions(snapshot),
    ).map((each): Problem => (isDevelopment ? { ...each, severity: 'info' } : each)),
  ]);
  const checks = outcomes.map(({ name, summary }): CheckResult => {
    const problems = all.filter(({ code }) => getProblemKind(code).check === name);
    const status = problems[0]?.severity ?? (summary === null ? 'skipped' : 'ok');
    return { name, status, summary: summary ?? 'no proxy of a cluster has reported', problems };
  });
  return { isDevelopment, checks };
}
