import type { LeftOut } from '@undermoon/migration';
import type { KeyPlacement } from '@undermoon/slots';
import {
  countHistoryBytes,
  type Archive,
  type ArchiveOptions,
  type History,
} from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import type { PointOptions } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import type { ImportTarget } from '../import/import-target.ts';
import { describeMissingIndexes } from '../import/left-behind.ts';
import type { Progress } from '../progress.ts';
import { POSITION_OPTIONS, type PositionOptions } from '../search/select-before.ts';
import { PointResolver } from './point-resolver.ts';
import { KeyCopier } from './key-copier.ts';
import type { Output } from './key-file.ts';
import { KEY_FILTER_OPTIONS, type KeyFilterOptions } from '../archive/key-filter.ts';
import type { KeyStats } from './key-stats.ts';
import { LogWarnings } from './log-warnings.ts';
import { withReplay } from '../replay/replay.ts';
import type { ScratchOptions } from '../replay/scratch-server.ts';
import type { DataSelection } from './select-data.ts';

/** The options that `exportBackup` and `restoreBackup` share. */
export interface ExtractOptions
  extends ArchiveOptions, PointOptions, PositionOptions, KeyFilterOptions, ScratchOptions {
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
  /** The position that the data stops before, or `null`. `time` is then that of the last mark before it. */
  readonly before: string | null;
  /** Where each slot was taken from. */
  readonly marks: readonly Mark[];
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that the servers had at that time, but that were left out because they have expired. */
  readonly expiredKeys: number;
  /**
   * The writes and values of the selected keys that are missing: commands that the replay rejected, as a replica would,
   * values that cannot be restored, parts of transactions that cannot be completed, search indexes, and keys that an
   * undo skips (`before`, or `at` with a filter).
   * If it is not empty, the result is incomplete.
   */
  readonly leftOut: readonly LeftOut[];
}

export const EXTRACT_OPTIONS: readonly (keyof ExtractOptions)[] = [
  'at',
  'allowStale',
  ...POSITION_OPTIONS,
  ...KEY_FILTER_OPTIONS,
  'ttl',
  'allowEmpty',
  'onProgress',
  'onWarning',
];

/**
 * Replays each selected mark, and writes the selected keys of its slots to one new RDB file.
 * @returns As `point`, the selection with the warnings of the replays added.
 */
export async function extractKeys(
  archive: Archive,
  selection: DataSelection,
  output: Output,
  options: ExtractOptions & {
    readonly clockOffsetMs?: number;
    readonly target?: ImportTarget;
    readonly targetPlacement?: KeyPlacement;
  },
): Promise<{ report: ExtractReport; stats: KeyStats; point: DataSelection }> {
  const { time, marks, otherMarks, keys } = selection;
  checkOptions(options);
  const transactions = new PointResolver(archive, selection);
  const histories = await transactions.findHistories();
  const totalBytes = countHistoryBytes(histories.values());
  let doneBytes = 0;
  const onBytes = (count: number): void => {
    doneBytes += count;
    options.onProgress?.({ phase: 'replay', doneBytes, totalBytes });
  };
  onBytes(0);
  const copier = new KeyCopier(output, keys, options);
  const logWarnings = new LogWarnings(keys);
  const indexes = new Set<string>();
  const copy = (mark: Mark, history: History): Promise<void> =>
    withReplay(
      archive,
      history,
      {
        ...options,
        onBytes,
        onSegment: (index, bytes) => logWarnings.add(mark, history, index, bytes),
        histories: [...histories.values(), history],
      },
      async (server, rejections, log) => {
        if (histories.has(mark))
          await transactions.resolve(mark, { server, log, serverTime: mark.serverTime });
        for (const name of await server.listIndexes()) indexes.add(name);
        await copier.copy(server, mark, rejections);
      },
    );
  try {
    for (const [mark, history] of histories) await copy(mark, history);
    for (const mark of copier.hasUnfinishedMoves ? otherMarks : [])
      await copy(mark, await archive.findHistory(mark.timeline, mark.offset, mark.settledOffset));
    // A position is exact, and `selectBefore` has its own warnings.
    const doubts = options.before === undefined ? logWarnings.list(marks) : [];
    const copied = await copier.finish();
    const leftOut = [
      ...copied.leftOut,
      ...transactions.leftOut,
      ...(await describeMissingIndexes(indexes, options.target)),
    ];
    const warnings = [...selection.warnings, ...transactions.warnings, ...doubts];
    return {
      report: { time, before: options.before ?? null, marks, ...copied, leftOut },
      stats: copier.stats,
      point: { ...selection, warnings: [...warnings, ...keys.listWarnings()] },
    };
  } finally {
    await copier.close();
  }
}

function checkOptions({ ttl = 'absolute' }: ExtractOptions): void {
  if (!['absolute', 'remaining'].includes(ttl))
    throw new BackupError(
      'INVALID_ARGUMENT',
      `options.ttl: expected absolute or remaining, got ${JSON.stringify(ttl)}`,
    );
}
