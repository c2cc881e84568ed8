// The objects of an archive. See docs/design/migration-and-backup.md#backup.
//
//   archive.json                                   Manifest, in plain text; with format 1, the first line of every other object
//   timelines/<timeline>                           Timeline, stored after its snapshot and before its log
//   snapshots/<timeline>/<n>                       a part of the RDB file
//   logs/<timeline>/<from>-<to>-<sequence>[-<db>]  whole commands of the replication stream
//   logs/<timeline>/<offset>                       a leading part of a segment that is too large for one object
//   index/<sequence>-<time>-…                      Index, stored after everything that its marks need; see IndexEntry
//   deltas/<sequence>-<time>-…                     Delta, named like an index; see deltas.ts
//   config/<sequence>-<random>                     ArchivedConfig
//   bounds/newest, bounds/oldest                   Bound
//   bounds/catalog                                 Catalog; see catalog.ts
//   promotion                                      Promotion
//
// Other than the manifest, the bounds and the promotion, objects never change, and each name has one writer, so two archivers need no lock.
// Everything is ordered by sequence (see archiver/sequence.ts), never by time. Times are milliseconds since the Unix
// epoch on the servers' clocks. Numbers are padded, so that names sort by them.
//
// A round samples the masters, and gives each that replies a mark. A round whose marks cover all slots is a point.
import { Buffer } from 'node:buffer';
import { createHash, randomBytes } from 'node:crypto';

import type { UserList } from '@undermoon/broker-api/client';
import type { SlotRanges } from '@undermoon/slots';

import type { Trend } from './breaks.ts';

export const MANIFEST_NAME = 'archive.json';
export const PROMOTION_NAME = 'promotion';
export const FORMAT = 1;
/** The format of an archive whose marks may have `keyPrefixes`. Only `archive.json` has it, so that older objects stay valid. */
export const PREFIX_FORMAT = 2;
/** The maximum size of an object of the log. */
export const LOG_PART_BYTES: number = 4.5 * 1024 * 1024;

export interface Manifest {
  readonly format: number;
  /** Equals the cluster's `backup_archive_id`. */
  readonly id: string;
  readonly cluster: string;
}

/** One PSYNC session. It starts with a snapshot, or continues its parent from the offset `start`. */
export interface Timeline {
  /** `<sequence>-<random>`. */
  readonly name: string;
  readonly replicationId: string;
  readonly start: number;
  /** The server database that the log has selected at `start`. Default: 0. */
  readonly database?: number;
  readonly parent: string | null;
  /** The size of its own snapshot. Both are 0 if it has a parent. */
  readonly snapshot: { readonly parts: number; readonly bytes: number };
  /** The server that was followed. */
  readonly address: string;
  /** Set if that was the master, whose snapshot also has the writes that it did not replicate. */
  readonly isMaster?: boolean;
  readonly engine: { readonly name: string; readonly version: string };
  /** The number of commands that the shard's replicas had rejected before the snapshot. Default: 0. */
  readonly rejectedCount?: number;
  /** The server's settings that affect a replay, such as `stream-node-max-entries`. */
  readonly encodings: Readonly<Record<string, string>>;
}

/** States that, at an instant from `startTime` to `time`, the slots had the contents found at an offset of a timeline. */
export interface Mark {
  /** Orders the rounds. It counts milliseconds, so a difference is a duration. The marks of a round have the same. */
  readonly sequence: number;
  /** When the masters were first queried, in milliseconds since the Unix epoch, on the median of the servers' clocks. */
  readonly startTime: number;
  /** When the last master replied. All marks of one round have the same time. */
  readonly time: number;
  /** The master's own time, by which its keys expire. */
  readonly serverTime: number;
  /** The shard's ID. */
  readonly shard: number;
  readonly replicationId: string;
  /** The name of an archived replication session. */
  readonly timeline: string;
  /** The master's replication offset. */
  readonly offset: number;
  /** Its offset before any mark of the round was taken. Other shards may lack their parts of later writes. Default: `offset`. */
  readonly settledOffset?: number;
  /** Its offset before the round, if that is skewed. No cut needs a record that was deleted earlier. 0.2 does not store it. */
  readonly earliestOffset?: number;
  /** How far the master was beyond `offset` with nothing but pings, which are not worth an object. Default: 0. */
  readonly idleBytes?: number;
  readonly slots: SlotRanges;
  /** The cluster's prefix rules, which decide what keys are in `slots`. The marks of a round have the same. Default: none. */
  readonly keyPrefixes?: readonly string[];
  /** The master's number of keys by database, and the memory of its data. Both include slots that are migrating. */
  readonly keys: Readonly<Record<number, number>>;
  readonly bytes: number;
  /** The name of the object with the cluster's settings and users at that time. */
  readonly config: string;
  /** Set if a replica of the shard has rejected commands since the timeline's snapshot, so a replay will too. */
  readonly hasRejections?: true;
  /** Set if the master may have updated elements of vector sets without replicating that. */
  readonly hasVectorWrites?: true;
  /** Set if the masters were not sampled at one instant, so the point can have a write and lack an earlier one. */
  readonly isSkewed?: true;
}

