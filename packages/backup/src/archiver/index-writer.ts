import { getErrorMessage } from '@undermoon/runtime';

import { ignoreUnreadable } from '../archive/archive.ts';
import { advanceTrend, EMPTY_TREND, type MasterState, type Trend } from '../archive/breaks.ts';
import {
  createName,
  createSuffix,
  formatIndexName,
  parseIndexName,
  type ArchivedConfig,
  type IndexEntry,
  type Mark,
} from '../archive/layout.ts';
import { NEWEST_BOUND, readBound } from '../archive/lost-indexes.ts';
import { findMissingSlots, isContinuous } from '../archive/periods.ts';
import type { Parent } from './timeline-writer.ts';
import type { Uploader } from './uploader.ts';

/** How long a round waits for a stream to be opened, and for the bytes of one that lags. */
const WAIT_MS = { opening: 2000, lagging: 60_000 };
/** Limits the memory during an outage of the store, in marks. */
const PENDING_MAX = 100_000;
/** How many damaged indexes are skipped in search of the trend. */
const TREND_ATTEMPTS = 10;
/** An unchanged configuration is stored again, so that old copies, and the keys that encrypt them, can expire. */
export const CONFIG_AGE_MAX_MS = 3_600_000;

/** A mark whose bytes may not have arrived yet. */
export interface PendingMark extends Omit<
  Mark,
  'timeline' | 'config' | 'hasRejections' | 'idleBytes'
> {
  /** The number of commands that the shard's replicas had rejected. Default: 0. */
  readonly rejectedCount?: number;
  /** The master's offset before any `settledOffset` of the round. Default: its own. */
  readonly earliestOffset?: number;
  readonly state?: MasterState;
}

interface Config {
  readonly name: string;
  readonly sequence: number;
  readonly contents: ArchivedConfig;
  isStored: boolean;
}

interface PendingRound extends Pick<Mark, 'sequence' | 'time'> {
  /** On the monotonic clock. */
  readonly addedAt: number;
  readonly config: Config;
  readonly masters: readonly MasterState[];
  /** The marks that a timeline covers, and the others. */
  readonly marks: Mark[];
  waiting: readonly PendingMark[];
}

/** The contents of an index. */
interface Batch {
  readonly rounds: PendingRound[];
  readonly hasBreak: boolean;
  trend: Trend;
}

/** Stores rounds whole and in order, each once everything that it needs is stored. */
export class IndexWriter {
  /** The newest index with points that this process has stored. */
  newest: IndexEntry | null = null;
  /** As of the last index that it has stored. */
  keySamples: Trend['keySamples'] = [];
  /** The indexes that it has stored. The caller may remove them. */
  readonly stored: IndexEntry[] = [];
  /** Why the newest index could not be recorded as such, or `null`. */
  error: string | null = null;
  readonly #uploader: Uploader;
  readonly #run = createSuffix();
  readonly #pending: PendingRound[] = [];
  #config: Config | null = null;
  #previous: string | null = null;
  #ordinal = 0;
  #trend = EMPTY_TREND;
  #hasNewBreak = false;
  #isBoundBehind = false;

  constructor(uploader: Uploader) {
    this.#uploader = uploader;
  }

  /** True while a round waits to be stored. */
  get isWaiting(): boolean {
    return this.#pending.length > 0;
  }

