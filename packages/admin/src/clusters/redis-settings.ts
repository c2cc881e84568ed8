import {
  findRedisSettingName,
  isRedisSettingValue,
  REDIS_FIELD_PREFIX,
  REDIS_UNSET_FIELD,
  type NodeAddress,
} from '@undermoon/cluster-meta';

import { sleep, throwIfAborted } from '../abort.ts';
import {
  checkNonNegative,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { takeSnapshot } from '../status/inspector.ts';
import type { Problem } from '../status/problem.ts';
import { findSettingWarnings } from '../status/setting-warnings.ts';
import type { ProxyStatus } from '../status/snapshot.ts';

const DEFAULT_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 100;
const STORABLE =
  'a Redis parameter that a cluster can store (persistence mode, replication, networking and credentials belong in redis.conf)';

/** Options of `changeRedisSettings`. */
export interface RedisSettingsOptions extends ClusterOptions {
  /** Values by parameter name, as `CONFIG SET` takes them. `null` removes a setting; servers keep its value until they restart. */
  readonly settings: Readonly<Record<string, string | null>>;
  /** Maximum time to wait for the proxies, in milliseconds. Default: 10,000. */
  readonly timeoutMs?: number;
}

/** The result of a change that the broker has stored. */
export interface RedisSettingsResult {
  /** The proxies that have not confirmed the change. They apply it once a coordinator reaches them. */
  readonly pending: readonly NodeAddress[];
  /** The changed settings that servers have rejected, or that have another value there. */
  readonly warnings: readonly Problem[];
}

/**
 * Stores or removes Redis settings of a cluster, and waits until its reachable proxies have applied them.
 * @throws AdminError INVALID_ARGUMENT for a parameter that is not on the allow list.
 */
export function changeRedisSettings(options: RedisSettingsOptions): Promise<RedisSettingsResult> {
  return runOperation(options, ['cluster', 'settings', 'timeoutMs'], async (context) => {
    const { broker, access, signal } = context;
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    checkNonNegative('timeoutMs', timeoutMs);
    const cluster = toClusterName(options.cluster);
    const settings = new Map(Object.entries(options.settings).map(parseSetting));
    const removed = [...settings.keys()].filter((name) => settings.get(name) === null);
    await broker.changeClusterConfig(cluster, [
      ...[...settings].flatMap(([name, value]) =>
        value === null ? [] : [[`${REDIS_FIELD_PREFIX}${name}`, value] as const],
      ),
      ...(removed.length === 0 ? [] : [[REDIS_UNSET_FIELD, removed.join(' ')] as const]),
    ]);
    const endAt = performance.now() + timeoutMs;
    for (;;) {
      const proxies = (await takeSnapshot(broker, access)).proxies
        .filter((proxy) => proxy.cluster === cluster)
        .map((proxy) => ({
          ...proxy,
          settingProblems: (proxy.settingProblems ?? []).filter(({ name }) => settings.has(name)),
        }));
      const pending = proxies.filter(isPending);
      if (pending.every(({ epoch }) => epoch === null) || performance.now() >= endAt) {
        const warnings = findSettingWarnings(proxies);
        return { pending: pending.map(({ address }) => address), warnings };
      }
      await sleep(POLL_INTERVAL_MS, signal);
      throwIfAborted(signal);
    }
  });
}

function parseSetting([given, value]: readonly [string, string | null]): [string, string | null] {
  const name = findRedisSettingName(given);
  if (name === null) throw invalidArgument('setting', STORABLE, given);
  if (value === null || isRedisSettingValue(value)) return [name, value];
  throw invalidArgument(name, 'at most 256 printable ASCII characters', value);
}

function isPending({ epoch, desiredEpoch, settingProblems = [] }: ProxyStatus): boolean {
  return (
    epoch === null || epoch < desiredEpoch || settingProblems.some(({ kind }) => kind === 'pending')
  );
}
