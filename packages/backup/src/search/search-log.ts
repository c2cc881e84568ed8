import { groupBy } from '@undermoon/runtime';
import { equalRanges, intersectRanges, unionRanges } from '@undermoon/slots';

import { openArchive, readAhead, type Archive, type ArchiveOptions } from '../archive/archive.ts';
import type { IndexEntry, Mark } from '../archive/layout.ts';
import { listPeriods } from '../archive/periods.ts';
import { selectMarks, selectPoint, toTime } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { CommandDecoder, type LogFilter, type LoggedCommand } from './command-decoder.ts';
import { openShardLogs, type Shard, type ShardLog } from './shard-log.ts';

/** Options of {@link searchLog}. */
export interface SearchOptions extends ArchiveOptions, LogFilter {
  /** Omits commands that certainly ran before this time. Default: the oldest restorable time. */
  readonly from?: Date | number | undefined;
  /** Omits commands that certainly ran after this time. Default: the end of the archive. */
  readonly to?: Date | number | undefined;
  /** Called as the log is read. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** An archived write. Times are milliseconds since the Unix epoch, on the servers' clocks. */
export interface LogEntry extends LoggedCommand {
  /** The command started no earlier than this. */
  readonly from: number;
  /** The command started no later than this. */
  readonly to: number;
  /** The `at` that restores the last archived state before the command. */
  readonly restoreAt: number;
}

/** A shard's log between two marks. */
interface Interval {
  readonly log: ShardLog;
  readonly before: Mark;
  readonly mark: Mark;
  /** True if the shard lost all its slots in the interval, so the offset at its end is unknown. */
  readonly isRetired: boolean;
}

/** A command in one shard's log. */
interface Occurrence {
  readonly entry: LogEntry;
  readonly shard: Shard;
  /** Tells apart the flushes of tenants. Empty for other commands. */
  readonly tenant: string;
  /** Tells apart the parts of one FLUSHALL on a shard. */
  readonly part: number;
}

/** A command for all shards, which can reach them between different marks. */
interface FanOut {
  first: LogEntry;
  lastSeenAt: number;
  isReported: boolean;
  /** How often each shard has run each part of it. */
  readonly counts: Map<Shard, Map<number, number>>;
}

/** Parts of a flush that are further apart count as two flushes. */
const FAN_OUT_PAUSE_MAX_MS = 5000;
/** The search starts this early, to find the start of a flush that was still running at `from`. */
const LOOKBACK_MS = 60_000;

/**
 * Yields the archived writes of clients, oldest first. Between two marks, the order holds only within a shard. A flush
 * is one entry, however many shards it reached. Writes during a gap are found only if the archiver could resume from
 * the replication backlog.
 * @throws BackupError INVALID_OPTION, INVALID_ARGUMENT, STORE, NO_ARCHIVE, WRONG_KEY, NOT_COVERED, DAMAGED or
 * INTERRUPTED, from the loop
 */
export async function* searchLog(options: SearchOptions): AsyncGenerator<LogEntry, void> {
  const archive = await openArchive(options, [
    'command',
    'match',
    'values',
    'from',
    'to',
    'onProgress',
  ]);
  const from = toTime(options.from ?? 0, 'from');
  const to = options.to === undefined ? Infinity : toTime(options.to, 'to');
  if (from > to) throw new BackupError('INVALID_ARGUMENT', 'options.from is after options.to');
  const fanOuts = new Map<string, FanOut>();
  for await (const occurrence of scanArchive(archive, options, from - LOOKBACK_MS, to)) {
    const { entry } = occurrence;
    const isInRange = entry.to >= from && entry.from <= to;
    if (entry.keys.length === 0 || entry.command === 'FLUSHDB') {
      const fanOut = joinFanOut(fanOuts, occurrence);
      if (isInRange && !fanOut.isReported) yield fanOut.first;
      fanOut.isReported ||= isInRange;
    } else if (isInRange) yield entry;
  }
}

/** Only the first part of a flush has a `restoreAt` at which no shard has lost keys yet. */
function joinFanOut(
  fanOuts: Map<string, FanOut>,
  { entry, shard, tenant, part }: Occurrence,
): FanOut {
  const id = `${entry.command} ${entry.database} ${tenant}`;
  let fanOut = fanOuts.get(id);
  if (fanOut === undefined || entry.from - fanOut.lastSeenAt > FAN_OUT_PAUSE_MAX_MS) {
    fanOut = { first: entry, lastSeenAt: 0, isReported: false, counts: new Map() };
    fanOuts.set(id, fanOut);
  }
  fanOut.lastSeenAt = entry.to;
  const counts = fanOut.counts.get(shard) ?? new Map<number, number>();
  const earlier = counts.get(part) ?? 0;
  // A tenant's flush runs key by key, so it has any number of parts on a shard.
  const count = entry.keys.length > 0 ? 1 : earlier + 1;
  if (count > Math.max(1, ...[...fanOut.counts.values()].flatMap((parts) => [...parts.values()]))) {
    fanOut.first = entry;
    fanOut.isReported = false;
  }
  fanOut.counts.set(shard, counts.set(part, count));
  return fanOut;
}

/** Visits the marks in order, so each command is found at the first mark that includes it. */
async function* scanArchive(
  archive: Archive,
  options: SearchOptions,
  from: number,
  to: number,
): AsyncGenerator<Occurrence> {
  const [oldest] = listPeriods(await archive.listIndexes());
  const start = await selectPoint(archive, {
    at: oldest && Math.max(from, oldest.from),
    allowStale: true,
  });
  let owners = start.marks;
  // Indexes are listed before the logs, because a running archiver stores them last.
  const indexes = (await archive.listIndexes())
    .filter(({ last }) => last > start.sequence)
    .toSorted((a, b) => a.first - b.first);
  const logs = await openShardLogs(
    archive,
    Math.min(...owners.map(({ sequence, startTime, time }) => sequence - (time - startTime))),
  );
  const getLog = ({ timeline }: Mark): ShardLog => {
    const log = logs.get(timeline);
    if (log === undefined) throw archive.createMissingError(`timelines/${timeline}`);
    return log;
  };
  for (const mark of owners) passMark(getLog(mark), mark);
  const decoder = new CommandDecoder(options);
  const estimate = [...new Set(logs.values())].reduce(
    (sum, log) => sum + log.countBytes(to - start.time + start.sequence),
    0,
  );
  let doneBytes = 0;
  const onBytes = (count: number): void => {
    doneBytes += count;
    const totalBytes = Math.max(estimate, doneBytes);
    options.onProgress?.({ phase: 'search', doneBytes, totalBytes });
  };
  for await (const [sequence, round] of readRounds(archive, indexes, start.sequence)) {
    const time = round[0]?.time ?? 0;
    if (owners.every(({ startTime }) => startTime > to)) return;
    const nextOwners = selectMarks([...round, ...owners]);
    const shards = new Set([...round, ...nextOwners].map((mark) => getLog(mark).shard));
    // A shard that has handed over its last slots gets no more marks, but its log has the writes until the handover.
    const retired = owners.filter((mark) => !shards.has(getLog(mark).shard));
    for (const mark of [...retired, ...round]) {
      const log = getLog(mark);
      const before =
        owners.findLast(({ slots }) => intersectRanges(slots, mark.slots).length > 0) ?? mark;
      // The same shard under a new replication ID, as after a restart. The source of a migration would still exist.
      const isSuccessor = retired.includes(before) && equalRanges(before.slots, mark.slots);
      if (isSuccessor && log.shard.clientSlots.length === 0) log.shard.clientSlots = mark.slots;
      const isRetired = retired.includes(mark);
      yield* scanInterval(
        { log, before, mark: { ...mark, sequence, time }, isRetired },
        decoder,
        onBytes,
      );
    }
    owners = nextOwners;
  }
}

async function* scanInterval(
  { log, before, mark, isRetired }: Interval,
  decoder: CommandDecoder,
  onBytes: (count: number) => void,
): AsyncGenerator<Occurrence> {
  const { shard } = log;
  const times = { from: before.startTime, to: mark.time, restoreAt: before.time };
  for await (const piece of log.readTo(
    isRetired ? log.findOffsetAfter(mark.sequence) : mark.offset,
  )) {
    for (const { tenant = '', part, ...command } of decoder.decode(piece, shard)) {
      // Proxies flush a server that joins or leaves the cluster.
      const isServing = !isRetired && shard.clientSlots.length > 0;
      if (isServing || command.keys.length > 0)
        yield {
          entry: { ...times, ...command },
          shard,
          tenant,
          part: part ?? command.database ?? 0,
        };
    }
    onBytes(piece.bytes.length);
  }
  if (isRetired) shard.clientSlots = [];
  else passMark(log, mark);
}

function passMark(log: ShardLog, mark: Mark): void {
  log.skipTo(mark.offset);
  log.shard.clientSlots = unionRanges(log.shard.clientSlots, mark.slots);
}

/** Yields the marks after a sequence, grouped by round and in order, although the periods of indexes can overlap. */
async function* readRounds(
  archive: Archive,
  indexes: readonly IndexEntry[],
  after: number,
): AsyncGenerator<[number, Mark[]]> {
  let pending: Mark[] = [];
  let count = 0;
  const contents = readAhead(indexes, ({ name }) =>
    archive.readListed(name, () => archive.readIndex(name)),
  );
  for await (const index of contents) {
    const next = indexes[++count]?.first ?? Infinity;
    const marks = pending.concat(index?.marks ?? []).toSorted((a, b) => a.sequence - b.sequence);
    const ready = marks.filter(({ sequence }) => sequence > after && sequence < next);
    pending = marks.filter(({ sequence }) => sequence >= next);
    yield* groupBy(ready, ({ sequence }) => sequence);
  }
}
