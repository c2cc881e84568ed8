import type { BackupStatus } from '@undermoon/broker-api/client';
import { formatDuration } from '@undermoon/runtime';

import { createProblem, type Problem } from './problem.ts';

/** The location comes from an archiver, and the fix is pasted into a shell. */
const PLAIN_LOCATION = /^[\w/][\w/:.@-]*$/;

/** Warns about a stale backup. It does not make the cluster unhealthy, so no operation waits for a backup. */
export function findBackupWarnings({ cluster, isStale, ageMs, report }: BackupStatus): Problem[] {
  if (!isStale) return [];
  const state = ageMs === null ? 'has no restorable point yet' : `is ${formatDuration(ageMs)} old`;
  const cause = report?.error
    ? `; the archiver's last error: ${report.error.replace(/\.$/, '')}`
    : '';
  const location = report && PLAIN_LOCATION.test(report.location) ? report.location : '<location>';
  const start =
    report?.mode === 'snapshot'
      ? `Run "undermoon backup snapshot ${cluster} ${location} --key-file <file>" and check its schedule`
      : `Check the archiver's log, or start it with "undermoon backup run ${cluster} ${location} --key-file <file>"`;
  return [
    createProblem('BACKUP_STALE', 'warning', cluster, {
      cluster,
      message: `the backup of cluster ${cluster} ${state}${cause}`,
      fix: `${start}. If you no longer want a backup, run "undermoon cluster config unset ${cluster} backup_archive_id"`,
    }),
  ];
}
