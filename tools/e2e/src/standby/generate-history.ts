// What an archiver with `--upload-interval 200ms` leaves after some days: a snapshot of each shard per day, and a segment
// per shard and an index for every 30 seconds. The history ends at a real point, so the cluster's archiver can resume it.
import { Buffer } from 'node:buffer';
import type { Mark } from '@undermoon/backup';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/testkit';
import { pad, type MemoryArchive } from '../backup/memory-archive.ts';
import type { AgedStore } from './aged-store.ts';

export const DAY_MS = 86_400_000;
const ROUND_MS = 200;
const MERGE_MS = 30_000;
const ROUNDS_PER_MERGE = MERGE_MS / ROUND_MS;
const MERGES_PER_DAY = DAY_MS / MERGE_MS;
const PART_BYTES = 4 * 1024 * 1024;
const HOUR_MS = 3_600_000;
/** The newest snapshots are as old as they get, but for the time that a measurement takes. */
const SPARE_MERGES = 20;

/** The log may not be longer than the offsets of the real point. */
const WRITES_PER_MERGE = 25;

interface History {
  readonly source: MemoryArchive;
  /** The number of indexes. */
  readonly count: number;
  readonly add: (name: string, create: () => Buffer | string) => void;
}

/** Fills a store with a history that leads to the newest point of an archive. Each of its snapshots is that of the point. */
export function generateHistory(store: AgedStore, source: MemoryArchive, days: number): void {
  const all = source.listMarks();
  const point = all.filter(({ sequence }) => sequence === all.at(-1)?.sequence);
  const count = days * MERGES_PER_DAY - SPARE_MERGES;
  const getAge = (merge: number): number => (count - merge) * MERGE_MS;
  const add = (name: string, create: () => Buffer | string): void =>
    store.set(name, () => source.seal(name, create()));
  store.set('archive.json', source.get('archive.json'));
  const { sequence: end = 0, time: endTime = 0, config: realConfig = '' } = point[0] ?? {};
  for (let age = 0; age <= getAge(0) + HOUR_MS; age += HOUR_MS)
    add(nameConfig(end - age), () => source.read(realConfig));

  const shards = point.map((mark) => generateShard({ source, count, add }, mark));

  const nameIndex = (merge: number): string => {
    const [last, first] = [getAge(merge + 1), getAge(merge) - ROUND_MS];
    const numbers = [end - last, endTime - last, end - first, endTime - first, endTime - last];
    return `index/${numbers.map(pad).join('-')}-full-${Math.floor(merge / MERGES_PER_DAY)}-a-${merge}`;
  };
  const trend = { shards: [], breaks: [], keySamples: [] };
  for (let merge = 0; merge < count; merge++) {
    add(nameIndex(merge), () => {
      const marks = Array.from({ length: ROUNDS_PER_MERGE }, (_, round) =>
        shards.map((getMark) => getMark(merge, round)),
      );
      return JSON.stringify({
        previous: merge === 0 ? null : nameIndex(merge - 1),
        marks: marks.flat(),
        trend,
      });
    });
  }
  add('bounds/newest', () => JSON.stringify({ index: nameIndex(count - 1) }));
}

/** Adds the objects of a shard. Returns a function that makes its marks. */
function generateShard(
  { source, count, add }: History,
  mark: Mark,
): (merge: number, round: number) => Mark {
  const { sequence: end, time: endTime } = mark;
  const getAge = (merge: number): number => (count - merge) * MERGE_MS;
  const key = findKey(mark);
  const log = Buffer.concat(
    Array.from({ length: WRITES_PER_MERGE }, () => encodeCommand(['SET', key, 'x'.repeat(16)])),
  );
  const getOffset = (merge: number): number => mark.offset - (count - merge) * log.length;
  if (getOffset(0) < 0) throw new Error('the masters have written too little for this history');
  const getTimeline = (merge: number): string =>
    `${pad(end - getAge(merge - (merge % MERGES_PER_DAY)))}-${mark.shard}`;
  const { snapshot } = source.readHistory(mark.timeline, mark.offset);
  const header = JSON.parse(String(source.read(`timelines/${mark.timeline}`))) as object;
  for (let merge = 0; merge < count; merge++) {
    const [name, start] = [getTimeline(merge), getOffset(merge)];
    add(
      `logs/${name}/${[start, start + log.length, end - getAge(merge + 1)].map(pad).join('-')}`,
      () => log,
    );
    if (merge % MERGES_PER_DAY !== 0) continue;
    const parts = Math.ceil(snapshot.length / PART_BYTES);
    const own = {
      name,
      start,
      parent: null,
      database: 0,
      snapshot: { parts, bytes: snapshot.length },
    };
    add(`timelines/${name}`, () => JSON.stringify({ ...header, ...own }));
    for (let part = 0; part < parts; part++)
      add(`snapshots/${name}/${pad(part)}`, () =>
        snapshot.subarray(part * PART_BYTES, (part + 1) * PART_BYTES),
      );
  }
  return (merge: number, round: number): Mark => {
    const age = getAge(merge) - (round + 1) * ROUND_MS;
    const [sequence, time] = [end - age, endTime - age];
    const writes = Math.floor(((round + 1) * WRITES_PER_MERGE) / ROUNDS_PER_MERGE);
    const offset = getOffset(merge) + (writes * log.length) / WRITES_PER_MERGE;
    const times = { sequence, startTime: time, time, serverTime: time };
    return {
      ...mark,
      ...times,
      idleBytes: 0,
      offset,
      timeline: getTimeline(merge),
      config: nameConfig(sequence),
    };
  };
}

function nameConfig(sequence: number): string {
  return `config/${pad(sequence - (sequence % HOUR_MS))}-c`;
}

function findKey({ slots }: Mark): string {
  for (let n = 0; ; n++) {
    const slot = keySlot(`generated:${n}`);
    if (slots.some(([first, last]) => first <= slot && slot <= last)) return `generated:${n}`;
  }
}
