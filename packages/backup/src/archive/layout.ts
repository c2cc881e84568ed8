// The objects of an archive. See docs/decisions/0037-continuous-backup.md.
//
//   archive.json                                   Manifest, in plain text; also the first line of every other object
//   timelines/<timeline>                           Timeline, stored after its snapshot and before its log
//   snapshots/<timeline>/<n>                       a part of the RDB file
//   logs/<timeline>/<from>-<to>-<time>[-<db>]      whole commands of the replication stream; may be empty
//   index/<first>-<last>-<full|partial>-<random>   Index, stored after everything that its marks need
//   config/<time>-<random>                         ArchivedConfig
//
// Objects never change, and each name has one writer, so two archivers need no lock. Times are milliseconds since the
// Unix epoch on the archiver's clock. Numbers are padded, so that names sort by them.
import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';

import type { UserList } from '@undermoon/broker-api/client';
import type { SlotRanges } from '@undermoon/slots';

export const MANIFEST_NAME = 'archive.json';
export const FORMAT = 1;

export interface Manifest {
  readonly format: number;
  /** Equals the cluster's `backup_archive_id`. */
  readonly id: string;
  readonly cluster: string;
}

/** One PSYNC session. It starts with a snapshot, or continues its parent from the offset `start`. */
export interface Timeline {
  /** `<time>-<random>`. */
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
  readonly engine: { readonly name: string; readonly version: string };
  /** The number of commands that the shard's replicas had rejected before the snapshot. Default: 0. */
  readonly rejectedCount?: number;
  /** The server's settings that affect a replay, such as `stream-node-max-entries`. */
  readonly encodings: Readonly<Record<string, string>>;
}

/** States that, at an instant from `startTime` to `time`, the slots had the contents found at an offset of a timeline. */
export interface Mark {
  /** When the masters were queried, in milliseconds since the Unix epoch. */
  readonly startTime: number;
  /** When the last master replied. All marks of one round have the same time. */
  readonly time: number;
  /** The name of an archived replication session. */
  readonly timeline: string;
  /** The master's replication offset. */
  readonly offset: number;
  readonly slots: SlotRanges;
  /** The name of the object with the cluster's settings and users at that time. */
  readonly config: string;
  /** Set if a replica of the shard has rejected commands since the timeline's snapshot, so a replay will too. */
  readonly hasRejections?: true;
}

export interface Index {
  /** The index that the same process stored before this one, so that its loss is noticed. */
  readonly previous: string | null;
  /** Oldest first. */
  readonly marks: readonly Mark[];
}

export interface ArchivedConfig {
  /** As from `clusterConfigFields`, which omits most defaults. */
  readonly settings: Readonly<Record<string, string>>;
  readonly users: UserList['users'];
}

/** What the name of an index says about it. */
export interface IndexEntry {
  readonly name: string;
  /** The times of its oldest and newest mark. */
  readonly first: number;
  readonly last: number;
  /** True if all slots can be restored to any time from `first` to `last`. */
  readonly isFull: boolean;
}

/** An object with the log between two offsets. */
export interface Segment {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  /** No mark of a timeline is newer than its newest segment. */
  readonly time: number;
  /** The server database that is selected at `to`, so that a reader can start at the next segment. Default: 0. */
  readonly database?: number;
}

const joinNumbers = (...numbers: number[]): string =>
  numbers.map((number) => `${number}`.padStart(16, '0')).join('-');
const createSuffix = (): string => randomBytes(6).toString('hex');

/** Checks whether a name has the form of an encrypted object of an archive. */
export function isObjectName(name: string): boolean {
  return /^[a-z]+(?:\/\d{16}[\w-]*){1,2}$/.test(name);
}

export function formatManifest({ format, id, cluster }: Manifest): Buffer {
  return Buffer.from(`${JSON.stringify({ format, id, cluster })}\n`);
}

/** Creates a name for a timeline or a configuration. */
export function createName(time: number): string {
  return `${joinNumbers(time)}-${createSuffix()}`;
}

/** Returns the time in a name from `createName`, which may be in a folder, or NaN for any other name. */
export function parseNameTime(name: string): number {
  return Number(/(?:^|\/)(\d{16})-[\da-f]+$/.exec(name)?.[1]);
}

export function formatPartName(timeline: string, part: number): string {
  return `snapshots/${timeline}/${joinNumbers(part)}`;
}

export function formatSegmentName(timeline: string, segment: Omit<Segment, 'name'>): string {
  const { from, to, time, database = 0 } = segment;
  return `logs/${timeline}/${joinNumbers(from, to, time)}${database === 0 ? '' : `-${database}`}`;
}

/** Names a missing segment, of which only the start is known. */
export function formatSegmentPattern(timeline: string, from: number): string {
  return `logs/${timeline}/${joinNumbers(from)}-*`;
}

export function parseSegmentName(name: string): Segment | null {
  const found = /\/(\d{16})-(\d{16})-(\d{16})(?:-(\d{1,9}))?$/.exec(name);
  if (found === null) return null;
  const [from, to, time] = [Number(found[1]), Number(found[2]), Number(found[3])];
  return { name, from, to, time, database: Number(found[4] ?? 0) };
}

export function createIndexName({ first, last, isFull }: Omit<IndexEntry, 'name'>): string {
  return `index/${joinNumbers(first, last)}-${isFull ? 'full' : 'partial'}-${createSuffix()}`;
}

export function parseIndexName(name: string): IndexEntry | null {
  const found = /^index\/(\d{16})-(\d{16})-(full|partial)-[\da-f]+$/.exec(name);
  if (found === null) return null;
  return { name, first: Number(found[1]), last: Number(found[2]), isFull: found[3] === 'full' };
}
