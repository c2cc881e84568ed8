// The resource's memory settings are stored in the cluster, from where proxies apply them to running servers.

import {
  deriveSyncSettings,
  findLockReason,
  formatLockedSettings,
  OUTPUT_LIMIT_SETTING,
  REDIS_FIELD_PREFIX,
} from '@undermoon/cluster-meta';
import { listRedisParameters } from '../objects/storage.ts';
import { getCurrentMaxMemory } from './capacity.ts';
import { findCluster, isOutdated, isShapeReached, listMembers } from './members.ts';
import type { ObservedState } from './observed-state.ts';

/** Returns the configuration fields that store and lock the resource's Redis settings, or none if no change is due. */
export function planRedisSettings(state: ObservedState): readonly (readonly [string, string])[] {
  const maxMemory = chooseMaxMemory(state);
  const derived = deriveSyncSettings(maxMemory * 2 ** 20);
  const flags = listRedisParameters(state.resource);
  const locked = formatLockedSettings([
    ...flags,
    `maxmemory=${maxMemory}mb`,
    `maxmemory-policy=${choosePolicy(state, maxMemory)}`,
  ]);
  if (findCluster(state)?.config.redisLocked === locked) return [];
  const lock = ['redis_locked', locked] as const;
  const isFlag = findLockReason(locked, OUTPUT_LIMIT_SETTING) !== null;
  if (isFlag || maxMemory === getCurrentMaxMemory(state)) return [lock];
  // This one is not locked, because it also has the limits for clients.
  return [
    lock,
    [`${REDIS_FIELD_PREFIX}${OUTPUT_LIMIT_SETTING}`, derived[OUTPUT_LIMIT_SETTING] ?? ''],
  ];
}

/** Checks whether the cluster has stored the Redis settings of the spec. */
export const hasRedisSettings = (state: ObservedState): boolean =>
  getCurrentMaxMemory(state) === state.resource.spec.maxMemory &&
  planRedisSettings(state).length === 0;

function chooseMaxMemory(state: ObservedState): number {
  const desired = state.resource.spec.maxMemory;
  const current = getCurrentMaxMemory(state) ?? desired;
  // The data may fit only once it is spread over the added shards.
  if (desired <= current) return isShapeReached(state) ? desired : current;
  // An outdated pod may have a memory limit that is too low. Its request caps nothing, and it may never be replaced.
  const isRolledOut =
    state.sets.every(
      ({ maxMemory, revision }) =>
        maxMemory === null || (maxMemory === desired && revision !== null),
    ) &&
    !listMembers(state).some((member) => member.pod.hasMemoryLimit && isOutdated(state, member));
  return isRolledOut ? desired : current;
}

/** Eviction must not start at a limit that is about to be raised. */
function choosePolicy(state: ObservedState, maxMemory: number): string {
  const { maxMemory: desired, maxMemoryPolicy } = state.resource.spec;
  if (maxMemory >= desired || maxMemoryPolicy === 'noeviction') return maxMemoryPolicy;
  return findCluster(state)?.config.redis?.['maxmemory-policy'] ?? maxMemoryPolicy;
}
