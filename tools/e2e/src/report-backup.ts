import type { LocalCluster } from '@undermoon/local-cluster';

const HOUR_MS = 3_600_000;

/** Tells the broker of a backup with one gap, without running an archiver. It becomes stale after `maxAgeMs`. */
export async function reportBackup(
  { brokerClient, name }: LocalCluster,
  maxAgeMs = HOUR_MS,
): Promise<void> {
  await brokerClient.changeClusterConfig(name, { backup_archive_id: 'test' });
  const now = Date.now();
  await brokerClient.reportBackup(name, {
    archiveId: 'test',
    location: `s3://backups/${name}`,
    keyFile: '/etc/undermoon/backup.key',
    mode: 'continuous',
    newestTime: now,
    maxAgeMs,
    periods: [
      { from: now - 48 * HOUR_MS, to: now - 10 * HOUR_MS },
      { from: now - 9 * HOUR_MS, to: now },
    ],
    keyCounts: [
      { time: now - 48 * HOUR_MS, keys: 91_200 },
      { time: now - HOUR_MS - 1000, keys: 120_450 },
      { time: now - HOUR_MS, keys: 30_100 },
      { time: now, keys: 31_800 },
    ],
    error: null,
  });
}
