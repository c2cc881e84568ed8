import type { ProxyUserStatus, UserStatus } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { createFinding, nameFirst, type Finding } from '../problem.ts';

/**
 * Warns about proxies that the broker cannot log in to, or at which the ACL users are no boundary. Unreachable proxies
 * are left out, because they are reported as problems of the cluster.
 */
export function findUserWarnings(
  cluster: ClusterName,
  { version, userCount, proxies }: UserStatus,
): Finding[] {
  const warnings: Finding[] = [];
  const warn = (
    code: 'BROKER_LOGIN_FAILED' | 'USERS_NOT_ENFORCED' | 'USERS_WITHOUT_CONTROL_PASSWORD',
    matches: (proxy: ProxyUserStatus) => boolean,
    describe: (subject: string) => string,
  ): void => {
    const affected = proxies.filter(matches);
    if (affected[0] === undefined) return;
    const message = describe(`proxy ${nameFirst(affected)}`);
    warnings.push(createFinding(code, 'warning', affected[0].address, { cluster, message }));
  };
  warn(
    'BROKER_LOGIN_FAILED',
    ({ state }) => state === 'rejecting',
    (subject) =>
      `the broker cannot log in to ${subject}, which blocks failovers in cluster ${cluster}`,
  );
  if (version === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'behind',
    (subject) => `the current ACL users of cluster ${cluster} have not reached ${subject}`,
  );
  if (userCount === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'unsupported',
    (subject) => `the ACL users of cluster ${cluster} are not enforced by ${subject}`,
  );
  warn(
    'USERS_WITHOUT_CONTROL_PASSWORD',
    ({ hasControlPassword }) => hasControlPassword === false,
    (subject) =>
      `cluster ${cluster} has ACL users, but any client can bypass them at ${subject} by logging in as "undermoon"`,
  );
  return warnings;
}
