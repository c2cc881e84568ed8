import { getErrorMessage, requireDefined } from '@undermoon/runtime';

import { getSegmentBytes, ignoreUnreadable } from '../archive/archive.ts';
import { advanceTrend, EMPTY_TREND, type MasterState, type Trend } from '../archive/breaks.ts';
import { encodeDelta } from '../archive/deltas.ts';
import {
  createName,
  createSuffix,
  formatIndexName,
  formatManifest,
  MANIFEST_NAME,
  parseIndexName,
  PREFIX_FORMAT,
  type ArchivedConfig,
  type DeltaSegment,
  type IndexEntry,
  type Mark,
} from '../archive/layout.ts';
import { NEWEST_BOUND, readBound } from '../archive/lost-indexes.ts';
import { findMissingSlots } from '../archive/rounds.ts';
import { joinBatches, type Batch } from './batches.ts';
import type { Parent } from './timeline-writer.ts';
import type { Uploader } from './uploader.ts';

/** How long a round waits for a stream to be opened, and for the bytes of one that lags. */
const WAIT_MS = { opening: 2000, lagging: 60_000 };
/** Limits the memory during an outage of the store, in marks. */
const PENDING_MAX = 100_000;
/** How many damaged indexes are skipped in search of the trend. */
const TREND_ATTEMPTS = 10;
/** Deltas are merged after this time, or once they have this much log. Every reader loads all that are not. */
const MERGE = { intervalMs: 30_000, bytes: 16 * 1024 * 1024 };
/** How long a merged delta stays, for the readers that have just listed it. */
const DELTA_AGE_MAX_MS = 90_000;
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

/** Stores rounds whole and in order, each once everything that it needs is stored. */
export class IndexWriter {
  /** The newest index or delta with points that this process has stored. */
  newest: IndexEntry | null = null;
  /** The sequence of its newest point in an index, which earlier releases see too. */
  indexedSequence = -1;
  /** As of the last index that it has stored. */
  keySamples: Trend['keySamples'] = [];
  /** The indexes that it has stored. The caller may remove them. */
  readonly stored: IndexEntry[] = [];
  /** The format that `archive.json` was last known to have. */
  format: number;
  #boundError: string | null = null;
  #formatError: string | null = null;
  readonly #uploader: Uploader;
  readonly #run = createSuffix();
  readonly #pending: PendingRound[] = [];
  #config: Config | null = null;
  #previous: string | null = null;
  #ordinal = 0;
  #trend = EMPTY_TREND;
  #hasNewBreak = false;
  #isBoundBehind = false;
  /** The rounds that are only in deltas. */
  #unmerged: Batch[] = [];
  #unmergedBytes = 0;
  /** The deltas that it has stored and not deleted. */
  readonly #deltas: IndexEntry[] = [];

  constructor(uploader: Uploader) {
    this.#uploader = uploader;
    this.format = uploader.archive.manifest.format;
  }

  /** Why the newest index or the format could not be recorded, or `null`. */
  get error(): string | null {
    return this.#formatError ?? this.#boundError;
  }

  /** True while a round waits to be stored. */
  get isWaiting(): boolean {
    return this.#pending.length > 0;
  }

  /** The deltas that are not merged yet. */
  get unmerged(): IndexEntry[] {
    return this.#deltas.slice(this.#deltas.length - this.#unmerged.length);
  }

