import {
  AdminError,
  changeSettings,
  listSettings,
  planSettings,
  setUser,
  type ClusterOptions,
  type SettingsPlan,
} from '@undermoon/admin';
import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import {
  DEFAULT_CLUSTER_CONFIG,
  findConfigField,
  findLockReason,
  findRedisSettingName,
  REDIS_FIELD_PREFIX,
  type ClusterConfig,
  type ClusterUser,
} from '@undermoon/cluster-meta';

import type { ArchivedConfig } from '../archive/layout.ts';

/** How a restore changes an ACL user. */
export interface UserChange {
  readonly name: string;
  /** False for `default`, which always exists. */
  readonly isNew: boolean;
  /** What is replaced in a user that exists. `state` is whether it is on or off. */
  readonly replaced: readonly ('passwords' | 'state' | 'permissions' | 'limits')[];
  /** True if a client that can log in now may no longer be able to. */
  readonly endsLogins: boolean;
}

type Warn = (message: string) => void;

const USER_PARTS = ['passwords', 'state', 'permissions', 'limits'] as const;
/** Until it is stored, `default` has the proxies' password, which the broker does not know. */
const IMPLICIT_DEFAULT = {
  name: 'default',
  rules: 'on #unknown ~* &* +@all',
  maxConnections: 0,
  maxCommandsPerSecond: 0,
};

/** The rule `reset` would also add `sanitize-payload`. Stored rules always set the state and the commands. */
const CLEARING_RULES = ['resetpass', 'resetkeys', 'resetchannels', 'clearselectors'];

export function getCompression({ settings }: ArchivedConfig): string {
  return settings['compression_strategy'] ?? DEFAULT_CLUSTER_CONFIG.compressionStrategy;
}

/** Returns the changes that give a cluster the archived settings. Redis settings that only the cluster has are kept. */
export function findSettingChanges(
  { settings }: ArchivedConfig,
  target: ClusterConfig,
  warn: Warn,
): SettingsPlan {
  const wanted: Record<string, string | null> = {};
  // An archive omits these values, which are not all the defaults of a new cluster.
  for (const { name, value } of listSettings(DEFAULT_CLUSTER_CONFIG)) {
    // Two clusters must never write to one archive.
    if (name !== 'backup_archive_id') wanted[name] = settings[name] ?? value;
  }
  // It belongs to the cluster's shape, which is not restored either.
  if (wanted['sharding'] === 'false' && target.sharding)
    warn('sharding is not restored: set it to false if the cluster has one shard');
  delete wanted['sharding'];
  for (const [field, value] of Object.entries(settings)) {
    if (findConfigField(field) !== undefined) continue;
    const name = field.replace(REDIS_FIELD_PREFIX, '');
    const isKnown = name !== field && findRedisSettingName(name) !== null;
    const obstacle = isKnown
      ? findLockReason(target.redisLocked, name)
      : 'only a newer release knows it';
    if (obstacle === null) wanted[name] = value;
    else warn(`${name} is not restored: ${obstacle}`);
  }
  return planSettings(target, wanted);
}

/** Compares the archived users with those of a cluster. Users that stay as they are are not listed. */
export function findUserChanges(
  archived: readonly ClusterUser[],
  current: readonly ClusterUser[],
): UserChange[] {
  const existing = new Map([IMPLICIT_DEFAULT, ...current].map((user) => [user.name, user]));
  return archived.flatMap((user): UserChange[] => {
    const { name } = user;
    const old = existing.get(name);
    if (old === undefined) return [{ name, isNew: true, replaced: [], endsLogins: false }];
    const [from, to] = [splitUser(old), splitUser(user)];
    const replaced = USER_PARTS.filter((part) => from[part].join(' ') !== to[part].join(' '));
    const keepsPasswords =
      to.passwords.includes('nopass') || from.passwords.every((one) => to.passwords.includes(one));
    const endsLogins = from.state.includes('on') && !(to.state.includes('on') && keepsPasswords);
    return replaced.length === 0 ? [] : [{ name, isNew: false, replaced, endsLogins }];
  });
}

function splitUser(user: ClusterUser): Record<(typeof USER_PARTS)[number], string[]> {
  const select = (pattern: RegExp): string[] =>
    user.rules.split(' ').filter((rule) => pattern.test(rule));
  return {
    passwords: select(/^(?:#|nopass$)/).toSorted(),
    state: select(/^(?:on|off)$/),
    permissions: select(/^(?!#|(?:nopass|on|off|(?:skip-)?sanitize-payload)$)/),
    limits: [`${user.maxConnections}`, `${user.maxCommandsPerSecond}`],
  };
}

/** Sends requests that change nothing, but need the same roles as the changes. */
export async function checkRoles(
  broker: BrokerClient,
  cluster: string,
  restores: { readonly settings: boolean; readonly users: boolean },
): Promise<void> {
  // The higher role comes first, so that an error names one that is enough.
  if (restores.users) {
    await broker.user(cluster, 'default').catch((error: unknown) => {
      if (!(error instanceof BrokerClientError && error.code === 'USER_NOT_FOUND')) throw error;
    });
  }
  if (restores.settings) await broker.changeClusterConfig(cluster, {});
}

/** Returns how the result differs from the changes. */
export async function restoreSettings(
  target: ClusterOptions,
  changes: SettingsPlan['changes'],
): Promise<string[]> {
  if (changes.length === 0) return [];
  const settings = Object.fromEntries(changes.map(({ name, to }) => [name, to]));
  try {
    const { pending, warnings } = await changeSettings({ ...target, settings });
    const late = pending.map((address) => `proxy ${address} has not applied the settings yet`);
    return [...late, ...warnings.map(({ message }) => message)];
  } catch (error) {
    if (!(error instanceof AdminError) || error.code !== 'INVALID_ARGUMENT') throw error;
    // The servers may be older than those of the archive. One rejected setting must not hold up the others.
    const field = error.cause instanceof BrokerClientError && error.cause.field;
    const others = changes.filter(({ name }) => REDIS_FIELD_PREFIX + name !== field);
    if (others.length === changes.length) throw error;
    return [error.message, ...(await restoreSettings(target, others))];
  }
}

/** Returns how the stored users differ from these, and which are not in effect yet. */
export async function restoreUsers(
  target: ClusterOptions,
  users: readonly ClusterUser[],
): Promise<string[]> {
  const stored: ClusterUser[] = [];
  const differences: string[] = [];
  for (const { name: user, rules, maxConnections, maxCommandsPerSecond } of users) {
    const update = {
      user,
      rules: [...CLEARING_RULES, ...rules.split(' ')],
      maxConnections,
      maxCommandsPerSecond,
    };
    const result = await setUser({ ...target, ...update });
    stored.push(result.user);
    if (result.pending?.length !== 0)
      differences.push(`not all proxies have confirmed the user ${user} yet`);
  }
  for (const { name, replaced } of findUserChanges(users, stored))
    differences.push(`the user ${name} differs from the backup in its ${replaced.join(', ')}`);
  return differences;
}
