import type { ConfigChanges, StoredCluster } from '@undermoon/broker-api';
import {
  applyUserChange,
  isSameUser,
  NO_USERS,
  REDIS_FIELD_PREFIX,
  USER_LIMITS,
  type ClusterUser,
  type UserChange,
  type UserRequest,
  type UserSet,
} from '@undermoon/cluster-meta';
import {
  done,
  rejected,
  type ApplyContext,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { findProxyCluster, type StoreState } from '../state/model.ts';
import { changeConfig, clusterNotFound } from './cluster-ops.ts';

type CommandOf<K> = Extract<StoreCommand, { readonly kind: K }>;

/** Returns the ACL users of a cluster. */
export function getUsers({ users = NO_USERS }: StoredCluster): UserSet {
  if (users === 'redacted') throw new Error('the state contains redacted users');
  return users;
}

/** Returns one ACL user of a cluster, or `null` if it does not exist. */
export function findUser(cluster: StoredCluster, name: string): ClusterUser | null {
  return getUsers(cluster).users.find((user) => user.name === name) ?? null;
}

/** Stores a user, as a compare-and-swap on that user. The epoch is bumped only if the user changed. */
export function setUser(
  state: StoreState,
  { name, user, previous }: CommandOf<'set-user'>,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (!isSameUser(findUser(cluster, user.name), previous)) {
    return rejected(state, 'RETRY', `user ${user.name} was changed concurrently`);
  }
  if (isSameUser(user, previous)) return done(state, []);
  return changeUsers(state, cluster, { set: [user], remove: [] }, null);
}

export function deleteUser(
  state: StoreState,
  { name, userName }: CommandOf<'delete-user'>,
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster === undefined) return clusterNotFound(state, name);
  if (findUser(cluster, userName) === null) {
    return rejected(state, 'USER_NOT_FOUND', `cluster ${name} has no user ${userName}`);
  }
  return changeUsers(state, cluster, { set: [], remove: [userName] }, null);
}

/**
 * Applies a proxy's request, as a compare-and-swap on the version of its own cluster's users. Every coordinator relays
 * the same request, so an outdated or expired one is ignored without an error.
 */
export function applyUserRequest(
  state: StoreState,
  { address, request }: CommandOf<'relay-user-request'>,
  context: ApplyContext,
): StoreStep {
  const cluster = findProxyCluster(state, address);
  if (cluster?.name !== request.cluster) {
    return rejected(
      state,
      'PROXY_NOT_FOUND',
      `proxy ${address} is not in cluster ${request.cluster}`,
    );
  }
  const isCurrent =
    request.version === getUsers(cluster).version && context.nowSeconds <= request.expiresAt;
  if (!isCurrent) return done(state, []);
  const users = changeUsers(state, cluster, request, request.id);
  if (!users.outcome.ok || request.redis === undefined) return users;
  const config = changeConfig(users.state, cluster.name, listRedisChanges(request));
  return config.outcome.ok
    ? done(config.state, [...users.events, ...config.events])
    : { ...config, state };
}

/** Returns the Redis settings of a proxy's request as configuration fields. */
export function listRedisChanges({ redis = {} }: UserRequest): ConfigChanges {
  return Object.entries(redis).map(([name, value]) => [`${REDIS_FIELD_PREFIX}${name}`, value]);
}

function changeUsers(
  state: StoreState,
  cluster: StoredCluster,
  change: UserChange,
  requestId: string | null,
): StoreStep {
  const before = getUsers(cluster);
  const changed = applyUserChange(before.users, change);
  if (!changed.ok) return rejected(state, changed.code, changed.message);
  const requestIds =
    requestId === null
      ? before.requestIds
      : [...before.requestIds, requestId].slice(-USER_LIMITS.requestIdsMax);
  const users = { ...before, version: before.version + 1, requestIds, users: changed.value };
  const { name } = cluster;
  return done(bumpCluster(state, { ...cluster, users }), [
    ...change.set.map((user): StoreEvent => ({ kind: 'user-set', name, user: user.name })),
    ...change.remove.map((user): StoreEvent => ({ kind: 'user-deleted', name, user })),
  ]);
}
