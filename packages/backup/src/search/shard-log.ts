// Timelines overlap after a snapshot, or with two archivers. A replication ID and an offset identify a byte in any of
// them, so one cursor per ID visits each command once.
import assert from 'node:assert/strict';
import type { Buffer } from 'node:buffer';

import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { groupBy } from '@undermoon/runtime';
import type { SlotRanges } from '@undermoon/slots';

import {
  getMetadataBytes,
  getSegmentBytes,
  isUnreadable,
  readAhead,
  type Archive,
} from '../archive/archive.ts';
import { formatSegmentPattern, type Segment, type Timeline } from '../archive/layout.ts';
import type { ObjectError } from '../errors.ts';
import { parseSelect } from '../replay/log-commands.ts';

type ListedTimeline = Timeline & { readonly segments: readonly Segment[] };
type ListedSegment = Segment & { readonly timeline: string; readonly startDatabase: number };
type LoadedSegment = ListedSegment & { readonly bytes: Buffer | ObjectError };

/** An offset between two commands, up to which a replay can run. */
export interface Stop {
  readonly timeline: string;
  readonly offset: number;
}

/** Whole commands of a log. The other fields describe their start. */
export interface LogPiece extends Stop {
  readonly bytes: Buffer;
  readonly serverDatabase: number;
  readonly replicationId: string;
  /** The offset from which a failover discarded this log, or Infinity. */
  readonly discardedFrom: number;
}

/** What a search knows about a shard at its cursor. It carries over a failover. */
export interface Shard {
  /** The slots in which writes come from clients, and not from a slot migration. */
  clientSlots: SlotRanges;
  /** The slots that its marks have had, and that no other shard's mark has had since. */
  markedSlots: SlotRanges;
  /** The offsets at which it stored the parts that it has yet to run, by the keys of their records. */
  readonly prepared: Map<string, number>;
  /** The start of the transaction or script that the cursor is in. */
  transaction: Stop | null;
  /** The transaction across shards whose part that is. */
  part?: { readonly id: string; readonly preparedAt: number } | undefined;
  /** True in the end of a home's step, which has no write of a client. */
  isDroppingCopies?: boolean;
}

/** Creates the state of a shard outside of any transaction. */
export function createShard(clientSlots: SlotRanges = []): Shard {
  return { clientSlots, markedSlots: [], prepared: new Map(), transaction: null };
}

/** Returns the log of each timeline by its name, without what was archived before the sequence `since`, or why its header is unreadable. */
export async function openShardLogs(
  archive: Archive,
  since: number,
): Promise<{ logs: Map<string, ShardLog>; errors: Map<string, ObjectError> }> {
  const errors = new Map<string, ObjectError>();
  const timelines: ListedTimeline[] = [];
  const read = async (name: string): Promise<ListedTimeline | null> => {
    const header = await archive
      .readListed(`timelines/${name}`, () => archive.readTimeline(name))
      .catch(keepUnreadable);
    if (!isUnreadable(header))
      return header && { ...header, segments: await archive.listSegments(name) };
    errors.set(name, header);
    return null;
  };
  for await (const timeline of readAhead(await archive.listTimelines(), read, getMetadataBytes))
    if (timeline !== null) timelines.push(timeline);
  const logs = new Map<string, ShardLog>();
  for (const group of groupBy(timelines, ({ replicationId }) => replicationId).values()) {
    const log = new ShardLog(archive, group, since);
    for (const { name } of group) logs.set(name, log);
  }
  for (const { name, parent, start } of timelines)
    logs.get(name)?.branchFrom(logs.get(parent ?? ''), start);
  return { logs, errors };
}

function keepUnreadable(error: unknown): ObjectError {
  if (!isUnreadable(error)) throw error;
  return error;
}

/** A cursor in the archived bytes of one replication ID. */
export class ShardLog {
  readonly #archive: Archive;
  readonly #timelines: readonly Timeline[];
  readonly #shard = createShard();
  readonly #segments: ListedSegment[] = [];
  #branch: { readonly parent: ShardLog; readonly offset: number } | null = null;
  readonly #successors = new Set<ShardLog>();
  #offset: number;
  #reader: AsyncIterator<LoadedSegment, undefined> | undefined;
  #current: LoadedSegment | undefined;
  /** The server database that is selected at an offset in `#current`, at or before the cursor. */
  #selected = { offset: -1, serverDatabase: 0 };

