import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { Mark, ObjectStore } from '@undermoon/backup';

const FAST = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } };
const SLOT_COUNT = 16_384;
const KEY = Buffer.alloc(32, 7);
/** An object is: the manifest with format 1, then key ID, nonce, authentication tag, encrypted Brotli stream. */
const [NONCE_AT, TAG_AT, BODY_AT] = [8, 20, 36];

/** The fields of a timeline that the tests use. */
export interface StoredTimeline {
  readonly name: string;
  readonly parent: string | null;
  readonly start: number;
}

interface Delta {
  readonly marks: Mark[];
  readonly segments: {
    timeline: string;
    from: number;
    to: number;
    sequence: number;
    database: number;
    bytes: Buffer;
  }[];
}

/** An archive in memory. It implements the storage format independently, so that tests can inspect and forge objects. */
export class MemoryArchive {
  readonly objects: Map<string, Buffer>;

  /** Starts empty, or as a copy. */
  constructor(original?: MemoryArchive) {
    this.objects = new Map(original?.objects);
  }

  /** Returns the options for `@undermoon/backup`. Requests fail while `isDown` returns true. */
  connect(isDown: () => boolean = () => false): { location: ObjectStore; key: string } {
    const request = <T>(run: () => T): Promise<T> =>
      isDown() ? Promise.reject(new Error('the store is down')) : Promise.resolve(run());
    const location: ObjectStore = {
      location: 'memory',
      put: (name, bytes) => request(() => void this.objects.set(name, Buffer.from(bytes))),
      get: (name) => request(() => this.objects.get(name) ?? null),
      list: (folder) => request(() => this.list(folder)),
      delete: (name) => request(() => void this.objects.delete(name)),
    };
    return { location, key: KEY.toString('hex') };
  }

