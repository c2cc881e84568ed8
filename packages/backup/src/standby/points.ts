import { readAll, type Archive } from '../archive/archive.ts';
import type { Break } from '../archive/breaks.ts';
import { listNewestIndexes, listOutline } from '../archive/catalog.ts';
import {
  listDeltas,
  listLoadedDeltas,
  loadDeltas,
  readDeltas,
  throwIfLocked,
  unloadDeltas,
} from '../archive/deltas.ts';
import { formatIndexBound, parseIndexName, type IndexEntry, type Mark } from '../archive/layout.ts';
import { listRounds } from '../archive/rounds.ts';
import { selectPoint } from '../archive/select-point.ts';
import { BackupError, type ObjectError } from '../errors.ts';

/** A point that a standby can go to. */
export interface Point extends Pick<Mark, 'sequence' | 'startTime' | 'time' | 'config'> {
  readonly marks: readonly Mark[];
  /** The shards that are known to have no keys outside their slots. */
  readonly cleanShards: readonly number[];
  readonly breaks: readonly Break[];
}

/** An archiver that has stored a delta within this time is expected to store the next. */
const DELTAS_FLOW_MS = 2000;
/** Otherwise, this is how often a standby looks for one. */
const DELTAS_POLL_MS = 1000;
/** The deltas of a second archiver can appear this much out of order. */
const OVERLAP_MS = 5000;
/** After this long, the indexes are listed from the newest bound instead of from the last one that was seen. */
const CURSOR_AGE_MAX_MS = 60_000;

/** The points of an archive. It lists only what is new, or near the point that is wanted. */
export class Points {
  readonly #at: number | undefined;
  /** The newest index or delta with a point. */
  #newest: IndexEntry | null = null;
  #lastIndex: IndexEntry | null = null;
  /** The sequence of the newest delta. */
  #lastDelta = 0;
  /** On the monotonic clock. */
  readonly #times = { indexesListed: -Infinity, deltasListed: -Infinity, deltaFound: -Infinity };
  #lastRead: { readonly name: string | undefined; readonly point: Point } | null = null;

  /** @param at The only point to offer, as for a restore. */
  constructor(at: number | undefined) {
    this.#at = at;
  }