export interface Index {
  /** The index before this one, so that its loss is noticed. That of a process's first index is from `bounds/newest`. */
  readonly previous: string | null;
  /** Whole rounds, oldest first. Their times do not go back, and have no gap. */
  readonly marks: readonly Mark[];
  /** As of the last round. */
  readonly trend: Trend;
}

/** Names the newest index, or the oldest that retention has kept, so that a loss at either end is noticed. */
export interface Bound {
  readonly index: string | null;
}

export interface ArchivedConfig {
  /** As from `clusterConfigFields`, which omits most defaults. */
  readonly settings: Readonly<Record<string, string>>;
  readonly users: UserList['users'];
  /** Absent for a primary. With `demoted`, a point has every write that the cluster has acknowledged. */
  readonly role?: 'fenced' | 'demoted';
  /** The cluster's ID and its number of replicas per shard, unless an earlier release has written this. */
  readonly clusterId?: string | undefined;
  readonly replicas?: number;
  /** False if the broker would not let the archiver fence the cluster. */
  readonly canFence?: false;
}

/** Says that a standby has taken over. An archiver that sees it has its cluster fenced. */
export interface Promotion {
  /** The ID of the standby's cluster. */
  readonly clusterId: string;
  /** The standby has every write from before this time. */
  readonly time: number;
  /** True if it has all that were ever acknowledged. */
  readonly isFinal: boolean;
}

/** What the name of an index says about it. */
export interface IndexEntry {
  readonly name: string;
  /** The sequences of its oldest and newest round, and their times. */
  readonly first: number;
  readonly last: number;
  readonly firstTime: number;
  readonly lastTime: number;
  /** When it was stored, on the archiver's clock. Retention uses it only to confirm that time has passed. */
  readonly archiverTime: number;
  /** True if all of its rounds are points, and false if none is. */
  readonly isFull: boolean;
  /** True if there was a break between the previous point and its first round. */
  readonly hasBreak: boolean;
  /** The same for indexes whose marks have the same timelines and slots. */
  readonly references: string;
  /** Identifies the archiver's process. */
  readonly run: string;
  /** Counts the indexes of that process, from 0. */
  readonly ordinal: number;
  /**
   * Set if the entry stands for consecutive, similar indexes, from this one to the one that it names. `first` and
   * `firstTime` are then those of this one. See catalog.ts.
   */
  readonly oldest?: IndexEntry;
}

/** An object with the log between two offsets. */
export interface Segment {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  /** When its last byte had arrived. */
  readonly sequence: number;
  /** The server database that is selected at `to`, so that a reader can start at the next segment. Default: 0. */
  readonly database?: number;
  /** Set if it is in a delta. `name` is then that of the delta. */
  readonly contents?: Buffer;
  /** Where the object starts that it is, or will be, merged into. Default: `from`. */
  readonly mergedFrom?: number;
}

/** A segment in a delta. */
export interface DeltaSegment extends Required<Omit<Segment, 'name'>> {
  readonly timeline: string;
}

/** The rounds and the log of one upload. `previous` is the last index that its archiver had stored. */
export interface Delta extends Index {
  readonly segments: readonly DeltaSegment[];
}

/** A summary of the older indexes. */
export interface Catalog {
  /** Each has the indexes after the previous block, up to the name `until`, as the ends of each series of similar ones. */
  readonly blocks: readonly {
    readonly until: string;
    readonly series: readonly (readonly [oldest: string, newest: string])[];
  }[];
}

const joinNumbers = (...numbers: number[]): string =>
  numbers.map((number) => `${number}`.padStart(16, '0')).join('-');

/** Returns the last offset at which a master is known to have had the data of its mark. */
export function getMasterOffset({ offset, idleBytes = 0 }: Mark): number {
  return offset + idleBytes;
}

/** Creates the random part of a name. */
export function createSuffix(): string {
  return randomBytes(6).toString('hex');
}

/** Checks whether a name has the form of an encrypted object of an archive. */
export function isObjectName(name: string): boolean {
  return /^(?:(?:index|deltas)\/\d{16}[\w-]*|[a-z]+\/\d{16}-[\da-f]+(?:\/\d{16}(?:-\d+)*)?)$/.test(
    name,
  );
}

