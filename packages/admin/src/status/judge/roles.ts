import type { RoleStatus } from '@undermoon/broker-api/client';
import { formatDuration } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { ProblemCode } from '../problem-codes.ts';
import type { Snapshot } from '../snapshot.ts';

/** Three times the archiver's default interval. */
const LAG_MAX_MS = 30_000;

/** The problems of a standby's proxies that matter although these serve nothing. */
const STANDBY_CODES: ReadonlySet<ProblemCode> = new Set([
  'PROXY_UNREACHABLE',
  'PROXY_DRAINED',
  'ACCESS_DENIED',
]);

/** The roles and the proxies are fetched separately, so around a change of role only one of them may show it. */
export function isStandby({ roles = [], proxies }: Snapshot, name: string | null): boolean {
  return (
    roles.some(({ cluster, role }) => cluster === name && role === 'standby') ||
    proxies.some((proxy) => proxy.isStandby && proxy.cluster === name)
  );
}

/** Adds the findings about roles. A standby has no masters and serves no slots, so most others do not apply to it. */
export function applyRoles(snapshot: Snapshot, findings: readonly Finding[]): Finding[] {
  return [
    ...findings.flatMap((finding) => {
      if (!isStandby(snapshot, finding.cluster)) return [finding];
      if (!STANDBY_CODES.has(finding.code)) return [];
      return [
        finding.severity === 'critical' ? { ...finding, severity: 'warning' as const } : finding,
      ];
    }),
    ...(snapshot.roles ?? []).flatMap(findRoleProblems),
    ...findUnfenced(snapshot),
  ];
}

function findUnfenced({ backups = [], roles = [] }: Snapshot): Finding[] {
  return backups.flatMap(({ cluster, report }) => {
    if (report?.isSuperseded !== true || roles.some((role) => role.cluster === cluster)) return [];
    const message = `cluster ${cluster} still takes writes, although its archiver reports that a standby has been promoted`;
    return createFinding('CLUSTER_NOT_FENCED', 'warning', cluster, { cluster, message });
  });
}

/** Describes a cluster that is not a primary in a few words, such as `standby, 400 ms behind`. */
export function formatRole({ role, report, lagMs }: RoleStatus): string {
  if (role !== 'standby') return role;
  if (lagMs === null) return 'standby, loading';
  const age = formatDuration(lagMs);
  if (report?.phase === 'holding') return `standby, stopped at a point from ${age} ago`;
  return `standby, ${age} behind${report?.isFinal === true ? ', ready for a switchover' : ''}`;
}

function findRoleProblems(status: RoleStatus): Finding[] {
  const { cluster, role, isSuperseded, isRunning } = status;
  if (role !== 'standby') {
    const message = isSuperseded
      ? `cluster ${cluster} serves no clients, because its standby has been promoted`
      : `cluster ${cluster} refuses writes, because it has been demoted`;
    return [
      createFinding('CLUSTER_DEMOTED', 'warning', cluster, { cluster, message, isSuperseded }),
    ];
  }
  const message = `cluster ${cluster} serves no clients: it is a ${formatRole(status)}`;
  const problem = findStandbyProblem(status);
  if (problem === null)
    return [createFinding('CLUSTER_STANDBY', 'info', cluster, { cluster, message })];
  const details = {
    cluster,
    message: `${message}, and ${problem}`,
    isRunning,
    location: status.location,
  };
  return [createFinding('STANDBY_BEHIND', 'warning', cluster, details)];
}

function findStandbyProblem({ isRunning, report, lagMs }: RoleStatus): string | null {
  if (!isRunning) return 'its process is not running';
  if (report?.error) return `has a problem: ${report.error.replace(/\.$/, '')}`;
  if (report === null || lagMs === null) return 'cannot be promoted yet';
  if (report.phase === 'following' && !report.isFinal && lagMs > LAG_MAX_MS)
    return 'gets no newer points';
  if (report.canFence === false)
    return 'could not fence its primary, because "undermoon standby enable" has not been run there';
  return report.missingReplicas > 0 ? 'not all of its replicas follow' : null;
}
