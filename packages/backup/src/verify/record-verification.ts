import type { AdminOptions } from '@undermoon/admin';
import { runOperation } from '@undermoon/admin/internal';
import { groupBy } from '@undermoon/runtime';

import { parseTimeline } from '../archive/layout.ts';
import { findBackup } from '../find-backup.ts';
import type { VerifyReport } from './verify-backup.ts';

/** Options of {@link recordVerification}. The token needs the role `backup`. */
export interface RecordVerificationOptions extends AdminOptions {
  /** The result of {@link verifyBackup}. */
  readonly report: VerifyReport;
}

/**
 * Tells the broker what a verification has found. The cluster then reports `BACKUP_DAMAGED`, or no longer does, and its
 * archivers take new snapshots where they need to.
 * @returns False if the archivers do not write to that archive at that location, as with a copy, or if the
 * verification lacked a key. Nothing is recorded then.
 * @throws BrokerClientError
 */
export function recordVerification(options: RecordVerificationOptions): Promise<boolean> {
  return runOperation(options, ['report'], async ({ broker }) => {
    const { cluster, archiveId, location, problems, replays } = options.report;
    if (problems.some(({ needsKey }) => needsKey)) return false;
    const current = (await findBackup(broker, cluster))?.report;
    if (current?.archiveId !== archiveId || current.location !== location) return false;
    // The broker keeps only the first ones, and an archiver needs one for each of its timelines.
    const newestFirst = problems.toSorted((a, b) => b.neededUntil - a.neededUntil);
    const groups = [...groupBy(newestFirst, ({ object }) => parseTimeline(object)).values()];
    const damage = [
      ...groups.flatMap((group) => group.slice(0, 1)),
      ...groups.flatMap((group) => group.slice(1)),
    ].map(({ object, message, neededUntil, needsReplay }) => ({
      object,
      message,
      neededUntil,
      needsReplay,
    }));
    const scope = replays > 0 ? 'replay' : 'all';
    await broker.reportBackupCheck(cluster, {
      archiveId,
      verification: { scope, damage, resolved: [] },
    });
    return true;
  });
}