export function formatManifest({ format, id, cluster }: Manifest): Buffer {
  return Buffer.from(`${JSON.stringify({ format, id, cluster })}\n`);
}

/** Returns the first line of every encrypted object. */
export function formatHeader(manifest: Manifest): Buffer {
  return formatManifest({ ...manifest, format: FORMAT });
}

/** Creates a name for a timeline or a configuration. */
export function createName(sequence: number): string {
  return `${joinNumbers(sequence)}-${createSuffix()}`;
}

/** Returns the sequence in a name from `createName`, which may be in a folder, or NaN for any other name. */
export function parseNameSequence(name: string): number {
  return Number(/(?:^|\/)(\d{16})-[\da-f]+$/.exec(name)?.[1]);
}

export function formatPartName(timeline: string, part: number): string {
  return `snapshots/${timeline}/${joinNumbers(part)}`;
}

export function formatSegmentName(timeline: string, segment: Omit<Segment, 'name'>): string {
  const { from, to, sequence, database = 0 } = segment;
  return `logs/${timeline}/${joinNumbers(from, to, sequence)}${database === 0 ? '' : `-${database}`}`;
}

export function formatLogPartName(timeline: string, offset: number): string {
  return `logs/${timeline}/${joinNumbers(offset)}`;
}

/** Returns the objects with the start of a segment, whose own object has the rest. Most segments have none. */
export function listLogParts(segment: string): string[] {
  const { from = 0, to = 0 } = parseSegmentName(segment) ?? {};
  // Names are not authenticated, and no command is that large.
  const count = Math.min(Math.ceil((to - from) / LOG_PART_BYTES) - 1, 10_000);
  return Array.from({ length: count }, (_, i) =>
    formatLogPartName(parseTimeline(segment) ?? '', from + i * LOG_PART_BYTES),
  );
}

/** Returns the timeline that an object belongs to, if any. */
export function parseTimeline(name: string): string | null {
  return /^(?:timelines|snapshots|logs)\/([^/]+)/.exec(name)?.[1] ?? null;
}

/** Names a missing segment, of which only the start is known. */
export function formatSegmentPattern(timeline: string, from: number): string {
  return `logs/${timeline}/${joinNumbers(from)}-*`;
}

export function parseSegmentName(name: string): Segment | null {
  const found = /\/(\d{16})-(\d{16})-(\d{16})(?:-(\d{1,9}))?$/.exec(name);
  if (found === null) return null;
  const [from, to, sequence] = [Number(found[1]), Number(found[2]), Number(found[3])];
  return { name, from, to, sequence, database: Number(found[4] ?? 0) };
}

type IndexFolder = 'index/' | 'deltas/';

/** Returns a name that sorts just before the objects of a folder that have at least this sequence. */
export function formatIndexBound(
  sequence: number,
  folder: IndexFolder | 'config/' = 'index/',
): string {
  return folder + joinNumbers(Math.max(0, Math.floor(sequence)));
}

/** Names the index of these marks, which are oldest first. */
export function formatIndexName(
  marks: readonly Mark[],
  fields: Pick<IndexEntry, 'archiverTime' | 'isFull' | 'hasBreak' | 'run'> & {
    readonly ordinal?: number;
  },
  folder: IndexFolder = 'index/',
): string {
  const ends = [marks.at(-1), marks[0]].flatMap((mark) => [mark?.sequence ?? 0, mark?.time ?? 0]);
  const used = new Set(marks.map(({ timeline, slots }) => `${timeline} ${slots.join()}`));
  const references = createHash('sha256')
    .update([...used].toSorted().join('\n'))
    .digest('hex');
  const kind = `${fields.isFull ? 'full' : 'partial'}${fields.hasBreak ? '-break' : ''}`;
  return `${folder}${joinNumbers(...ends, fields.archiverTime)}-${kind}-${references.slice(0, 16)}-${fields.run}-${fields.ordinal ?? 0}`;
}

export function parseIndexName(name: string): IndexEntry | null {
  const found =
    /^(?:index|deltas)\/((?:\d{16}-){5})(full|partial)(-break)?-([\da-f]+)-([\da-f]+)-(\d+)$/.exec(
      name,
    );
  if (found === null) return null;
  const [, numbers = '', kind, flag, references = '', run = '', ordinal] = found;
  const [last = 0, lastTime = 0, first = 0, firstTime = 0, archiverTime = 0] = numbers
    .split('-')
    .map(Number);
  const flags = { isFull: kind === 'full', hasBreak: flag !== undefined };
  return {
    name,
    first,
    last,
    firstTime,
    lastTime,
    archiverTime,
    ...flags,
    references,
    run,
    ordinal: Number(ordinal),
  };
}
