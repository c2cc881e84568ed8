import type { Buffer } from 'node:buffer';
import { formatTime } from '@undermoon/runtime';

import { formatRanges } from '@undermoon/slots';

import { openArchive, type ArchiveOptions } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { KEY_FILTER_OPTIONS } from '../archive/key-filter.ts';
import { toTime } from '../time.ts';
import { FanOuts, type FanOut } from './fan-outs.ts';
import { formatPosition } from './position.ts';
import { listForScan, scanLog, type Interval } from './scan-log.ts';
import { isDeletion, WriteFilter, type LogFilter } from './write-filter.ts';

/** Options of {@link searchLog}. */
export interface SearchOptions extends ArchiveOptions, LogFilter {
  /** Omits commands that certainly ran before this time. Default: the oldest restorable time. */
  readonly from?: Date | number | undefined;
  /** Omits commands that certainly ran after this time. Default: the end of the archive. */
  readonly to?: Date | number | undefined;
  /** Includes `args`, which contain the stored values. Default: false. */
  readonly values?: boolean | undefined;
  /** Called as the log is read. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Called for each gap whose writes the archive lacks, and once for each command whose keys are unknown. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/**
 * An archived write in the form that Redis replicates: a script appears as its effects, an expiry as DEL or UNLINK, and
 * a command that a proxy has split as its parts. Times are milliseconds since the Unix epoch, on the servers' clocks.
 */
export interface LogEntry {
  /** Pass it as `before` to restore the data as it was just before the write. */
  readonly position: string;
  /** The command started no earlier than this. */
  readonly from: number;
  /** The command started no later than this. */
  readonly to: number;
  /** The ID of the shard, or `null` for a flush or FUNCTION, which can reach several. */
  readonly shard: number | null;
  /** The client's database, or `null` if the command applies to all of them. */
  readonly database: number | null;
  /** The name in upper case. A tenant's FLUSHALL appears as one FLUSHDB per database. */
  readonly command: string;
  /** The matching keys that it changed. A flush has none. */
  readonly keys: readonly Buffer[];
  /** The key prefix of the tenant whose flush this is or belongs to, or `null`. */
  readonly tenant: string | null;
  /** The arguments after the name, if `values` is set. */
  readonly args?: readonly Buffer[];
  /** The `onConflict` that undoes it: `skip` if it only deleted keys. */
  readonly onConflict: 'skip' | 'replace';
  /** True if a failover has lost the write. */
  readonly isDiscarded: boolean;
}

const OPTIONS = ['command', 'values', 'from', 'to', 'onProgress', 'onWarning'] as const;

/**
 * Yields the archived writes of clients, oldest first. Between two marks, the order holds only within a shard. A flush
 * is one entry, however many shards it reached. Writes during a gap are found only if the archiver could resume from
 * the replication backlog. If a part of the log is unreadable, it yields the other writes before it throws.
 * @throws BackupError INVALID_OPTION, INVALID_ARGUMENT, STORE, NO_ARCHIVE, WRONG_KEY, NOT_COVERED, DAMAGED or
 * INTERRUPTED, from the loop
 */
export async function* searchLog(options: SearchOptions): AsyncGenerator<LogEntry, void> {
  const archive = await openArchive(options, [...OPTIONS, ...KEY_FILTER_OPTIONS]);
  const from = toTime(options.from ?? 0, 'from');
  const to = options.to === undefined ? Infinity : toTime(options.to, 'to');
  if (from > to) throw new BackupError('INVALID_ARGUMENT', 'options.from is after options.to');
  const filter = new WriteFilter(options);
  const indexes = await listForScan(archive, 'time', [from, to]);
  const end = indexes.findLast(({ firstTime }) => firstTime <= to)?.last ?? 0;
  const batches = scanLog(archive, indexes, {
    from: indexes.find(({ lastTime }) => lastTime >= from)?.first ?? Infinity,
    getEnd: () => end,
    names: filter.names,
    hasValues: options.values === true,
    onProgress: options.onProgress,
  });
  const fanOuts = new FanOuts();
  const reported = new WeakSet<FanOut>();
  const guessed = new Set<string>();
  let firstDamage: BackupError | undefined;
  for await (const { interval, writes, missingSlots, damage } of batches) {
    const { mark } = interval;
    const times = getTimes(interval);
    // The servers' clocks may have been set back in between.
    const isInRange =
      Math.max(times.from, times.to) >= from && Math.min(times.from, times.to) <= to;
    if (isInRange) firstDamage ??= damage;
    if (isInRange && missingSlots.length > 0) {
      options.onWarning?.(
        `the archive lacks writes to slots ${formatRanges(missingSlots)} in the gap from ${formatTime(times.from)} to ${formatTime(times.to)}`,
      );
    }
    for (const write of writes) {
      const command = filter.getCommand(write);
      const fanOut = fanOuts.join(interval, write, command);
      if (isInRange && write.hasGuessedKeys === true && !guessed.has(command)) {
        guessed.add(command);
        options.onWarning?.(
          `the keys of ${command} are unknown, so the search uses its first argument. To undo it, name its keys`,
        );
      }
      const keys = isInRange ? filter.select(write, mark.shard) : null;
      if (keys === null || (fanOut !== null && reported.has(fanOut))) continue;
      if (fanOut !== null) reported.add(fanOut);
      const { args, tenant, isDiscarded } = write;
      yield {
        position: formatPosition(mark.sequence, write),
        ...(fanOut === null ? times : getTimes(fanOut.interval)),
        shard: fanOut === null ? mark.shard : null,
        database: command === 'FLUSHALL' ? null : write.database,
        command,
        keys: fanOut === null ? keys : [],
        tenant,
        ...(args && { args: command === write.command ? args : [] }),
        onConflict: isDeletion(command) ? 'skip' : 'replace',
        isDiscarded,
      };
    }
  }
  if (firstDamage !== undefined) throw firstDamage;
}

function getTimes({ previous, mark }: Interval): Pick<LogEntry, 'from' | 'to'> {
  return { from: previous.startTime, to: mark.time };
}
