import { type BrokerClient, BrokerClientError } from '@undermoon/broker-api/client';
import { parseClusterName } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { SecretValues } from '../core/objects/secrets.ts';
import { findCluster, getRole } from '../core/plan/members.ts';
import type { ObservedState } from '../core/plan/observed-state.ts';
import type { UserReport } from '../core/plan/status.ts';
import { listManagedUsers, planUsers } from '../core/plan/users.ts';

/**
 * Keeps clients out during a restore, by turning the user `default` off in place of applying `spec.users`. That user
 * counts as managed, so `syncUsers` deletes it afterwards, which brings back the password of the proxies.
 */
export async function lockOutClients(
  broker: BrokerClient | null,
  { resource }: ObservedState,
): Promise<UserReport> {
  const cluster = parseClusterName(resource.spec.clusterName);
  const managed = ['default'];
  try {
    // The observed state is of no use here: this pass may just have created the cluster.
    if (cluster !== null && broker !== null && broker.brokers.length > 0) {
      const isLocked = (await broker.users(cluster)).users.some(({ name }) => name === 'default');
      if (!isLocked) await broker.setUser(cluster, 'default', { rules: ['reset'] });
    }
    return { reason: 'Pending', message: 'waiting for the restore', managed };
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    return { reason: 'BrokerError', message: error.message, managed };
  }
}

/** Applies `spec.users` through the broker. A user that is invalid or rejected does not hold up the others. */
export async function syncUsers(
  broker: BrokerClient | null,
  state: ObservedState,
  secrets: SecretValues,
  logger: Logger,
): Promise<UserReport> {
  const { resource } = state;
  const recorded = listManagedUsers(resource);
  if (resource.spec.users.length === 0 && recorded.length === 0) {
    return { reason: 'Synced', message: '', managed: [] };
  }
  if (getRole(state) === 'standby') {
    const message =
      'a standby has the users of its primary; spec.users applies once it is promoted';
    return { reason: 'Synced', message, managed: recorded };
  }
  const cluster = findCluster(state)?.name;
  if (broker === null || cluster === undefined) {
    return { reason: 'Pending', message: 'waiting for the cluster', managed: recorded };
  }
  const errors: string[] = [];
  const attempt = async <T>(subject: string, request: Promise<T>): Promise<T | null> => {
    try {
      return await request;
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      errors.push(`${subject}: ${error.message}`);
      return null;
    }
  };
  const existing = await attempt('cannot list users', broker.users(cluster));
  if (existing === null)
    return { reason: 'BrokerError', message: errors.join('; '), managed: recorded };

  const { updates, deletions, managed, problems, isSettled } = planUsers(
    resource,
    secrets,
    existing.users,
  );
  for (const name of deletions) {
    logger.info({ user: name }, 'deleting ACL user');
    await attempt(`user ${name}`, broker.deleteUser(cluster, name));
  }
  for (const { name, args, maxConnections, maxCommandsPerSecond } of updates) {
    logger.info({ user: name }, 'updating ACL user');
    const update = { rules: args, maxConnections, maxCommandsPerSecond };
    await attempt(`user ${name}`, broker.setUser(cluster, name, update));
  }
  const message = [...errors, ...problems].join('; ');
  if (errors.length > 0) return { reason: 'BrokerError', message, managed };
  if (!isSettled) return { reason: 'Pending', message: message || 'updating users', managed };
  return { reason: problems.length > 0 ? 'InvalidUser' : 'Synced', message, managed };
}