  /**
   * @param isThorough Lists both the indexes and the deltas, so that it misses no point that was stored before the call.
   * @throws BackupError NOT_COVERED, STALE, or an error of `Archive.read`
   */
  async fetchNewest(archive: Archive, isThorough = false): Promise<Point> {
    if (this.#at !== undefined) {
      this.#lastRead ??= { name: undefined, point: await selectAt(archive, this.#at) };
      return this.#lastRead.point;
    }
    const now = performance.now();
    if (!isThorough && now - this.#times.deltaFound < DELTAS_FLOW_MS) {
      const errors: ObjectError[] = [];
      const listed = await listDeltas(archive, this.#lastDelta - OVERLAP_MS);
      const entries = await readDeltas(archive, listed, errors);
      throwIfLocked(errors);
      this.#addDeltas(archive, entries);
    } else {
      await this.#listIndexes(archive);
      if (isThorough || now - this.#times.deltasListed >= DELTAS_POLL_MS)
        this.#addDeltas(archive, await loadDeltas(archive, this.#lastIndex?.last ?? 0));
    }
    if (this.#newest === null) {
      const message = `${archive.store.location} has no complete backup yet. Run "undermoon backup run" for the primary`;
      throw new BackupError('NOT_COVERED', message);
    }
    const { name } = this.#newest;
    if (this.#lastRead?.name !== name)
      this.#lastRead = { name, point: await readPoint(archive, name) };
    return this.#lastRead.point;
  }

  async #listIndexes(archive: Archive): Promise<void> {
    const isRecent = performance.now() - this.#times.indexesListed < CURSOR_AGE_MAX_MS;
    const after = isRecent ? this.#lastIndex?.name : undefined;
    const entries = await (after ? archive.listIndexes(after) : listNewestIndexes(archive));
    this.#times.indexesListed = performance.now();
    this.#lastIndex = entries.at(-1) ?? this.#lastIndex;
    this.#add(entries);
  }

  #addDeltas(archive: Archive, entries: readonly IndexEntry[]): void {
    const last = entries.at(-1)?.last ?? 0;
    this.#times.deltasListed = performance.now();
    if (last > this.#lastDelta)
      [this.#lastDelta, this.#times.deltaFound] = [last, performance.now()];
    this.#add(entries);
    unloadDeltas(archive, this.#newest?.last ?? 0);
  }

  #add(entries: readonly IndexEntry[]): void {
    const full = entries.findLast(({ isFull }) => isFull);
    if (full !== undefined && full.last >= (this.#newest?.last ?? 0)) this.#newest = full;
  }
}

/** Returns the first point at or after a sequence, or `null`. */
export async function findPointAfter(archive: Archive, sequence: number): Promise<Point | null> {
  const isWanted = ({ isFull, last }: IndexEntry): boolean => isFull && last >= sequence;
  for await (const names of archive.listPages('index/', formatIndexBound(sequence))) {
    const entry = names.flatMap((name) => parseIndexName(name) ?? []).find(isWanted);
    if (entry !== undefined) return await readPoint(archive, entry.name, sequence);
  }
  const entry = listLoadedDeltas(archive).find(isWanted);
  return entry === undefined ? null : await readPoint(archive, entry.name, sequence);
}

/** Returns the last point before a break, or `null` if it has expired. */
export async function findPointBefore(
  archive: Archive,
  { sequence }: Break,
): Promise<Point | null> {
  const stored = await listOutline(
    archive,
    ({ first, last }) => first < sequence && sequence <= last,
  );
  const entry = [...stored, ...listLoadedDeltas(archive)]
    .toSorted((a, b) => a.last - b.last)
    .findLast(({ isFull, last }) => isFull && last < sequence);
  return entry === undefined ? null : await readPoint(archive, entry.name);
}

/**
 * Returns the breaks after a sequence, even those that newer points no longer name.
 * @returns As `isComplete`, false if the points after that sequence have begun to expire.
 */
export async function listBreaksAfter(
  archive: Archive,
  sequence: number,
): Promise<{ breaks: Break[]; isComplete: boolean }> {
  const entries = await listOutline(archive);
  const flagged = entries.filter(
    ({ isFull, hasBreak, last }) => isFull && hasBreak && last > sequence,
  );
  const read = async ({ name }: IndexEntry): Promise<readonly Break[]> =>
    (await archive.readIndex(name)).trend.breaks;
  const breaks = (await readAll(flagged, read)).flat();
  return { breaks, isComplete: (entries[0]?.first ?? 0) <= sequence };
}

/** Reads the first round from a sequence on. Default: the last. */
async function readPoint(archive: Archive, name: string, from = Infinity): Promise<Point> {
  const { marks, trend } = await archive.readIndex(name);
  const rounds = listRounds(marks);
  const round = rounds.find(([mark]) => (mark?.sequence ?? 0) >= from) ?? rounds.at(-1);
  // The trend is that of the last round.
  const shards = round === rounds.at(-1) ? trend.shards : [];
  const clean = shards.filter(({ master }) => master.hasStrayKeys !== true);
  const cleanShards = clean.map(({ master }) => master.shard);
  return toPoint(round ?? [], { cleanShards, breaks: trend.breaks });
}

async function selectAt(archive: Archive, at: number): Promise<Point> {
  return toPoint((await selectPoint(archive, { at })).marks, { cleanShards: [], breaks: [] });
}

function toPoint(marks: readonly Mark[], rest: Pick<Point, 'cleanShards' | 'breaks'>): Point {
  const { sequence = 0, startTime = 0, time = 0, config = '' } = marks[0] ?? {};
  return { sequence, startTime, time, config, marks, ...rest };
}
