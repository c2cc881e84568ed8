import { groupBy } from '@undermoon/runtime';

import {
  getMetadataBytes,
  getSegmentBytes,
  isUnreadable,
  listParts,
  parseContents,
  readAhead,
  type Archive,
} from '../archive/archive.ts';
import { loadDeltas } from '../archive/deltas.ts';
import {
  formatSegmentPattern,
  listLogParts,
  LOG_PART_BYTES,
  parseIndexName,
  parseSegmentName,
  parseTimeline,
  type Index,
  type Timeline,
} from '../archive/layout.ts';
import { findLostIndexes, readOldestKept } from '../archive/lost-indexes.ts';
import type { Period } from '../archive/periods.ts';
import { findMissingSlots, listRounds } from '../archive/rounds.ts';
import type { ObjectError } from '../errors.ts';
import type { Progress } from '../progress.ts';

/** The result of reading every object of an archive. */
export interface Inspection {
  readonly counts: { objects: number; bytes: number; marks: number };
  /** Messages by object name. */
  readonly problems: Map<string, string>;
  /** Those of the objects that were encrypted with a key that was not given. */
  readonly locked: ReadonlySet<string>;
  /** The timelines that marks depend on, with the offset up to which their logs are stored. */
  readonly timelines: (Timeline & { readonly end: number })[];
  /** The times of the first and the last mark that has rejected commands, or `null`. */
  readonly incomplete: Period | null;
  /** Returns the sequence of the newest index that needs an object, or 0. */
  findLastUse(name: string): number;
  /** Returns the newest point that needs none of the missing or unreadable objects. */
  findNewestIntactTime(): Promise<number | null>;
}

/** Why an object must exist. */
interface Reference {
  /** For a timeline, the highest offset that is needed. */
  readonly offset: number;
  /** The `last` of the newest index that needs it. Retention deletes indexes in that order, and before their data. */
  readonly sequence: number;
}

/** Authenticates every object, and checks that everything that an index refers to exists. */
export async function inspectArchive(
  archive: Archive,
  onProgress?: (progress: Progress) => void,
): Promise<Inspection> {
  const inspector = new Inspector(archive);
  await inspector.readObjects(onProgress);
  await inspector.findMissingObjects();
  return inspector;
}

class Inspector implements Inspection {
  readonly counts = { objects: 0, bytes: 0, marks: 0 };
  readonly problems = new Map<string, string>();
  readonly locked = new Set<string>();
  readonly timelines: Inspection['timelines'] = [];
  incomplete: Period | null = null;
  readonly #archive: Archive;
  readonly #headers = new Map<string, Timeline>();
  readonly #references = new Map<string, Reference>();
  /** By timeline, the offset up to which its own objects are intact. */
  readonly #intactEnds = new Map<string, number>();
  #indexes: readonly string[] = [];

  constructor(archive: Archive) {
    this.#archive = archive;
  }

