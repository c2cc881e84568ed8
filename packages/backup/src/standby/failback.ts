// Decides whether a cluster's data may be replaced by that of an archive.
import type { ClusterOptions } from '@undermoon/admin';
import { runOperation, type Context } from '@undermoon/admin/internal';
import { formatTime, getErrorMessage } from '@undermoon/runtime';

import { openArchive, type Archive, type ArchiveOptions } from '../archive/archive.ts';
import { selectNewest } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import { findBackup } from '../find-backup.ts';
import { searchLog, type LogEntry } from '../search/search-log.ts';
import { findRole } from './promote.ts';

const WRITES_SHOWN_MAX = 20;

/** Options of `previewFailback`. `location` is the archive of the new primary, and `key` must open both archives. */
export interface FailbackOptions extends ClusterOptions, ArchiveOptions {
  /** The cluster's own archive. Default: the location that its archiver has reported. */
  readonly previousLocation?: ArchiveOptions['location'] | undefined;
}

/** What a former primary would lose as a standby. */
export interface FailbackPreview {
  /** True if the new primary has every write that this cluster has acknowledged. */
  readonly isLossless: boolean;
  /** The cluster's own archive, which keeps those writes, or `null` if it is unknown. */
  readonly previousLocation: string | null;
  /** The new primary has all writes from before this time, in milliseconds since the Unix epoch. `null` if unknown. */
  readonly since: number | null;
  /** The number of archived writes from then on, including expirations. The new primary can have the earliest ones. */
  readonly writeCount: number;
  /** The first 20 of them. */
  readonly writes: readonly LogEntry[];
  /** Why the cluster may have further writes. */
  readonly warnings: readonly string[];
}

/**
 * Finds the writes that a fenced or demoted cluster would lose as a standby of an archive. It changes nothing.
 * @returns `null` if the cluster is neither.
 * @throws BackupError NO_ARCHIVE, WRONG_KEY, NOT_COVERED or STORE for the new archive
 */
export function previewFailback(options: FailbackOptions): Promise<FailbackPreview | null> {
  const names = ['cluster', 'location', 'key', 'onWarning', 'previousLocation'] as const;
  return runOperation(options, names, async (context) => {
    const status = await findRole(context.broker, options.cluster);
    if (status === undefined || status.role === 'standby') return null;
    const { location, key, onWarning } = options;
    const archive = await openArchive({ location, key, onWarning, signal: context.signal });
    return await preview(context, archive, options);
  });
}

/**
 * Returns what becomes of the cluster if it follows an archive.
 * @throws BackupError REFUSED if it would lose data without `discard`
 */
export async function checkReplacement(
  context: Context,
  archive: Archive,
  options: FailbackOptions & { readonly discard?: boolean | undefined },
): Promise<'created' | 'resumed' | 'replaced'> {
  const { cluster, discard = false } = options;
  const meta = await context.broker.cluster(cluster);
  if (meta === null) return 'created';
  const status = await findRole(context.broker, cluster);
  if (status === undefined) {
    const message = `cluster ${cluster} is a primary. Use another name or another site's broker, or for a failback, run "undermoon standby demote ${cluster}" first`;
    throw new BackupError('REFUSED', message);
  }
  if (status.archiveId === archive.manifest.id) return 'resumed';
  if (meta.config.backupArchiveId === archive.manifest.id) {
    const message = `${archive.store.location} is the archive of cluster ${cluster} itself. Pass that of the new primary`;
    throw new BackupError('REFUSED', message);
  }
  if (discard) return 'replaced';
  if (status.role === 'standby') {
    const message = `cluster ${cluster} is a standby of ${status.location}. To replace its data, use options.discard`;
    throw new BackupError('REFUSED', message);
  }
  const { isLossless, since, writeCount, warnings } = await preview(context, archive, options);
  if (isLossless) return 'replaced';
  const sentences = [
    since === null
      ? `cluster ${cluster} may have writes that the new primary lacks`
      : `cluster ${cluster} has archived ${writeCount} writes since ${formatTime(since)}, which the new primary may lack`,
    ...warnings,
    'To give them up, use options.discard',
  ];
  throw new BackupError('REFUSED', sentences.join('. '));
}

async function preview(
  { broker, signal }: Context,
  archive: Archive,
  { cluster, key, previousLocation }: FailbackOptions,
): Promise<FailbackPreview> {
  const { clusterId } = await archive.readConfig((await selectNewest(archive)).config);
  const backup = await findBackup(broker, cluster);
  const location = previousLocation ?? backup?.report?.location;
  const name = typeof location === 'object' ? location.location : (location ?? null);
  const result = {
    isLossless: false,
    previousLocation: name,
    since: null,
    writeCount: 0,
    writes: [],
  };
  if (location === undefined)
    return { ...result, warnings: ['It has no archive that could show them'] };
  const warnings: string[] = [];
  try {
    const own = await openArchive({ location, key, signal });
    const isOwn = own.manifest.id === (await broker.cluster(cluster))?.config.backupArchiveId;
    const promotion = isOwn ? await own.readPromotion() : null;
    if (promotion === null || promotion.clusterId !== clusterId)
      return {
        ...result,
        warnings: [`${name} does not show that the new primary was a standby of this cluster`],
      };
    const since = promotion.time;
    if (promotion.isFinal) return { ...result, isLossless: true, since, warnings };
    if (backup?.report?.role !== 'demoted')
      warnings.push(
        `Its archive may lack the last ones, until "undermoon standby demote ${cluster}" has succeeded`,
      );
    const writes: LogEntry[] = [];
    let writeCount = 0;
    const onWarning = (message: string): void => void warnings.push(message);
    for await (const write of searchLog({ location, key, signal, from: since, onWarning }))
      if (++writeCount <= WRITES_SHOWN_MAX) writes.push(write);
    return { ...result, since, writeCount, writes, warnings };
  } catch (error) {
    if (!(error instanceof BackupError) || error.code === 'INTERRUPTED') throw error;
    return { ...result, warnings: [`Its own archive cannot be read: ${getErrorMessage(error)}`] };
  }
}
