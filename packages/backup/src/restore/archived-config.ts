import {
  changeSettings,
  listSettings,
  planSettings,
  setUser,
  type ClusterOptions,
} from '@undermoon/admin';
import {
  DEFAULT_CLUSTER_CONFIG,
  findLockReason,
  REDIS_FIELD_PREFIX,
  type ClusterConfig,
} from '@undermoon/cluster-meta';

import type { ArchivedConfig } from '../archive/layout.ts';

type Settings = Record<string, string | null>;
type Warn = (message: string) => void;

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
): Settings {
  const wanted: Settings = {};
  for (const { name } of listSettings(DEFAULT_CLUSTER_CONFIG)) {
    // Two clusters must never write to one archive.
    if (name !== 'backup_archive_id') wanted[name] = settings[name] ?? null;
  }
  for (const [field, value] of Object.entries(settings)) {
    if (!field.startsWith(REDIS_FIELD_PREFIX)) continue;
    const name = field.slice(REDIS_FIELD_PREFIX.length);
    const lock = findLockReason(target.redisLocked, name);
    if (lock === null) wanted[name] = value;
    else warn(`${name} is not restored: ${lock}`);
  }
  return Object.fromEntries(planSettings(target, wanted).changes.map(({ name, to }) => [name, to]));
}

export async function restoreSettings(
  target: ClusterOptions,
  settings: Settings,
  warn: Warn,
): Promise<void> {
  if (Object.keys(settings).length === 0) return;
  const { pending, warnings } = await changeSettings({ ...target, settings });
  for (const { message } of warnings) warn(message);
  for (const address of pending) warn(`proxy ${address} has not applied the settings yet`);
}

export async function restoreUsers(
  target: ClusterOptions,
  users: ArchivedConfig['users'],
  warn: Warn,
): Promise<void> {
  for (const { name: user, rules, maxConnections, maxCommandsPerSecond } of users) {
    const update = {
      user,
      rules: [...CLEARING_RULES, ...rules.split(' ')],
      maxConnections,
      maxCommandsPerSecond,
    };
    const { pending } = await setUser({ ...target, ...update });
    if (pending?.length !== 0) warn(`not all proxies have confirmed the user ${user} yet`);
  }
}
