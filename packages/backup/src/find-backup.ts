import type { BackupStatus, BrokerClient } from '@undermoon/broker-api/client';

/** Returns what the broker knows about the backup of a cluster, or `undefined` if it lists none. */
export async function findBackup(
  broker: Pick<BrokerClient, 'backups'>,
  cluster: string,
): Promise<BackupStatus | undefined> {
  return (await broker.backups()).find((each) => each.cluster === cluster);
}
