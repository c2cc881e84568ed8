import {
  BrokerClientError,
  type BrokerClient,
  type MetaStore,
  type ProxyUserStatus,
  type UserStatus,
} from '@undermoon/broker-api/client';

import { orElse } from './inspector.ts';
import type { RedundancyWarning } from './redundancy.ts';

/** Warns about proxies that the broker cannot log in to, or at which the ACL users are no boundary. */
export async function fetchUserWarnings(
  broker: BrokerClient,
  { clusters }: MetaStore,
): Promise<RedundancyWarning[]> {
  const warnings = [...clusters.keys()].map(async (name) => {
    try {
      const status = await orElse(null, broker.userStatus(name));
      return status === null ? [] : findUserWarnings(name, status);
    } catch (error) {
      if (error instanceof BrokerClientError && error.code === 'CLUSTER_NOT_FOUND') return [];
      throw error;
    }
  });
  return (await Promise.all(warnings)).flat();
}

/** Unreachable proxies are left out, because they are reported as problems of the cluster. */
export function findUserWarnings(
  cluster: string,
  { version, userCount, proxies }: UserStatus,
): RedundancyWarning[] {
  const warnings: RedundancyWarning[] = [];
  const warn = (
    code: RedundancyWarning['code'],
    matches: (proxy: ProxyUserStatus) => boolean,
    describe: (subject: string) => string,
  ): void => {
    const [first, ...others] = proxies.filter(matches);
    if (first === undefined) return;
    const more = others.length > 0 ? ` and ${others.length} more` : '';
    warnings.push({ code, message: describe(`proxy ${first.address}${more}`) });
  };
  warn(
    'BROKER_LOGIN_FAILED',
    ({ state }) => state === 'rejecting',
    (subject) =>
      `the broker cannot log in to ${subject}, which blocks failovers in cluster ${cluster}. ` +
      'Give brokers and proxies the same control_password, and check their certificates',
  );
  if (version === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'behind',
    (subject) =>
      `the current ACL users of cluster ${cluster} have not reached ${subject}. ` +
      'Check that a coordinator newer than undermoon 0.6 is running, and that its token has the admin role',
  );
  if (userCount === 0) return warnings;
  warn(
    'USERS_NOT_ENFORCED',
    ({ state }) => state === 'unsupported',
    (subject) =>
      `the ACL users of cluster ${cluster} are not enforced by ${subject}. Upgrade all proxies from undermoon 0.6`,
  );
  warn(
    'USERS_WITHOUT_CONTROL_PASSWORD',
    ({ hasControlPassword }) => hasControlPassword === false,
    (subject) =>
      `cluster ${cluster} has ACL users, but any client can bypass them at ${subject} by logging in as "undermoon". Set control_password on all proxies`,
  );
  return warnings;
}
