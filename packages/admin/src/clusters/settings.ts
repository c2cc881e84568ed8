import { BrokerClientError } from '@undermoon/broker-api/client';
import {
  applyConfigField,
  CLUSTER_DEFAULTS,
  CLUSTER_SETTINGS,
  DEFAULT_CLUSTER_CONFIG,
  findConfigField,
  findRedisSettingName,
  findRedisSettingScope,
  parseMemorySize,
  REDIS_FIELD_PREFIX,
  REDIS_SETTING_NAMES,
  REDIS_UNSET_FIELD,
  type ClusterConfig,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { formatBytes, suggestion } from '@undermoon/runtime';

import {
  checkNonNegative,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { getInstructions } from '../status/describe/installation.ts';
import { addFixes, type Problem } from '../status/problem.ts';
import { findSettingWarnings } from '../status/judge/setting-warnings.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import { convertUnits } from './setting-units.ts';
import { waitForProxies } from './wait-for-proxies.ts';

/** What a new cluster has, and what a setting is reset to. */
const DEFAULTS = { ...DEFAULT_CLUSTER_CONFIG, durability: CLUSTER_DEFAULTS.durability };
const SCOPE_NAMES = { servers: 'Redis server', proxies: 'proxy', both: 'proxy and Redis server' };
const USER_SETTINGS = CLUSTER_SETTINGS.filter(({ managedBy }) => managedBy === undefined).toSorted(
  (a, b) => Number(a.isLegacy ?? false) - Number(b.isLegacy ?? false) || (a.name < b.name ? -1 : 1),
);

/** A cluster setting or a Redis setting, with its values as text. */
export interface SettingStatus {
  readonly name: string;
  /** `null` for a Redis parameter that the cluster does not store. */
  readonly value: string | null;
  /** `null` for a Redis parameter, whose default is in each server's own configuration. */
  readonly default: string | null;
  readonly description: string;
  /** All accepted values, or `null` if there are many. */
  readonly choices: readonly string[] | null;
}

/** What a change of settings would do. */
export interface SettingsPlan {
  /** The settings whose value would change, by canonical name. `null` means not stored. */
  readonly changes: readonly { name: string; from: string | null; to: string | null }[];
  /** How the changes endanger data or clients. Have the user confirm these. */
  readonly risks: readonly string[];
  /** Which changes have less effect than one might expect. */
  readonly notes: readonly string[];
}

/** Options of `changeSettings`. */
export interface SettingsOptions extends ClusterOptions {
  /**
   * Values as text, by the name of a cluster setting or a Redis parameter. Sizes and durations may have units, as in
   * `1.5 GiB` or `1m30s`. `null` resets a cluster setting to its default,
   * and removes a Redis setting, whose value the servers keep until they restart.
   */
  readonly settings: Readonly<Record<string, string | null>>;
  /** Maximum time to wait for the proxies, in milliseconds. Default: 10,000. */
  readonly timeoutMs?: number;
}

/** The result of a change that the broker has stored. */
export interface SettingsResult {
  /** The proxies that have not confirmed the change. They apply it once a coordinator reaches them. */
  readonly pending: readonly NodeAddress[];
  /** The changed settings that servers have rejected, or that have another value there. */
  readonly warnings: readonly Problem[];
  /** The Redis settings that no server has applied yet, so that their values may be invalid. */
  readonly unchecked: readonly string[];
}

/**
 * Describes the named settings. By default, these are all cluster settings and the stored Redis settings.
 * @throws AdminError INVALID_ARGUMENT for an unknown name.
 */
export function listSettings(
  config: ClusterConfig,
  names: readonly string[] = [],
): SettingStatus[] {
  const all = [...USER_SETTINGS.map(({ name }) => name), ...Object.keys(config.redis ?? {})];
  return (names.length === 0 ? all : names.map(parseName)).map((name) => ({
    name,
    value: getValue(config, name),
    default: getValue(DEFAULTS, name),
    description:
      findConfigField(name)?.doc ??
      `Applied to every ${SCOPE_NAMES[findRedisSettingScope(name) ?? 'servers']} of the cluster.`,
    choices: findConfigField(name)?.choices ?? null,
  }));
}

/**
 * Works out what `changeSettings` would do to a cluster with this configuration.
 * @throws AdminError INVALID_ARGUMENT for an unknown name or an invalid value, or REFUSED for a locked Redis setting.
 */
export function planSettings(
  config: ClusterConfig,
  settings: SettingsOptions['settings'],
): SettingsPlan {
  const parsed = parseSettings(settings);
  const after = toFields(parsed).reduce(applyField, config);
  const changes = [...parsed.keys()]
    .map((name) => ({ name, from: getValue(config, name), to: getValue(after, name) }))
    .filter(({ from, to }) => from !== to);
  return {
    changes,
    risks: changes.flatMap(({ name }) => findConfigField(name)?.findRisk?.(config, after) ?? []),
    notes: changes.flatMap(({ name, to }) => {
      if (to === null && findRedisSettingScope(name) !== 'proxies')
        return `The Redis servers keep their ${name} until they restart.`;
      return findConfigField(name)?.isLegacy ? `Only undermoon 0.6 proxies read ${name}.` : [];
    }),
  };
}

/**
 * Returns the risk of a new `maxmemory` that is below the memory in use, or may be. The text has no measured figure,
 * because the console runs a plan only if it still equals its preview.
 * @throws AdminError INVALID_ARGUMENT if the value is not a size
 */
export async function checkMemoryLimit(
  context: Context,
  cluster: string,
  { changes }: SettingsPlan,
): Promise<string[]> {
  const { from, to } = changes.find(({ name }) => name === 'maxmemory') ?? {};
  const limit = parseMemorySize(to ?? '0');
  if (limit === null) throw invalidArgument('maxmemory', 'a size such as 512mb', to);
  // 0 means no limit.
  if (limit === 0) return [];
  const { snapshot } = await withMonitor(context, (monitor) => monitor.next({ skipProbes: true }));
  const masters = snapshot.proxies
    .flatMap((proxy) => (proxy.cluster === cluster ? proxy.nodes : []))
    .filter(({ role, shard }) => role === 'master' && shard !== null);
  // A master that does not reply may use as much as the previous limit allows.
  const previous = parseMemorySize(from ?? '') || Infinity;
  const above = masters.filter(({ memoryBytes }) => (memoryBytes ?? previous) > limit);
  if (above.length === 0) return [];
  const finding = above.some(({ memoryBytes }) => memoryBytes !== null)
    ? 'is less than a master uses now. It will'
    : 'may be less than an unreachable master uses. It would then';
  const hint = /^\d{1,6}$/.test(to ?? '')
    ? ` A number without a unit means bytes; did you mean ${to}mb?`
    : '';
  return [
    `A maxmemory of ${formatBytes(limit)} ${finding} evict keys or reject writes, depending on maxmemory-policy.${hint}`,
  ];
}

/**
 * Stores all the settings or none, and waits until the reachable proxies have applied them. The reachable servers
 * validate the Redis settings first. A value that is rejected only later stays stored, and is reported in `warnings`.
 * @throws AdminError INVALID_ARGUMENT for an unknown name or an invalid value, REFUSED if no server is up to check one
 * other than `maxmemory`, or TIMEOUT if the broker stops responding after it has stored the settings.
 */
export function changeSettings(options: SettingsOptions): Promise<SettingsResult> {
  return runOperation(options, ['cluster', 'settings', 'timeoutMs'], async (context) => {
    checkNonNegative('timeoutMs', options.timeoutMs);
    const cluster = toClusterName(options.cluster);
    const settings = parseSettings(options.settings);
    const fields = toFields(settings);
    // The broker's error would not name the accepted values.
    for (const field of fields) applyField(DEFAULT_CLUSTER_CONFIG, field);
    const forServers = [...settings.keys()].filter(
      (name) => settings.get(name) !== null && findRedisSettingScope(name) === 'servers',
    );
    // A size needs no server, and another limit may be what lets the servers start.
    const unparsed = forServers.find(
      (name) =>
        name !== 'maxmemory' ||
        parseMemorySize(convertUnits(name, settings.get(name) ?? '')) === null,
    );
    if (unparsed !== undefined) await requireServer(context, cluster, unparsed);
    await context.broker
      .changeClusterConfig(cluster, Object.fromEntries(fields))
      .catch(rethrowInvalid);
    const select = (proxy: ProxyStatus) =>
      proxy.cluster === cluster && {
        ...proxy,
        settingProblems: (proxy.settingProblems ?? []).filter(({ name }) => settings.has(name)),
      };
    const { snapshot, proxies, pending } = await waitForProxies(context, select, options.timeoutMs);
    const warnings = addFixes(findSettingWarnings(proxies), getInstructions(snapshot));
    const isChecked = proxies.some((proxy) => !pending.includes(proxy) && hasServer(proxy));
    const unchecked = isChecked ? [] : forServers;
    return { pending: pending.map(({ address }) => address), warnings, unchecked };
  });
}

function hasServer({ nodes }: ProxyStatus): boolean {
  return nodes.some(({ replication }) => replication !== null);
}

/** An invalid value would replace the valid one that restarted servers get. */
async function requireServer(context: Context, cluster: string, name: string): Promise<void> {
  const { snapshot } = await withMonitor(context, (monitor) => monitor.next({ skipProbes: true }));
  const members = snapshot.proxies.filter((proxy) => proxy.cluster === cluster);
  // A proxy that no coordinator misses may only be hidden from this machine.
  const mayCheck = (proxy: ProxyStatus): boolean =>
    proxy.epoch === null ? !proxy.isReported && !proxy.isFailed : hasServer(proxy);
  // Without members, the broker reports that the cluster does not exist.
  if (members.length === 0 || members.some(mayCheck)) return;
  throw new AdminError(
    'REFUSED',
    `nothing was changed, because no Redis server of cluster ${cluster} is up to check the value of ${name}. Try again once one is`,
  );
}

function getValue(config: ClusterConfig, name: string): string | null {
  return findConfigField(name)?.getValue(config).toString() ?? config.redis?.[name] ?? null;
}

function parseName(given: string): string {
  const field = findConfigField(given);
  if (field?.managedBy !== undefined)
    throw new AdminError('INVALID_ARGUMENT', `${field.name} is set by ${field.managedBy}`);
  const name = field?.name ?? findRedisSettingName(given);
  if (name !== null) return name;
  const names = USER_SETTINGS.map((each) => each.name);
  const hint =
    suggestion(given, [...names, ...REDIS_SETTING_NAMES], '"') ||
    '. Redis parameters for the AOF, replication, networking and passwords belong in redis.conf on each server. "undermoon cluster config get" lists the settings of undermoon';
  throw new AdminError(
    'INVALID_ARGUMENT',
    `a cluster has no setting ${JSON.stringify(given)}${hint}`,
  );
}

function parseSettings(settings: SettingsOptions['settings']): Map<string, string | null> {
  return new Map(Object.entries(settings).map(([name, value]) => [parseName(name), value]));
}

/** Converts settings to the fields of the broker's API. */
function toFields(settings: ReadonlyMap<string, string | null>): [string, string][] {
  const fields: [string, string][] = [];
  const removed: string[] = [];
  for (const [name, given] of settings) {
    const value = given === null ? getValue(DEFAULTS, name) : given;
    if (value === null) removed.push(name);
    else if (typeof value !== 'string') throw invalidArgument(name, 'a string or null', value);
    else
      fields.push([
        findConfigField(name) ? name : REDIS_FIELD_PREFIX + name,
        convertUnits(name, value),
      ]);
  }
  return removed.length === 0 ? fields : [...fields, [REDIS_UNSET_FIELD, removed.join(' ')]];
}

function applyField(config: ClusterConfig, [name, value]: [string, string]): ClusterConfig {
  const changed = applyConfigField(config, name, value);
  if (changed.ok) return changed.value;
  throw new AdminError(changed.code === 'LOCKED' ? 'REFUSED' : 'INVALID_ARGUMENT', changed.message);
}

function rethrowInvalid(error: unknown): never {
  if (!(error instanceof BrokerClientError) || error.code !== 'INVALID_CONFIG') throw error;
  throw new AdminError('INVALID_ARGUMENT', error.explanation ?? error.message, { cause: error });
}
