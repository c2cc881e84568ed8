import type { BackupStatus } from '@undermoon/broker-api/client';
import { formatDuration } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';

/** Warns about a backup. It does not make the cluster unhealthy, so no operation waits for a backup. */
export function findBackupWarnings(backup: BackupStatus): Finding[] {
  return [...findStaleness(backup), ...findDamage(backup), ...findRetentionFailure(backup)];
}

function findStaleness(backup: BackupStatus): Finding[] {
  const { cluster, isStale, ageMs, report } = backup;
  if (!isStale) return [];
  const state = ageMs === null ? 'has no restorable point yet' : `is ${formatDuration(ageMs)} old`;
  const cause = report?.error ? `; the archiver's last error: ${trimPeriod(report.error)}` : '';
  return [
    createFinding('BACKUP_STALE', 'warning', cluster, {
      cluster,
      message: `the backup of cluster ${cluster} ${state}${cause}`,
      report,
    }),
  ];
}

function findDamage(backup: BackupStatus): Finding[] {
  const { cluster, damage, report } = backup;
  const [first] = damage;
  if (first === undefined) return [];
  const others = damage.length > 1 ? ` (and at least ${damage.length - 1} more)` : '';
  return [
    createFinding('BACKUP_DAMAGED', 'warning', cluster, {
      cluster,
      message: `the backup of cluster ${cluster} is damaged, so some points cannot be restored: ${trimPeriod(first.message)}${others}`,
      report,
      needsReplay: damage.some(({ needsReplay }) => needsReplay),
    }),
  ];
}

function findRetentionFailure({ cluster, retentionError }: BackupStatus): Finding[] {
  if (retentionError === null) return [];
  return [
    createFinding('BACKUP_RETENTION_FAILING', 'warning', cluster, {
      cluster,
      message: `expired backups of cluster ${cluster} are not deleted: ${trimPeriod(retentionError)}`,
    }),
  ];
}

function trimPeriod(text: string): string {
  return text.replace(/\.$/, '');
}