  list(folder: string): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(folder)).toSorted();
  }

  /** Returns an object as it is stored. */
  get #header(): Buffer {
    return Buffer.from(String(this.get('archive.json')).replace('"format":2', '"format":1'));
  }

  get(name: string): Buffer {
    const bytes = this.objects.get(name);
    if (bytes === undefined) throw new Error(`the archive has no object ${name}`);
    return bytes;
  }

  listTimelines(): StoredTimeline[] {
    return this.list('timelines/').map((name) => this.#readJson(name) as StoredTimeline);
  }

  listMarks(): Mark[] {
    return this.#listIndexes().flatMap(({ marks }) => marks);
  }

  /** Returns the times of the rounds whose marks have all slots, in ascending order. */
  listPointTimes(): number[] {
    const times = this.#listIndexes().flatMap(({ marks }) => {
      const countSlots = ({ sequence }: Mark): number =>
        marks
          .flatMap((mark) => (mark.sequence === sequence ? mark.slots : []))
          .reduce((sum, [from, to]) => sum + to - from + 1, 0);
      return marks.filter((mark) => countSlots(mark) === SLOT_COUNT).map(({ time }) => time);
    });
    return [...new Set(times)].toSorted((a, b) => a - b);
  }

  /** Writes the objects as files, for the command line. */
  saveTo(directory: string): void {
    for (const [name, bytes] of this.objects) {
      mkdirSync(path.dirname(path.join(directory, name)), { recursive: true });
      writeFileSync(path.join(directory, name), bytes);
    }
  }

  /** Flips one bit of an object. */
  alter(name: string): void {
    const bytes = this.get(name);
    const last = bytes.length - 1;
    this.objects.set(name, Buffer.from(bytes.with(last, bytes.readUInt8(last) ^ 1)));
  }

  /** Returns the RDB file and the log that lead to an offset. */
  readHistory(timeline: string, offset: number): { snapshot: Buffer; log: Buffer } {
    const readAll = (folder: string): Buffer =>
      Buffer.concat(this.list(`${folder}/${timeline}/`).map((name) => this.read(name)));
    const { parent, start } = this.#readJson(`timelines/${timeline}`) as StoredTimeline;
    const parts = [readAll('logs')];
    let end = start + (parts[0]?.length ?? 0);
    for (const name of end < offset ? this.list('deltas/') : []) {
      for (const segment of this.#readDelta(name).segments) {
        if (segment.timeline !== timeline || segment.from !== end) continue;
        parts.push(segment.bytes);
        end = segment.to;
      }
    }
    const log = Buffer.concat(parts).subarray(0, offset - start);
    if (parent === null) return { snapshot: readAll('snapshots'), log };
    const earlier = this.readHistory(parent, start);
    return { ...earlier, log: Buffer.concat([earlier.log, log]) };
  }

  /** Replaces all indexes with one that has these marks. */
  replaceMarks(marks: readonly Mark[]): void {
    this.#storeUnmergedLogs();
    for (const name of [...this.list('index/'), ...this.list('deltas/')]) this.objects.delete(name);
    const ends = [marks.at(-1), marks[0]].flatMap((mark) => [mark?.sequence ?? 0, mark?.time ?? 0]);
    const name = `index/${[...ends, 0].map(pad).join('-')}-full-0-0-0`;
    const trend = { shards: [], breaks: [], keySamples: [] };
    this.#write(name, JSON.stringify({ previous: null, marks, trend }));
    this.#write('bounds/newest', JSON.stringify({ index: name }));
  }

  /** Makes the mark's timeline start at the mark, with this RDB file. */
  replaceHistory({ timeline, offset }: Mark, file: Buffer): void {
    const name = `timelines/${timeline}`;
    const changes = { parent: null, start: offset, snapshot: { parts: 1, bytes: file.length } };
    this.#write(name, JSON.stringify({ ...this.#readJson(name), ...changes }));
    this.#write(`snapshots/${timeline}/${pad(0)}`, file);
  }

  /** The deltas of an archiver that has crashed have the only copy of the end of its log. */
  #storeUnmergedLogs(): void {
    const segments = this.list('deltas/').flatMap((name) => this.#readDelta(name).segments);
    for (const { timeline, from, to, sequence, database, bytes } of segments) {
      const folder = `logs/${timeline}/`;
      const ends = this.list(folder).map((name) => Number(path.basename(name).split('-')[1] ?? 0));
      if (to === from || ends.some((end) => end > from)) continue;
      const suffix = database === 0 ? '' : `-${database}`;
      this.#write(`${folder}${[from, to, sequence].map(pad).join('-')}${suffix}`, bytes);
    }
  }

  /** The deltas after the last index of their own archiver count as indexes. */
  #listIndexes(): { marks: Mark[] }[] {
    const names = this.list('index/');
    const getRun = (name: string): string | undefined => name.split('-').at(-2);
    const getLast = (name: string): number => Number.parseInt(path.basename(name), 10);
    const merged = new Map(names.map((name) => [getRun(name), getLast(name)]));
    const isUnmerged = (name: string): boolean => getLast(name) > (merged.get(getRun(name)) ?? -1);
    return [
      ...names.map((name) => this.#readJson(name) as { marks: Mark[] }),
      ...this.list('deltas/').flatMap((name) => (isUnmerged(name) ? this.#readDelta(name) : [])),
    ];
  }

  /** A delta is a line of JSON, followed by the bytes of its segments. */
  #readDelta(name: string): Delta {
    const bytes = this.read(name);
    let at = bytes.indexOf('\n') + 1;
    const delta = JSON.parse(bytes.toString('utf8', 0, at)) as Delta;
    for (const one of delta.segments) one.bytes = bytes.subarray(at, (at += one.to - one.from));
    return delta;
  }

  #readJson(name: string): object {
    return JSON.parse(this.read(name).toString()) as object;
  }

  /** Returns the contents of an object. */
  read(name: string): Buffer {
    const bytes = this.get(name).subarray(this.#header.length);
    const cipher = createDecipheriv('aes-256-gcm', KEY, bytes.subarray(NONCE_AT, TAG_AT));
    cipher.setAAD(this.#getLabel(name)).setAuthTag(bytes.subarray(TAG_AT, BODY_AT));
    return brotliDecompressSync(
      Buffer.concat([cipher.update(bytes.subarray(BODY_AT)), cipher.final()]),
    );
  }

  /** Returns an object as it would be stored. */
  seal(name: string, contents: Buffer | string): Buffer {
    const keyId = createHash('sha256').update(KEY).digest().subarray(0, NONCE_AT);
    const nonce = randomBytes(TAG_AT - NONCE_AT);
    const cipher = createCipheriv('aes-256-gcm', KEY, nonce).setAAD(this.#getLabel(name));
    const body = [cipher.update(brotliCompressSync(contents, FAST)), cipher.final()];
    return Buffer.concat([this.#header, keyId, nonce, cipher.getAuthTag(), ...body]);
  }

  #write(name: string, contents: Buffer | string): void {
    this.objects.set(name, this.seal(name, contents));
  }

  #getLabel(name: string): Buffer {
    return Buffer.concat([this.#header, Buffer.from(name)]);
  }
}

export function pad(number: number): string {
  return `${number}`.padStart(16, '0');
}
