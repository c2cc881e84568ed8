import { deleteUser, type ClusterOptions } from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { Logger } from '@undermoon/runtime';

import type { ArchivedConfig } from '../archive/layout.ts';
import { getCluster } from '../archiver/cluster-archive.ts';
import {
  findSettingChanges,
  findUserChanges,
  restoreSettings,
  restoreUsers,
} from '../restore/archived-config.ts';

/** Gives a standby the settings and users of its primary. Unlike a restore, it also deletes users. */
export async function copyConfig(
  target: ClusterOptions & { readonly broker: BrokerClient },
  archived: ArchivedConfig,
  logger: Logger,
): Promise<void> {
  const { broker, cluster } = target;
  const warn = (message: string): void => logger.warn({}, message);
  const { sharding = 'true' } = archived.settings;
  if (String((await getCluster(broker, cluster)).config.sharding) !== sharding)
    await broker.changeClusterConfig(cluster, { sharding });
  const { config } = await getCluster(broker, cluster);
  const { changes } = findSettingChanges(archived, config, warn);
  for (const problem of await restoreSettings(target, changes)) warn(problem);
  const { users } = await broker.users(cluster);
  const changed = new Set(findUserChanges(archived.users, users).map(({ name }) => name));
  const updates = archived.users.filter(({ name }) => changed.has(name));
  for (const problem of await restoreUsers(target, updates)) warn(problem);
  for (const { name: user } of users) {
    if (user !== 'default' && !archived.users.some(({ name }) => name === user))
      await deleteUser({ ...target, user });
  }
}