  constructor(archive: Archive, timelines: readonly ListedTimeline[], since: number) {
    this.#archive = archive;
    this.#timelines = timelines;
    this.#offset = Math.min(...timelines.map(({ start }) => start));
    const all = timelines.flatMap(listSegments).toSorted((a, b) => a.from - b.from);
    for (const segment of all) {
      if (segment.sequence < since) this.#offset = Math.max(this.#offset, segment.to);
      else if (segment.to > (this.#segments.at(-1)?.to ?? 0)) this.#segments.push(segment);
    }
  }

  get shard(): Shard {
    return this.#branch?.parent.shard ?? this.#shard;
  }

  /** Records a failover: the bytes up to `offset` are those of `parent`. */
  branchFrom(parent: ShardLog | undefined, offset: number): void {
    if (parent === undefined || parent === this || offset < (this.#branch?.offset ?? 0)) return;
    this.#branch = { parent, offset };
    parent.#successors.add(this);
    this.#offset = Math.max(this.#offset, offset);
  }

  /** Estimates the number of bytes from the cursor to a sequence. */
  countBytes(until: number): number {
    const ahead = this.#segments.filter(
      ({ to, sequence }) => to > this.#offset && sequence <= until,
    );
    return ahead.reduce(
      (sum, { from, to }, i) => sum + to - Math.max(from, ahead[i - 1]?.to ?? this.#offset),
      0,
    );
  }

  /** Returns an offset that includes everything that was archived up to a sequence. */
  findOffsetAfter(sequence: number): number {
    return (
      (this.#segments.find((segment) => segment.sequence >= sequence) ?? this.#segments.at(-1))
        ?.to ?? 0
    );
  }

  skipTo(offset: number): void {
    this.#branch?.parent.skipTo(Math.min(offset, this.#branch.offset));
    this.#offset = Math.max(this.#offset, offset);
  }

  /** Moves the cursor, and yields the commands that it passes, with `null` for those that were never archived, and an error for those that are lost. */
  async *readTo(offset: number): AsyncGenerator<LogPiece | ObjectError | null> {
    if (this.#branch !== null)
      yield* this.#branch.parent.readTo(Math.min(offset, this.#branch.offset));
    while (this.#offset < offset) {
      const start = this.#offset;
      const segment = await this.#loadSegment();
      if (segment === undefined || segment.from > start) {
        yield this.#skipGap(Math.min(offset, segment?.from ?? offset));
      } else if (isUnreadable(segment.bytes)) {
        this.#offset = Math.min(offset, segment.to);
        yield segment.bytes;
      } else {
        this.#offset = Math.min(offset, segment.to);
        const bytes = segment.bytes.subarray(start - segment.from, this.#offset - segment.from);
        yield {
          bytes,
          timeline: segment.timeline,
          offset: start,
          serverDatabase: this.#findDatabase(segment, segment.bytes, start),
          replicationId: this.#timelines[0]?.replicationId ?? '',
          discardedFrom: this.#findDiscardedOffset(),
        };
      }
    }
  }

  #findDiscardedOffset(): number {
    const offsets = [...this.#successors].flatMap((log) =>
      log.#branch?.parent === this ? log.#branch.offset : [],
    );
    return offsets.length === 0 ? Infinity : Math.max(...offsets);
  }

  #findDatabase({ from, startDatabase }: ListedSegment, bytes: Buffer, offset: number): number {
    const known =
      this.#selected.offset > from
        ? this.#selected
        : { offset: from, serverDatabase: startDatabase };
    const passed = bytes.subarray(known.offset - from, offset - from);
    let { serverDatabase } = known;
    const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
    for (let at = 0; at < passed.length;) {
      at = scanner.scan(passed, at, passed.length);
      assert(at > 0, 'a mark is within a command');
      serverDatabase = parseSelect(passed, scanner) ?? serverDatabase;
    }
    this.#selected = { offset, serverDatabase };
    return serverDatabase;
  }

  /** Returns the first segment that ends after the cursor. */
  async #loadSegment(): Promise<LoadedSegment | undefined> {
    this.#reader ??= readAhead(
      this.#segments.filter(({ to }) => to > this.#offset),
      async (segment) => ({
        ...segment,
        bytes: await this.#archive.readSegment(segment).catch(keepUnreadable),
      }),
      getSegmentBytes,
    );
    if ((this.#current?.to ?? 0) <= this.#offset) this.#current = (await this.#reader.next()).value;
    return this.#current;
  }

  /** Bytes may be absent only before a snapshot, which the archiver takes when it cannot resume. */
  #skipGap(end: number): ObjectError | null {
    const from = this.#offset;
    this.#offset = end;
    if (this.#timelines.some(({ parent, start }) => parent === null && start === end)) return null;
    const name = this.#timelines.findLast(({ start }) => start <= from)?.name ?? '*';
    return this.#archive.createMissingError(formatSegmentPattern(name, from));
  }
}

function listSegments(timeline: ListedTimeline): ListedSegment[] {
  const { segments } = timeline;
  return segments.map((segment, i) => ({
    timeline: timeline.name,
    startDatabase: (segments[i - 1] ?? timeline).database ?? 0,
    ...segment,
  }));
}