  /** True if the deltas should be merged now. */
  get isMergeDue(): boolean {
    const first = this.#unmerged[0]?.marks[0];
    if (first === undefined) return false;
    // The first point makes the archive restorable for every release.
    if (this.#ordinal === 0 || (this.indexedSequence < 0 && this.newest !== null)) return true;
    const ageMs = this.#uploader.sequence.now() - first.sequence;
    return ageMs >= MERGE.intervalMs || this.#unmergedBytes >= MERGE.bytes;
  }

  /** Stores the configuration again if later points would need a damaged copy. */
  avoid(damaged: ReadonlySet<string>): void {
    if (this.#config !== null && damaged.has(this.#config.name)) this.#config = null;
  }

  /** Continues the trend of earlier processes, so that a break while no archiver ran is found too. */
  async load(entries: readonly IndexEntry[]): Promise<void> {
    const newest = await readBound(this.#uploader.archive, NEWEST_BOUND);
    const listed = entries.at(-1);
    this.#previous = (newest && newest.last >= (listed?.last ?? 0) ? newest : listed)?.name ?? null;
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
   * @param takeSegments Stores them as a delta, with these segments. Without it, the earlier deltas are merged too, so
   * the timelines must have been flushed.
   */
  async store(
    timelines: readonly Parent[],
    isLast: boolean,
    takeSegments?: () => DeltaSegment[],
  ): Promise<void> {
    for (const round of this.#pending) cover(round, timelines);
    // Bytes arrive in order, so a round before a point has nothing to wait for.
    const lastPoint = this.#pending.findLastIndex(isPoint);
    const firstWaiting = this.#pending.findIndex(
      (round, i) => !isLast && i > lastPoint && shouldWait(round, timelines),
    );
    const rounds = this.#pending.splice(0, firstWaiting < 0 ? Infinity : firstWaiting);
    const batches = joinBatches(rounds.flatMap((round) => this.#toBatch(round)));
    const segments = batches.length > 0 ? (takeSegments?.() ?? []) : [];
    await Promise.all(timelines.flatMap(({ uploads }) => uploads ?? []));
    for (const { config } of rounds.filter(({ marks }) => marks.length > 0)) {
      if (!config.isStored) await this.#uploader.write(config.name, config.contents);
      config.isStored = true;
    }
    if (rounds.some(({ marks }) => marks[0]?.keyPrefixes !== undefined)) await this.#raiseFormat();
    if (takeSegments !== undefined) {
      for (const batch of batches) await this.#storeDelta(batch, segments.splice(0));
      return;
    }
    for (const batch of joinBatches([...this.#unmerged, ...batches])) await this.#storeIndex(batch);
    [this.#unmerged, this.#unmergedBytes] = [[], 0];
    if (this.#isBoundBehind) await this.#storeBound();
  }

  /** Deletes the deltas that were merged a while ago. `sweepDeltas` gets those that this fails to delete. */
  async deleteMerged(): Promise<void> {
    const merged = parseIndexName(this.#previous ?? '')?.last ?? 0;
    const count = this.#deltas.findLastIndex(({ last }) => last <= merged - DELTA_AGE_MAX_MS) + 1;
    const names = this.#deltas.splice(0, count).map(({ name }) => name);
    await this.#uploader.archive.delete(names).catch(() => undefined);
  }

  #toBatch(round: PendingRound): Batch[] {
    const isFull = isPoint(round);
    const trend = (this.#trend = advanceTrend(this.#trend, { ...round, isPoint: isFull }));
    const hasBreak = (this.#hasNewBreak ||= trend.breaks.at(-1)?.sequence === round.sequence);
    // The flag also goes on the first point after the break, where it starts a new period.
    if (isFull) this.#hasNewBreak = false;
    return round.marks.length === 0 ? [] : [{ marks: round.marks, trend, isFull, hasBreak }];
  }

  async #storeDelta(batch: Batch, segments: readonly DeltaSegment[]): Promise<void> {
    const { marks, trend } = batch;
    const fields = { ...batch, run: this.#run, archiverTime: Date.now() };
    const name = formatIndexName(marks, fields, 'deltas/');
    const previous = this.#previous;
    await this.#uploader.write(name, encodeDelta({ previous, marks, trend, segments }));
    this.#unmerged.push(batch);
    for (const segment of segments) this.#unmergedBytes += getSegmentBytes(segment);
    this.#deltas.push(this.#record(name, trend));
  }

  async #storeIndex(batch: Batch): Promise<void> {
    const { marks, trend } = batch;
    const fields = { ...batch, run: this.#run, ordinal: this.#ordinal++, archiverTime: Date.now() };
    const name = formatIndexName(marks, fields);
    if (this.#previous === null) await this.#storeBound();
    await this.#uploader.write(name, { previous: this.#previous, marks, trend });
    this.#previous = name;
    const entry = this.#record(name, trend);
    this.stored.push(entry);
    if (entry.isFull) this.indexedSequence = entry.last;
    this.#isBoundBehind = true;
  }

  #record(name: string, { keySamples }: Trend): IndexEntry {
    const entry = requireDefined(parseIndexName(name) ?? undefined);
    this.keySamples = keySamples;
    if (entry.isFull && entry.last >= (this.newest?.last ?? 0)) this.newest = entry;
    return entry;
  }

  /**
   * Keeps out the releases that know no prefixes. A store that forbids overwriting does not stop the backup: those
   * releases then still refuse to restore such a point, because its configuration names a required feature.
   */
  async #raiseFormat(): Promise<void> {
    if (this.format >= PREFIX_FORMAT) return;
    const { store, manifest, signal } = this.#uploader.archive;
    try {
      await store.put(
        MANIFEST_NAME,
        formatManifest({ ...manifest, format: PREFIX_FORMAT }),
        signal,
      );
      [this.format, this.#formatError] = [PREFIX_FORMAT, null];
    } catch (error) {
      this.#formatError = `cannot record that the archive has key prefixes: ${getErrorMessage(error)}. Allow overwriting ${MANIFEST_NAME}`;
    }
  }

  /** An outdated bound is still true, so a store that forbids overwriting does not stop the backup. */
  async #storeBound(): Promise<void> {
    this.#isBoundBehind = false;
    const writing = this.#uploader.archive.write(NEWEST_BOUND, { index: this.#previous });
    this.#boundError = await writing.then(() => null, getErrorMessage);
  }
}

function isPoint({ marks }: PendingRound): boolean {
  return findMissingSlots(marks).length === 0;
}

/** Moves the marks whose bytes have arrived from `waiting` to `marks`. */
function cover(round: PendingRound, timelines: readonly Parent[]): void {
  round.waiting = round.waiting.filter((pending) => {
    const { rejectedCount = 0, state: _, earliestOffset, ...rest } = pending;
    const mark = {
      ...rest,
      ...(rest.isSkewed && earliestOffset !== undefined && { earliestOffset }),
    };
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
