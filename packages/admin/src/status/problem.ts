import type { ServiceFailure } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';
import { nameSome } from '@undermoon/runtime';

import type { ProblemCode, Severity, SeverityOf } from './problem-codes.ts';
import type { DetailsOf } from './describe/fix-details.ts';
import { FIXES } from './describe/fixes.ts';
import type { Instructions } from './describe/installation.ts';

/** Something that is wrong, and how to fix it. The wording may change; branch on `code`. */
export interface Problem {
  readonly code: ProblemCode;
  readonly severity: Severity;
  /** The address of a proxy or a Redis server, a cluster name, `broker` or `coordinator`. */
  readonly subject: string;
  /** The affected cluster, or `null` if the problem is not limited to one. */
  readonly cluster: ClusterName | null;
  /** What is wrong. It starts in lower case and has no final period. */
  readonly message: string;
  /** What the system is doing about it, or `null` if it does nothing by itself. Capitalized, without a final period. */
  readonly remediation: string | null;
  /** What an administrator can do. Capitalized, without a final period; commands are in double quotes. */
  readonly fix: string;
  /** The hosts that are at fault, by name or IP address. Absent if `subject` says it all, or if they are unknown. */
  readonly hosts?: readonly string[];
  /** The IDs of the affected shards of `cluster`. Absent if `subject` says it all, or if they are unknown. */
  readonly shards?: readonly number[];
  /** Present if clients cannot use `shards`: what fails. */
  readonly access?: 'all' | 'reads' | 'writes';
  /** For `SHARD_UNAVAILABLE`, what fails in each shard. */
  readonly failures?: readonly ServiceFailure[];
  /** For `SHARD_UNAVAILABLE`, the codes of the problems that can explain it. Empty if there are none. */
  readonly causes?: readonly ProblemCode[];
  /** Present if it is a normal stage of planned work or of a role change. Its severity is then `info`. */
  readonly isProgress?: true;
}

/** A problem whose fix has not been written yet, because that depends on the installation. */
export interface Finding extends Omit<Problem, 'fix'> {
  readonly getFix: (how: Instructions) => string;
}

/** The texts of a problem, its place, and what its fix depends on. */
export type FindingDetails<Code extends ProblemCode> = Pick<Problem, 'message'> &
  Partial<Pick<Problem, 'cluster' | 'remediation' | 'hosts' | 'shards' | 'access'>> &
  DetailsOf<Code>;

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'info'];

/** Creates a finding. `cluster` and `remediation` default to `null`. */
export function createFinding<Code extends ProblemCode>(
  code: Code,
  severity: SeverityOf<Code>,
  subject: string,
  details: FindingDetails<Code>,
): Finding {
  const { cluster = null, message, remediation = null, hosts, shards, access } = details;
  const place = { ...(hosts && { hosts }), ...(shards && { shards }), ...(access && { access }) };
  const getFix = (how: Instructions): string => FIXES[code]({ ...details, subject, cluster }, how);
  return { code, severity, subject, cluster, message, remediation, getFix, ...place };
}

/** Writes the fixes of some findings for an installation. */
export function addFixes(findings: readonly Finding[], how: Instructions): Problem[] {
  return findings.map(({ getFix, ...finding }) => ({ ...finding, fix: getFix(how) }));
}

/** Puts the most severe problems first, and otherwise keeps the order. */
export function sortBySeverity<T extends Pick<Problem, 'severity'>>(problems: readonly T[]): T[] {
  return problems.toSorted(
    (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
  );
}

/**
 * Selects the problems for a caller who is limited to `clusters`, or all if that is `null`. A problem of the whole
 * installation can name other clusters, so only its existence is shown.
 */
export function selectVisibleProblems(
  problems: readonly Problem[],
  clusters: readonly string[] | null,
): readonly Problem[] {
  if (clusters === null) return problems;
  const own = problems.filter(({ cluster }) => cluster !== null && clusters.includes(cluster));
  const shared = problems.find(
    ({ cluster, severity }) => cluster === null && severity === 'critical',
  );
  if (shared === undefined) return own;
  const message = 'the installation has a problem that may affect your clusters';
  const fix = 'Ask an administrator whose token is not limited to clusters';
  const { code, severity } = shared;
  return [
    { code, severity, cluster: null, subject: 'broker', message, remediation: null, fix },
    ...own,
  ];
}

/** Names the first of several addresses, as in `h:1 and 2 more`. */
export function nameFirst(items: readonly { readonly address: string }[]): string {
  return nameSome(
    items.map(({ address }) => address),
    1,
  );
}
