import type { ServiceFailure } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';
import { nameSome } from '@undermoon/runtime';

import type { ProblemCode, Severity, SeverityOf } from './problem-codes.ts';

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
}

/** The texts of a problem, and its place. */
export type ProblemDetails = Pick<Problem, 'message' | 'fix'> &
  Partial<Pick<Problem, 'cluster' | 'remediation' | 'hosts' | 'shards' | 'access'>>;

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'info'];

/** Creates a problem. `cluster` and `remediation` default to `null`. */
export function createProblem<Code extends ProblemCode>(
  code: Code,
  severity: SeverityOf<Code>,
  subject: string,
  { cluster = null, message, remediation = null, fix, hosts, shards, access }: ProblemDetails,
): Problem {
  const place = { ...(hosts && { hosts }), ...(shards && { shards }), ...(access && { access }) };
  return { code, severity, subject, cluster, message, remediation, fix, ...place };
}

/** Puts the most severe problems first, and otherwise keeps the order. */
export function sortBySeverity(problems: readonly Problem[]): Problem[] {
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
