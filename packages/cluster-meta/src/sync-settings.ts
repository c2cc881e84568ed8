// The Redis settings with which a full sync finishes the first time. See docs/operations/redis-settings.md.

import { parseMemorySize, parseOutputLimits } from './client-limits.ts';
import type { ClusterConfig } from './cluster-config.ts';
import { findLockReason, OUTPUT_LIMIT_SETTING, type RedisSettings } from './redis-settings.ts';

const MB = 2 ** 20;
/** The Redis parameter that sizes the replication backlog. */
export const BACKLOG_SETTING = 'repl-backlog-size';
/** Those of Redis and of Valkey. */
const DEFAULT_BACKLOGS = ['1mb', '10mb'];

/** The releases of Redis that introduced the newer parameters. A server does not start with one that it lacks. */
const FIRST_RELEASES: Readonly<Record<string, number>> = {
  'lazyfree-lazy-user-del': 6,
  'lazyfree-lazy-user-flush': 6.2,
  'repl-diskless-load': 6,
};

/**
 * Derives the replication and lazy freeing settings of a Redis or Valkey server from its memory.
 * @param maxMemoryBytes Its `maxmemory`, or 0 if it has none.
 * @param release Its major and minor version, such as 6.2. Default: one that has all parameters.
 */
export function deriveSyncSettings(
  maxMemoryBytes: number,
  release: number = Infinity,
): RedisSettings {
  const memoryMb = maxMemoryBytes / MB;
  // The backlog always fills up, and counts towards `maxmemory`, so it stays small.
  const backlogMb = memoryMb === 0 ? 32 : Math.min(Math.ceil(memoryMb / 16), 256);
  // The output buffer holds the writes during a sync, whose duration grows with the data. A soft limit would cap that.
  const outputMb = memoryMb === 0 ? 2048 : Math.max(Math.ceil(memoryMb / 4), 256);
  const settings = {
    [BACKLOG_SETTING]: `${backlogMb}mb`,
    [OUTPUT_LIMIT_SETTING]: `replica ${outputMb}mb 0 0`,
    'replica-lazy-flush': 'yes',
    'lazyfree-lazy-server-del': 'yes',
    'lazyfree-lazy-user-del': 'yes',
    'lazyfree-lazy-user-flush': 'yes',
    'repl-diskless-sync': 'yes',
    'repl-diskless-sync-delay': '0',
    // The replica keeps its data until the whole snapshot is on its disk. `swapdb` would need twice the memory for that.
    'repl-diskless-load': 'disabled',
    // This limits silence, not the duration of a sync: both servers send keepalives while they save, flush or load.
    'repl-timeout': '60',
  };
  return Object.fromEntries(
    Object.entries(settings).filter(([name]) => (FIRST_RELEASES[name] ?? 0) <= release),
  );
}

/** The part of a cluster's settings that concerns its servers. */
export type StoredRedisSettings = Pick<ClusterConfig, 'redis' | 'redisLocked'>;

/** Returns the settings that proxies apply. A stored `maxmemory` implies the backlog, unless that is stored or locked itself. */
export function resolveRedisSettings({
  redis = {},
  redisLocked,
}: StoredRedisSettings): RedisSettings {
  const bytes = parseMemorySize(redis['maxmemory'] ?? '');
  if (bytes === null || findLockReason(redisLocked, BACKLOG_SETTING) !== null) return redis;
  return { [BACKLOG_SETTING]: deriveSyncSettings(bytes)[BACKLOG_SETTING] ?? '', ...redis };
}

/**
 * Chooses the backlog of a server for which the cluster stores none. A larger one that an administrator has chosen stays.
 * @param derived The backlog that follows from the stored `maxmemory`.
 * @param server Its `current` backlog, the `initialMaxMemory` with which it was first seen, and the backlog `lastSent` to it.
 */
export function chooseBacklog(
  derived: string,
  server: Readonly<Record<'current' | 'initialMaxMemory' | 'lastSent', string>>,
): string {
  const toBytes = (text = ''): number => parseMemorySize(text) ?? 0;
  const initial = deriveSyncSettings(toBytes(server.initialMaxMemory))[BACKLOG_SETTING];
  const current = toBytes(server.current);
  const isOwn = [...DEFAULT_BACKLOGS, initial, server.lastSent].every(
    (each) => toBytes(each) !== current,
  );
  return isOwn && current > toBytes(derived) ? server.current : derived;
}

/**
 * Compares the settings of a server with `deriveSyncSettings`. More generous values and other safe sync modes pass.
 * @param actual The values from `CONFIG GET`. A parameter that the server lacks is not checked.
 * @returns The recommended values of the parameters that should change.
 */
export function recommendSyncSettings(
  actual: RedisSettings,
  maxMemoryBytes: number,
): RedisSettings {
  const isAdequate = (name: string, value: string, derived: string): boolean => {
    switch (name) {
      case BACKLOG_SETTING: {
        const bytes = parseMemorySize(value) ?? 0;
        const derivedBytes = parseMemorySize(derived) ?? 0;
        // One that is left from a much larger `maxmemory` crowds out the data.
        const bytesMax = Math.max(derivedBytes, maxMemoryBytes / 2 || Infinity);
        return bytes >= derivedBytes && bytes <= bytesMax;
      }
      case OUTPUT_LIMIT_SETTING:
        return getReplicaLimitBytes(value) >= getReplicaLimitBytes(derived);
      case 'repl-diskless-sync':
      case 'repl-diskless-sync-delay':
        return true;
      case 'repl-diskless-load':
        return ['disabled', 'on-empty-db', 'swapdb'].includes(value);
      case 'repl-timeout':
        return Number(value) >= Number(derived);
      default:
        return value === derived;
    }
  };
  return Object.fromEntries(
    Object.entries(deriveSyncSettings(maxMemoryBytes)).filter(
      ([name, derived]) => !isAdequate(name, actual[name] ?? derived, derived),
    ),
  );
}

function getReplicaLimitBytes(text: string): number {
  const limits = parseOutputLimits(text);
  const { hardBytes = 0, softBytes = 0 } = (limits.ok ? limits.value.replica : undefined) ?? {};
  return Math.min(hardBytes || Infinity, softBytes || Infinity);
}