  /** Stores the configuration again if later points would need a damaged copy. */
  avoid(damaged: ReadonlySet<string>): void {
    if (this.#config !== null && damaged.has(this.#config.name)) this.#config = null;
  }

  /** Continues the trend of earlier processes, so that a break while no archiver ran is found too. */
  async load(entries: readonly IndexEntry[]): Promise<void> {
    const newest = await readBound(this.#uploader.archive, NEWEST_BOUND);
    this.#previous = (newest ?? entries.at(-1))?.name ?? null;
    for (const { name } of entries.slice(-TREND_ATTEMPTS).toReversed()) {
      const index = await this.#uploader.archive.readIndex(name).catch(ignoreUnreadable);
      if (index === null) continue;
      this.#trend = index.trend;
      return;
    }
  }

  /**
   * Adds the marks of one round.
   * @param contents The same object for as long as the configuration is unchanged.
   */
  add(waiting: readonly PendingMark[], contents: ArchivedConfig): void {
    if (waiting[0] === undefined) return;
    const { sequence, time } = waiting[0];
    if (this.#config?.contents !== contents || sequence - this.#config.sequence > CONFIG_AGE_MAX_MS)
      this.#config = {
        name: `config/${createName(sequence)}`,
        sequence,
        contents,
        isStored: false,
      };
    const masters = waiting.flatMap(({ state }) => state ?? []);
    const [addedAt, config] = [performance.now(), this.#config];
    this.#pending.push({ sequence, time, addedAt, config, masters, marks: [], waiting });
    this.#pending.splice(0, this.#pending.length - Math.ceil(PENDING_MAX / waiting.length));
  }

  /**
   * Waits for the timelines' uploads, then stores the rounds that need not wait for more. Calls must not overlap.
   * @param isLast Stores all rounds, without the marks whose bytes have not arrived.
   * @param keepsBound Leaves `bounds/newest` to a later call.
   */
  async store(timelines: readonly Parent[], isLast: boolean, keepsBound = false): Promise<void> {
    for (const round of this.#pending) cover(round, timelines);
    // Bytes arrive in order, so a round before a point has nothing to wait for.
    const lastPoint = this.#pending.findLastIndex(isPoint);
    const firstWaiting = this.#pending.findIndex(
      (round, i) => !isLast && i > lastPoint && shouldWait(round, timelines),
    );
    const batches = this.#split(
      this.#pending.splice(0, firstWaiting < 0 ? Infinity : firstWaiting),
    );
    await Promise.all(timelines.flatMap(({ uploads }) => uploads ?? []));
    for (const batch of batches) await this.#storeIndex(batch);
    if (this.#isBoundBehind && !keepsBound) await this.#storeBound();
  }

  /** Starts a new index wherever its name could not describe the rounds. */
  #split(rounds: readonly PendingRound[]): Batch[] {
    const batches: Batch[] = [];
    for (const round of rounds) {
      const trend = (this.#trend = advanceTrend(this.#trend, {
        ...round,
        isPoint: isPoint(round),
      }));
      this.#hasNewBreak ||= trend.breaks.at(-1)?.sequence === round.sequence;
      if (round.marks.length === 0) continue;
      const batch = batches.at(-1);
      const last = batch?.rounds.at(-1);
      const isAlike =
        last &&
        isPoint(last) === isPoint(round) &&
        last.time <= round.time &&
        isContinuous(last, round);
      if (batch && isAlike && (!this.#hasNewBreak || (batch.hasBreak && !isPoint(round)))) {
        batch.rounds.push(round);
        batch.trend = trend;
      } else batches.push({ rounds: [round], trend, hasBreak: this.#hasNewBreak });
      // The flag also goes on the first point after the break, where it starts a new period.
      if (isPoint(round)) this.#hasNewBreak = false;
    }
    return batches;
  }

  async #storeIndex({ rounds, trend, hasBreak }: Batch): Promise<void> {
    for (const { config } of rounds) {
      if (!config.isStored) await this.#uploader.write(config.name, config.contents);
      config.isStored = true;
    }
    const marks = rounds.flatMap((round) => round.marks);
    const fields = {
      isFull: rounds.every(isPoint),
      hasBreak,
      run: this.#run,
      ordinal: this.#ordinal++,
    };
    const name = formatIndexName(marks, { ...fields, archiverTime: Date.now() });
    if (this.#previous === null) await this.#storeBound();
    await this.#uploader.write(name, { previous: this.#previous, marks, trend });
    this.#previous = name;
    this.keySamples = trend.keySamples;
    const entry = parseIndexName(name);
    if (entry !== null) this.stored.push(entry);
    if (fields.isFull) this.newest = entry;
    this.#isBoundBehind = true;
  }

  /** An outdated bound is still true, so a store that forbids overwriting does not stop the backup. */
  async #storeBound(): Promise<void> {
    this.#isBoundBehind = false;
    const writing = this.#uploader.archive.write(NEWEST_BOUND, { index: this.#previous });
    this.error = await writing.then(() => null, getErrorMessage);
  }
}

function isPoint({ marks }: PendingRound): boolean {
  return findMissingSlots(marks).length === 0;
}

/** Moves the marks whose bytes have arrived from `waiting` to `marks`. */
function cover(round: PendingRound, timelines: readonly Parent[]): void {
  round.waiting = round.waiting.filter((pending) => {
    const { rejectedCount = 0, state: _, earliestOffset: __, ...mark } = pending;
    const timeline = timelines.findLast(
      (one) => leadsTo(one, pending) && mark.offset <= one.end + (one.idleBytes ?? 0),
    );
    if (timeline === undefined) return true;
    round.marks.push({
      ...mark,
      timeline: timeline.name,
      config: round.config.name,
      ...(mark.offset > timeline.end && {
        offset: timeline.end,
        idleBytes: mark.offset - timeline.end,
      }),
      ...(rejectedCount > (timeline.rejectedCount ?? 0) && { hasRejections: true }),
    });
    return false;
  });
}

function shouldWait({ waiting, addedAt }: PendingRound, timelines: readonly Parent[]): boolean {
  return waiting.some((mark) => {
    const isLagging = timelines.some((one) => one.isClosed !== true && leadsTo(one, mark));
    return performance.now() - addedAt < (isLagging ? WAIT_MS.lagging : WAIT_MS.opening);
  });
}

/** A snapshot from within the round could lack the record of a transaction, or the data of a move. */
function leadsTo({ replicationId, start }: Parent, mark: PendingMark): boolean {
  const offset = mark.earliestOffset ?? mark.settledOffset ?? mark.offset;
  return replicationId === mark.replicationId && start <= offset;
}
