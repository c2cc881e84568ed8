import type { LeftOut } from '@undermoon/migration';

import {
  countHistoryBytes,
  type Archive,
  type ArchiveOptions,
  type History,
} from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import type { PointOptions, Selection } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { KeyCopier } from './key-copier.ts';
import type { Output } from './key-file.ts';
import type { KeyStats } from './key-stats.ts';
import { withReplay } from './replay.ts';
import type { ScratchOptions } from './scratch-server.ts';

/** The options that `exportBackup` and `restoreBackup` share. */
export interface ExtractOptions extends ArchiveOptions, PointOptions, ScratchOptions {
  /**
   * A glob pattern, as in KEYS, that selects keys in all databases. The names of a tenant's keys include its prefix.
   * Function libraries are then left out. An export includes internal keys only if it starts with `undermoon:`. Default: everything.
   */
  readonly match?: string | undefined;
  /**
   * `absolute` keeps expiry times, so keys that have expired since are left out. `remaining` gives each key the TTL that
   * it had, counted from when its shard has been replayed. Hash fields always keep their times. Default: `absolute`.
   */
  readonly ttl?: 'absolute' | 'remaining' | undefined;
  /** Accepts a selection without any keys. Default: false. */
  readonly allowEmpty?: boolean | undefined;
  /** Called as the snapshots are loaded, the logs replayed and the keys written. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Called for data or settings that need attention, such as an unfinished move between shards that was rolled back. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** What was taken from a backup. */
export interface ExtractReport {
  /** The time of the newest mark, in milliseconds since the Unix epoch. Pass it as `at` to get the same data again. */
  readonly time: number;
  /** Where each slot was taken from. */
  readonly marks: readonly Mark[];
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that the servers had at that time, but that were left out because they have expired. */
  readonly expiredKeys: number;
  /**
   * The writes and values of the selected keys that are missing: commands that the replay rejected, as a replica would,
   * and values that cannot be restored. If it is not empty, the result is incomplete.
   */
  readonly leftOut: readonly LeftOut[];
}

export const EXTRACT_OPTIONS = [
  'at',
  'allowStale',
  'match',
  'ttl',
  'allowEmpty',
  'onProgress',
  'onWarning',
] as const;

/** Replays each mark of a plan, and writes the selected keys of its slots to one new RDB file. */
export async function extractKeys(
  archive: Archive,
  { time, marks }: Selection,
  output: Output,
  options: ExtractOptions & { readonly clockOffsetMs?: number },
): Promise<{ report: ExtractReport; stats: KeyStats }> {
  checkOptions(options);
  const histories = new Map<Mark, History>();
  for (const mark of marks)
    histories.set(mark, await archive.findHistory(mark.timeline, mark.offset, mark.settledOffset));
  const totalBytes = countHistoryBytes(histories.values());
  let doneBytes = 0;
  const onBytes = (count: number): void => {
    doneBytes += count;
    options.onProgress?.({ phase: 'replay', doneBytes, totalBytes });
  };
  onBytes(0);
  const copier = new KeyCopier(output, options);
  try {
    for (const [mark, history] of histories)
      await withReplay(
        archive,
        history,
        { ...options, onBytes, histories: [...histories.values()] },
        (server, rejections) => copier.copy(server, mark, rejections),
      );
    return { report: { time, marks, ...(await copier.finish()) }, stats: copier.stats };
  } finally {
    await copier.close();
  }
}

function checkOptions({ ttl = 'absolute', match = '*' }: ExtractOptions): void {
  if (!['absolute', 'remaining'].includes(ttl))
    throw new BackupError(
      'INVALID_ARGUMENT',
      `options.ttl: expected absolute or remaining, got ${JSON.stringify(ttl)}`,
    );
  if (typeof match !== 'string' || match === '')
    throw new BackupError(
      'INVALID_ARGUMENT',
      `options.match: expected a pattern, got ${JSON.stringify(match)}`,
    );
}
