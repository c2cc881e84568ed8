import type { ProxyUserStatus, UserStatus } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import type { WarningCode } from './problem-codes.ts';
import { createProblem, nameFirst, type Problem } from './problem.ts';

/**
 * Warns about proxies that the broker cannot log in to, or at which the ACL users are no boundary. Unreachable proxies
 * are left out, because they are reported as problems of the cluster.
 */
export function findUserWarnings(
  cluster: ClusterName,
  { version, userCount, proxies }: UserStatus,
): Problem[] {
  const warnings: Problem[] = [];
  const warn = (
    code: WarningCode,
    matches: (proxy: ProxyUserStatus) => boolean,
    describe: (subject: string) => string,
    fix: string,
  ): void => {
    const affected = proxies.filter(matches);
    if (affected[0] === undefined) return;
    const message = describe(`proxy ${nameFirst(affected)}`);
    warnings.push(createProblem(code, 'warning', affected[0].address, { cluster, message, fix }));
  };
  warn(
    'BROKER_LOGIN_FAILED',
    ({ state }) => state === 'rejecting',
    (subject) =>
      `the broker cannot log in to ${subject}, which blocks failovers in cluster ${cluster}`,
    'Give brokers and proxies the same control_password, and check their certificates',
  );
  if (version === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'behind',
    (subject) => `the current ACL users of cluster ${cluster} have not reached ${subject}`,
    'Check that a coordinator newer than undermoon 0.6 is running, and that its token has the admin role',
  );
  if (userCount === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'unsupported',
    (subject) => `the ACL users of cluster ${cluster} are not enforced by ${subject}`,
    'Upgrade all proxies from undermoon 0.6',
  );
  warn(
    'USERS_WITHOUT_CONTROL_PASSWORD',
    ({ hasControlPassword }) => hasControlPassword === false,
    (subject) =>
      `cluster ${cluster} has ACL users, but any client can bypass them at ${subject} by logging in as "undermoon"`,
    'Set control_password on all proxies',
  );
  return warnings;
}
