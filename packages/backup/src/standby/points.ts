import type { Archive } from '../archive/archive.ts';
import type { Break } from '../archive/breaks.ts';
import type { IndexEntry, Mark } from '../archive/layout.ts';
import { listRounds } from '../archive/periods.ts';
import { selectPoint } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';

/** A point that a standby can go to. */
export interface Point extends Pick<Mark, 'sequence' | 'startTime' | 'time' | 'config'> {
  readonly marks: readonly Mark[];
  /** The shards that are known to have no keys outside their slots. */
  readonly cleanShards: readonly number[];
  readonly breaks: readonly Break[];
}

/** The points of an archive that a standby has yet to pass. It lists only what is new. */
export class Points {
  readonly #at: number | undefined;
  /** Oldest first. The last point that was applied stays, for a shard that has to be loaded again. */
  #entries: IndexEntry[] = [];
  #listed: string | undefined;
  #lastRead: { readonly name: string | undefined; readonly point: Point } | null = null;

  /** @param at The only point to offer, as for a restore. */
  constructor(at: number | undefined) {
    this.#at = at;
  }

  /**
   * Yields the newest point, and then points that are each about half as far ahead, for a standby that cannot hold that
   * much log. The last one has `isNearest`.
   * @throws BackupError NOT_COVERED, STALE, or an error of `Archive.read`
   */
  async *list(archive: Archive): AsyncGenerator<readonly [point: Point, isNearest: boolean]> {
    if (this.#at !== undefined) {
      this.#lastRead ??= { name: undefined, point: await selectAt(archive, this.#at) };
      yield [this.#lastRead.point, true];
      return;
    }
    const added = await archive.listIndexes(this.#listed);
    this.#listed = added.at(-1)?.name ?? this.#listed;
    this.#entries = this.#entries.concat(added.filter(({ isFull }) => isFull));
    if (this.#entries.length === 0) {
      const message = `${archive.store.location} has no complete backup yet. Run "undermoon backup run" for the primary`;
      throw new BackupError('NOT_COVERED', message);
    }
    for (let i = this.#entries.length - 1; ; i >>= 1) {
      const name = this.#entries[i]?.name ?? '';
      if (this.#lastRead?.name !== name)
        this.#lastRead = { name, point: await readLast(archive, name) };
      yield [this.#lastRead.point, i <= 1];
      if (i <= 1) return;
    }
  }

  /** Forgets the points before a sequence. */
  pass(sequence: number): void {
    const count = this.#entries.findLastIndex(({ last }) => last <= sequence);
    if (count > 0) this.#entries.splice(0, count);
  }
}

async function readLast(archive: Archive, name: string): Promise<Point> {
  const { marks, trend } = await archive.readIndex(name);
  const clean = trend.shards.filter(({ master }) => master.hasStrayKeys !== true);
  const cleanShards = clean.map(({ master }) => master.shard);
  return toPoint(listRounds(marks).at(-1) ?? [], { cleanShards, breaks: trend.breaks });
}

async function selectAt(archive: Archive, at: number): Promise<Point> {
  return toPoint((await selectPoint(archive, { at })).marks, { cleanShards: [], breaks: [] });
}

function toPoint(marks: readonly Mark[], rest: Pick<Point, 'cleanShards' | 'breaks'>): Point {
  const { sequence = 0, startTime = 0, time = 0, config = '' } = marks[0] ?? {};
  return { sequence, startTime, time, config, marks, ...rest };
}
