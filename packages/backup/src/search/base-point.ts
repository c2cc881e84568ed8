// The stop before a write is no instant that the shards have in common. Whole transactions can still be found from the
// last point before it, the _base_: no replay has to go back further than that (see transactions/cut.ts). This needs
// each replay to pass through the base, with the slots that it had there.
import { formatTime } from '@undermoon/runtime';
import { isDeepEqual } from '@undermoon/runtime/node';

import { ignoreUnreadable, type Archive, type History } from '../archive/archive.ts';
import { parseNameSequence, type Mark } from '../archive/layout.ts';
import type { PointOptions } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import { KeyFilter, type KeyFilterOptions } from '../archive/key-filter.ts';
import { hasSamePrefixes } from '../prefix-rules.ts';
import type { Surroundings } from './find-writes.ts';

/** The newest point that has neither a write nor any part of its transaction. */
export class BasePoint {
  readonly #archive: Archive;
  /** Empty if the transaction is older than all points that were scanned. */
  readonly #marks: readonly Mark[];
  /** The time of the point to recommend instead of the write. */
  readonly #time: number;

  constructor(archive: Archive, { points, first: { interval, write } }: Surroundings) {
    // No shard runs its part before this one is prepared.
    const isPrepared = ({ shard, offset }: Mark): boolean =>
      shard === interval.mark.shard && offset > (write.preparedAt ?? Infinity);
    this.#archive = archive;
    this.#marks = points.findLast((marks) => !marks.some(isPrepared)) ?? [];
    this.#time = (this.#marks[0] ?? points[0]?.[0] ?? interval.previous).time;
  }

  /** Moves a stop to the base's timeline if that reaches it, because a newer snapshot hides the transactions before it. */
  async continueTo(stop: Mark): Promise<Mark> {
    const earlier = this.#marks.find(({ replicationId }) => replicationId === stop.replicationId);
    if (earlier === undefined || earlier.timeline === stop.timeline) return stop;
    const moved = { ...stop, timeline: earlier.timeline };
    return (await this.#findHistory(moved)) === null ? stop : moved;
  }

  /**
   * Returns the offset of the base in the replay of each mark that passes through it.
   * @throws BackupError STALE if the selected marks may not fit together, unless `allowStale` makes that a warning
   */
  async locate(
    marks: readonly Mark[],
    options: KeyFilterOptions & PointOptions,
  ): Promise<{ offsets: Map<Mark, number>; warnings: string[] }> {
    const filter = new KeyFilter(options);
    const selected = marks.filter((mark) => filter.hasMark(mark));
    const offsets = new Map<Mark, number>();
    let reason: string | undefined;
    for (const mark of marks) {
      const found = await this.#findOffset(mark);
      if (typeof found === 'number') offsets.set(mark, found);
      else if (selected.length > 1 && selected.includes(mark)) reason ??= found;
    }
    if (reason === undefined) return { offsets, warnings: [] };
    const problem = `${reason}, so the result could have half of a transaction`;
    if (options.allowStale === true) return { offsets, warnings: [problem] };
    const message = `${problem}. For an earlier point with whole transactions, pass options.at ${formatTime(this.#time)}. Or select the keys of the write with options.touched, or accept the risk with options.allowStale`;
    throw new BackupError('STALE', message);
  }

  /** Returns the reason if the mark's replay does not pass through the base. */
  async #findOffset(mark: Mark): Promise<number | string> {
    if (this.#marks.length === 0) return "the write's transaction began long before it";
    const earlier = this.#marks.find(({ shard }) => shard === mark.shard);
    // A source's log does not show the handover, so nothing says how far it must run to match its destination.
    if (earlier === undefined || !isDeepEqual(earlier.slots, mark.slots))
      return `slots of shard ${mark.shard} migrated just before the write`;
    if (!hasSamePrefixes(earlier, mark)) return 'the key prefixes changed just before the write';
    const offset = Math.min(earlier.settledOffset ?? earlier.offset, mark.offset);
    const history = mark.timeline === earlier.timeline ? null : await this.#findHistory(mark);
    if (history === null) return offset;
    const { name, replicationId, start } = history.root;
    const isRelated =
      replicationId === earlier.replicationId || parseNameSequence(name) <= earlier.sequence;
    return isRelated && start <= offset
      ? offset
      : `the log of shard ${mark.shard} starts with a snapshot just before the write`;
  }

  /** A replay that needs an unreadable history fails by itself. */
  #findHistory({ timeline, offset }: Mark): Promise<History | null> {
    return this.#archive.findHistory(timeline, offset).catch(ignoreUnreadable);
  }
}