  async readObjects(onProgress?: (progress: Progress) => void): Promise<void> {
    const { counts } = this;
    // A running archiver stores indexes last, so the later listings have everything that these refer to.
    this.#indexes = (await this.#archive.listIndexes()).map(({ name }) => name);
    const errors: ObjectError[] = [];
    const merged = parseIndexName(this.#indexes.at(-1) ?? '')?.last ?? 0;
    const deltas = await loadDeltas(this.#archive, merged, { errors });
    for (const error of errors) this.#addProblem(error);
    await this.#readAll([...(await this.#archive.list('timelines/')), ...this.#indexes]);
    for (const { name, last } of deltas) this.#addIndex(await this.#archive.readIndex(name), last);
    this.#indexes = this.#indexes.concat(deltas.map(({ name }) => name));
    counts.objects += deltas.length;
    await this.#readAll(await this.#archive.list('config/'));
    const data = [
      ...(await this.#archive.list('snapshots/')),
      ...(await this.#archive.list('logs/')),
    ];
    let estimate = counts.bytes;
    for (const { snapshot } of this.#headers.values()) estimate += snapshot.bytes;
    for (const { from, to } of data.flatMap((name) => parseSegmentName(name) ?? []))
      estimate += to - from;
    await this.#readAll(data, () =>
      onProgress?.({
        phase: 'verify',
        doneBytes: counts.bytes,
        totalBytes: Math.max(estimate, counts.bytes),
      }),
    );
  }

  async findMissingObjects(): Promise<void> {
    const stored = new Set(await this.#archive.list(''));
    // Listed last, so that nothing that has expired in the meantime counts as missing.
    const entries = await this.#archive.listIndexes();
    for (const error of await findLostIndexes(this.#archive, entries)) this.#addProblem(error);
    const oldest = Math.max(entries[0]?.last ?? 0, await readOldestKept(this.#archive));
    const segments = [...stored].flatMap((name) => parseSegmentName(name) ?? []);
    const logs = groupBy(segments, ({ name }) => name.split('/')[1]);
    const expectObject = (name: string): void => {
      if (!stored.has(name))
        this.problems.set(name, this.#archive.createMissingError(name).message);
    };
    for (const [name, { offset, sequence }] of this.#references) {
      if (sequence < oldest) continue;
      expectObject(name);
      const timeline = this.#headers.get(name);
      if (timeline === undefined) continue;
      listParts(timeline).forEach(expectObject);
      let end = timeline.start;
      let intactEnd = listParts(timeline).some((part) => this.problems.has(part)) ? -1 : end;
      for (const { name: segment, from, to, contents } of this.#archive.continueLog(
        timeline.name,
        logs.get(timeline.name) ?? [],
      )) {
        const objects = contents ? [] : [segment, ...listLogParts(segment)];
        objects.forEach(expectObject);
        if (from === intactEnd && !objects.some((one) => this.problems.has(one))) intactEnd = to;
        if (from > end && end >= offset) break;
        if (from > end) expectObject(formatSegmentPattern(timeline.name, end));
        end = to;
      }
      if (end < offset) expectObject(formatSegmentPattern(timeline.name, end));
      this.timelines.push({ ...timeline, end });
      this.#intactEnds.set(timeline.name, intactEnd);
    }
  }

  findLastUse(name: string): number {
    const timeline = parseTimeline(name);
    const index = name.startsWith('bounds/') ? this.#indexes.at(-1) : name;
    const reference = this.#references.get(timeline === null ? name : `timelines/${timeline}`);
    return parseIndexName(index ?? '')?.last ?? reference?.sequence ?? 0;
  }

  async findNewestIntactTime(): Promise<number | null> {
    for (const name of this.#indexes.toReversed()) {
      const bytes = this.#archive.deltas.has(name) ? null : await this.#read(name);
      const index = bytes ? parseContents<Index>(bytes) : this.#archive.deltas.get(name);
      const intact = (index?.marks ?? []).filter(
        (mark) => !this.problems.has(mark.config) && this.#isIntact(mark.timeline, mark.offset),
      );
      const point = listRounds(intact).findLast((round) => findMissingSlots(round).length === 0);
      if (point?.[0] !== undefined) return point[0].time;
    }
    return null;
  }

  #isIntact(timeline: string, offset: number): boolean {
    if (offset > (this.#intactEnds.get(timeline) ?? -1)) return false;
    const header = this.#headers.get(`timelines/${timeline}`);
    return !header?.parent || this.#isIntact(header.parent, header.start);
  }

  async #readAll(names: readonly string[], onObject?: () => void): Promise<void> {
    const objects = readAhead(
      names,
      async (name) => ({ name, bytes: await this.#read(name) }),
      estimateBytes,
    );
    for await (const { name, bytes } of objects) {
      if (bytes === null) continue;
      this.counts.objects++;
      this.counts.bytes += bytes.length;
      const entry = parseIndexName(name);
      if (entry !== null) this.#addIndex(parseContents(bytes), entry.last);
      if (name.startsWith('timelines/')) this.#headers.set(name, parseContents(bytes));
      onObject?.();
    }
  }

  async #read(name: string): Promise<Buffer | null> {
    try {
      return await this.#archive.readListed(name, () => this.#archive.read(name));
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      this.#addProblem(error);
      return null;
    }
  }

  #addProblem({ object, message, code }: ObjectError): void {
    this.problems.set(object, message);
    if (code === 'WRONG_KEY') this.locked.add(object);
  }

  #addIndex({ marks }: Index, sequence: number): void {
    this.counts.marks += marks.length;
    for (const { config, timeline, offset, hasRejections, time } of marks) {
      if (hasRejections) {
        const { from = time, to = time } = this.incomplete ?? {};
        this.incomplete = { from: Math.min(from, time), to: Math.max(to, time) };
      }
      this.#addReference(config, 0, sequence);
      this.#addReference(`timelines/${timeline}`, offset, sequence);
    }
  }

  #addReference(name: string, offset: number, sequence: number): void {
    const existing = this.#references.get(name);
    this.#references.set(name, { offset: Math.max(offset, existing?.offset ?? 0), sequence });
    const header = this.#headers.get(name);
    if (header?.parent && existing?.sequence !== sequence)
      this.#addReference(`timelines/${header.parent}`, header.start, sequence);
  }
}

function estimateBytes(name: string): number {
  const segment = parseSegmentName(name);
  if (segment !== null) return getSegmentBytes(segment);
  return /^(?:logs|snapshots)\//.test(name) ? LOG_PART_BYTES : getMetadataBytes();
}
