// Finds the log between a server's position and a mark. A replication ID and an offset identify data whichever timeline
// has them, so the way leads across failovers, restarts of the archiver and new snapshots.
import { Buffer } from 'node:buffer';

import {
  getSegmentBytes,
  ignoreUnreadable,
  isDamage,
  readAhead,
  readAll,
  type Archive,
} from '../archive/archive.ts';
import { formatSegmentPattern, type Mark, type Segment, type Timeline } from '../archive/layout.ts';
import { GAP_MS } from '../archive/rounds.ts';
import type { LogPlace } from './position.ts';

/** A server gets the log in transactions of about this size. */
const BATCH_BYTES = 1024 * 1024;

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
    return this.#walkBack(
      archive,
      place,
      await this.#read(archive, mark.timeline),
      mark.offset,
      new Set(),
    );
  }

  /** Returns the timeline whose snapshot the mark's history starts with, and that of the mark. */
  async findEnds(archive: Archive, mark: Mark): Promise<{ root: Timeline; timeline: Timeline }> {
    const timeline = await this.#read(archive, mark.timeline);
    let root = timeline;
    while (root.parent !== null) root = await this.#read(archive, root.parent);
    return { root, timeline };
  }

  /** Yields the commands in batches, each with its last piece. */
  async *read(
    archive: Archive,
    pieces: readonly Piece[],
  ): AsyncGenerator<readonly [Piece, Buffer]> {
    const read = async (piece: Piece): Promise<readonly [Piece, Buffer]> => [
      piece,
      slice(piece, await archive.readSegment(piece.segment)),
    ];
    let [parts, size] = [[] as Buffer[], 0];
    for await (const [piece, log] of readAhead(pieces, read, getObjectBytes)) {
      parts.push(log);
      size += log.length;
      if (size < BATCH_BYTES && piece !== pieces.at(-1)) continue;
      yield [piece, Buffer.concat(parts)];
      [parts, size] = [[], 0];
    }
  }

  /** Returns the commands of all pieces. */
  async download(archive: Archive, pieces: readonly Piece[]): Promise<Buffer[]> {
    const segments = new Map<string, Buffer>();
    const read = async (piece: Piece): Promise<Buffer> => {
      const { name, contents } = piece.segment;
      const bytes =
        contents ?? this.#segments.get(name) ?? (await archive.readSegment(piece.segment));
      segments.set(name, bytes);
      return slice(piece, bytes);
    };
    const parts = await readAll(pieces, read, getObjectBytes);
    this.#segments = segments;
    return parts;
  }

  async #walkBack(
    archive: Archive,
    place: LogPlace,
    timeline: Timeline,
    end: number,
    deadEnds: Set<string>,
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
        ? await this.#passSnapshot(archive, place, timeline, deadEnds)
        : await this.#walkBack(archive, place, await this.#read(archive, parent), start, deadEnds);
    if (earlier === null) return null;
    const own = await listPieces(archive, timeline, [start, end]);
    return { ...earlier, pieces: [...earlier.pieces, ...own] };
  }

  /**
   * The archiver keeps the old stream open until it has reached a new snapshot.
   * @param deadEnds The snapshots that no path leads to. Without them, each snapshot would double the search.
   */
  async #passSnapshot(
    archive: Archive,
    place: LogPlace,
    root: Timeline,
    deadEnds: Set<string>,
  ): Promise<LogPath | null> {
    if (deadEnds.has(root.name)) return null;
    const names = (await archive.listTimelines()).filter((name) => name < root.name);
    for (const name of names.toReversed()) {
      const other = await this.#read(archive, name).catch(ignoreUnreadable);
      if (other?.replicationId !== root.replicationId || other.start > root.start) continue;
      try {
        const path = await this.#walkBack(archive, place, other, root.start, deadEnds);
        if (path !== null) return { ...path, passesSnapshot: true };
      } catch (error) {
        if (!isDamage(error)) throw error;
      }
    }
    deadEnds.add(root.name);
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

function getObjectBytes({ segment }: Piece): number {
  return getSegmentBytes(segment);
}

function slice({ segment, from, to }: Piece, bytes: Buffer): Buffer {
  return bytes.subarray(from - segment.from, to - segment.from);
}

export function getEnd({ timeline, segment, to }: Piece): LogPlace {
  const { name, replicationId } = timeline;
  return {
    replicationId,
    offset: to,
    timeline: name,
    listFrom: segment.mergedFrom ?? segment.from,
  };
}

async function listPieces(
  archive: Archive,
  timeline: Timeline,
  [start, end]: readonly [number, number],
  listFrom?: number,
): Promise<Piece[]> {
  const getReached = (pieces: readonly Piece[]): number => pieces.at(-1)?.to ?? start;
  const toPieces = (segments: readonly Segment[]): Piece[] => {
    const pieces: Piece[] = [];
    for (const segment of segments) {
      const from = getReached(pieces);
      if (from === end || segment.from > from) break;
      if (segment.to > from)
        pieces.push({ timeline, segment, from, to: Math.min(segment.to, end) });
    }
    return pieces;
  };
  // A standby that keeps up needs no listing.
  const recent = toPieces(archive.listDeltaSegments(timeline.name));
  if (getReached(recent) >= end) return recent;
  const pieces = toPieces(await archive.listSegments(timeline.name, listFrom, end));
  if (getReached(pieces) >= end) return pieces;
  throw archive.createMissingError(formatSegmentPattern(timeline.name, getReached(pieces)));
}
