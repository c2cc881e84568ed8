import { Buffer } from 'node:buffer';

import type { SlotRanges } from '@undermoon/slots';

import { openArchive, type Archive } from '../src/archive/archive.ts';
import { EMPTY_TREND } from '../src/archive/breaks.ts';
import {
  createName,
  formatIndexName,
  formatPartName,
  formatSegmentName,
  parseIndexName,
  type Mark,
} from '../src/archive/layout.ts';
import { NEWEST_BOUND } from '../src/archive/lost-indexes.ts';
import { ALL_SLOTS, findMissingSlots } from '../src/archive/rounds.ts';
import { IndexWriter } from '../src/archiver/index-writer.ts';
import { Uploader } from '../src/archiver/uploader.ts';
import type { ObjectStore } from '../src/index.ts';

export const KEY: string = 'ab'.repeat(32);
export const LOW: SlotRanges = [[0, 8191]];
export const HIGH: SlotRanges = [[8192, 16_383]];
export const CONFIG = { settings: {}, users: [] } as const;

/** Returns an empty store, and its objects for a test to inspect or damage. */
export function createMemoryStore(): { location: ObjectStore; objects: Map<string, Buffer> } {
  const objects = new Map<string, Buffer>();
  const location: ObjectStore = {
    location: 'memory',
    put: (name, bytes) => Promise.resolve(void objects.set(name, Buffer.from(bytes))),
    get: (name) => Promise.resolve(objects.get(name) ?? null),
    list: (folder) =>
      Promise.resolve([...objects.keys()].filter((name) => name.startsWith(folder)).toSorted()),
    delete: (name) => Promise.resolve(void objects.delete(name)),
  };
  return { location, objects };
}

/** Returns an empty archive in a store from `createMemoryStore`. */
export async function createMemoryArchive(
  id = 'archive-1',
): Promise<{ archive: Archive; objects: Map<string, Buffer> }> {
  const { location, objects } = createMemoryStore();
  objects.set('archive.json', Buffer.from(JSON.stringify({ format: 1, id, cluster: 'demo' })));
  return { archive: await openArchive({ location, key: KEY }), objects };
}

/** Stores a timeline with one segment per text, and returns its name. */
export async function writeTimeline(
  archive: Archive,
  time: number,
  log: readonly string[],
  { parent, start }: { parent: string | null; start: number } = { parent: null, start: 0 },
): Promise<string> {
  const name = createName(time);
  const parts = parent === null ? 1 : 0;
  if (parts > 0) await archive.write(formatPartName(name, 0), Buffer.from('R'));
  const server = { address: '', engine: { name: 'redis', version: '7.0.0' }, encodings: {} };
  const header = { name, replicationId: 'id', start, parent, snapshot: { parts, bytes: parts } };
  await archive.write(`timelines/${name}`, { ...header, ...server });
  let from = start;
  for (const text of log) {
    const to = from + text.length;
    await archive.write(formatSegmentName(name, { from, to, sequence: time }), Buffer.from(text));
    from = to;
  }
  return name;
}

/** Returns a mark whose sequence and times are all `time`. */
export function createMark(time: number, fields: Partial<Mark> = {}): Mark {
  const times = { sequence: time, startTime: time, time, serverTime: time };
  const position = { shard: 1, replicationId: 'id', timeline: 't', offset: 0 };
  return { ...times, ...position, slots: ALL_SLOTS, keys: {}, bytes: 0, config: '', ...fields };
}

/** Stores an index with one round, and returns its name. */
export async function writeRound(
  archive: Archive,
  marks: readonly Mark[],
  previous: string | null = null,
): Promise<string> {
  const isFull = findMissingSlots(marks).length === 0;
  const archiverTime = marks[0]!.time;
  const ordinal = (parseIndexName(previous ?? '')?.ordinal ?? -1) + 1;
  const name = formatIndexName(marks, {
    archiverTime,
    isFull,
    hasBreak: false,
    run: 'a',
    ordinal,
  });
  await archive.write(name, { previous, marks, trend: EMPTY_TREND });
  await archive.write(NEWEST_BOUND, { index: name });
  return name;
}

type Round = readonly [time: number, ...marks: SlotRanges[]];

/** Stores each list of rounds in one upload, as one archiver would. A mark's offset is its time. */
export async function writeIndexes(archive: Archive, ...indexes: Round[][]): Promise<void> {
  const writer = new IndexWriter(new Uploader(archive, false));
  for (const rounds of indexes) {
    for (const [time, ...all] of rounds) {
      const create = (slots: SlotRanges): Mark =>
        createMark(time, { slots, shard: slots === HIGH ? 2 : 1, offset: time });
      writer.add(all.map(create), CONFIG);
    }
    const timeline = {
      name: 't',
      replicationId: 'id',
      start: 0,
      end: Infinity,
      snapshotSequence: 0,
    };
    await writer.store([timeline], true);
  }
}
