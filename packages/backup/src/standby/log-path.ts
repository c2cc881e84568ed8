// Finds the log between a server's position and a mark. A replication ID and an offset identify data whichever timeline
// has them, so the way leads across failovers, restarts of the archiver and new snapshots.
import type { Buffer } from 'node:buffer';

import { ignoreUnreadable, isDamage, readAhead, type Archive } from '../archive/archive.ts';
import { formatSegmentPattern, type Mark, type Segment, type Timeline } from '../archive/layout.ts';
import { GAP_MS } from '../archive/periods.ts';
import type { LogPlace } from './position.ts';

/** The part of a segment between two offsets. */
export interface Piece {
  readonly timeline: Timeline;
  readonly segment: Segment;
  readonly from: number;
  readonly to: number;
}

export interface LogPath {
  readonly pieces: readonly Piece[];
  /** True if it passes a snapshot, from which the shard could be loaded instead. */
  readonly passesSnapshot: boolean;
}

/** Reads the log of one shard. */
export class LogReader {
  readonly #timelines = new Map<string, Timeline>();
  /** The segments of the last download, by name. The next one starts with its tail. */
  #segments = new Map<string, Buffer>();

  /**
   * Returns `null` if the mark's data does not descend from that at the place.
   * @throws BackupError DAMAGED if the mark's own history is incomplete
   */
  async findPath(archive: Archive, place: LogPlace, mark: Mark): Promise<LogPath | null> {
    return this.#walkBack(archive, place, await this.#read(archive, mark.timeline), mark.offset);
  }

  /** Returns the timeline whose snapshot the mark's history starts with, and that of the mark. */
  async findEnds(archive: Archive, mark: Mark): Promise<{ root: Timeline; timeline: Timeline }> {
    const timeline = await this.#read(archive, mark.timeline);
    let root = timeline;
    while (root.parent !== null) root = await this.#read(archive, root.parent);
    return { root, timeline };
  }

  /** Yields each piece with its commands. */
  read(archive: Archive, pieces: readonly Piece[]): AsyncGenerator<readonly [Piece, Buffer]> {
    return readAhead(pieces, async (piece) => {
      const bytes = await archive.readSegment(piece.segment.name);
      return [piece, slice(piece, bytes)] as const;
    });
  }

  /** Returns the commands of all pieces. */
  async download(archive: Archive, pieces: readonly Piece[]): Promise<Buffer[]> {
    const segments = new Map<string, Buffer>();
    const parts: Buffer[] = [];
    const reading = readAhead(pieces, async (piece) => {
      const { name } = piece.segment;
      const bytes = this.#segments.get(name) ?? (await archive.readSegment(name));
      segments.set(name, bytes);
      return slice(piece, bytes);
    });
    for await (const part of reading) parts.push(part);
    this.#segments = segments;
    return parts;
  }

  async #walkBack(
    archive: Archive,
    place: LogPlace,
    timeline: Timeline,
    end: number,
  ): Promise<LogPath | null> {
    const { name, replicationId, start, parent } = timeline;
    if (replicationId === place.replicationId && start <= place.offset) {
      if (place.offset > end) return null;
      const listFrom = name === place.timeline ? place.listFrom : undefined;
      const pieces = await listPieces(archive, timeline, [place.offset, end], listFrom);
      return { pieces, passesSnapshot: false };
    }
    const earlier =
      parent === null
        ? await this.#passSnapshot(archive, place, timeline)
        : await this.#walkBack(archive, place, await this.#read(archive, parent), start);
    if (earlier === null) return null;
    const own = await listPieces(archive, timeline, [start, end]);
    return { ...earlier, pieces: [...earlier.pieces, ...own] };
  }

  /** The archiver keeps the old stream open until it has reached a new snapshot. */
  async #passSnapshot(archive: Archive, place: LogPlace, root: Timeline): Promise<LogPath | null> {
    const names = (await archive.listTimelines()).filter((name) => name < root.name);
    for (const name of names.toReversed()) {
      const other = await this.#read(archive, name).catch(ignoreUnreadable);
      if (other?.replicationId !== root.replicationId || other.start > root.start) continue;
      try {
        const path = await this.#walkBack(archive, place, other, root.start);
        if (path !== null) return { ...path, passesSnapshot: true };
      } catch (error) {
        if (!isDamage(error)) throw error;
      }
    }
    return null;
  }

  async #read(archive: Archive, name: string): Promise<Timeline> {
    const timeline = this.#timelines.get(name) ?? (await archive.readTimeline(name));
    this.#timelines.set(name, timeline);
    return timeline;
  }
}

/**
 * Divides the path to a mark into the log that is certainly from before its round, and the rest, its tail. See
 * final-cut.ts.
 */
export function splitTail(pieces: readonly Piece[], mark: Mark): [settled: Piece[], tail: Piece[]] {
  const before = mark.sequence - (mark.time - mark.startTime) - GAP_MS;
  const count = pieces.findLastIndex(({ segment }) => segment.sequence < before) + 1;
  return [pieces.slice(0, count), pieces.slice(count)];
}

function slice({ segment, from, to }: Piece, bytes: Buffer): Buffer {
  return bytes.subarray(from - segment.from, to - segment.from);
}

export function getEnd({ timeline, segment, to }: Piece): LogPlace {
  const { name, replicationId } = timeline;
  return { replicationId, offset: to, timeline: name, listFrom: segment.from };
}

async function listPieces(
  archive: Archive,
  timeline: Timeline,
  [start, end]: readonly [number, number],
  listFrom?: number,
): Promise<Piece[]> {
  const pieces: Piece[] = [];
  let reached = start;
  for (const segment of start < end ? await archive.listSegments(timeline.name, listFrom) : []) {
    if (reached === end || segment.from > reached) break;
    if (segment.to <= reached) continue;
    const to = Math.min(segment.to, end);
    pieces.push({ timeline, segment, from: reached, to });
    reached = to;
  }
  if (reached < end) throw archive.createMissingError(formatSegmentPattern(timeline.name, reached));
  return pieces;
}
