// Checks a random part of an archive. It needs no state, so restarts and runs from cron cover the archive as well.
import { randomInt } from 'node:crypto';

import type { BackupDamage } from '@undermoon/broker-api/client';

import { ignoreUnreadable, listParts, readManifest, type Archive } from '../archive/archive.ts';
import { listOutline } from '../archive/catalog.ts';
import {
  formatSegmentPattern,
  listLogParts,
  MANIFEST_NAME,
  parseIndexName,
  parseTimeline,
  type IndexEntry,
} from '../archive/layout.ts';
import { findLostIndexes, listChainStarts, readOldestKept } from '../archive/lost-indexes.ts';
import { listRounds } from '../archive/rounds.ts';
import type { ObjectError } from '../errors.ts';
import type { ObjectStore } from '../store/object-store.ts';

const MIB = 1024 * 1024;
/** How much of the newest point, and of one other, a sample covers. The last object may exceed the bytes. */
const NEWEST = { shards: 4, objects: 16, bytes: 8 * MIB };
const OLDER = { shards: 1, objects: 4, bytes: 2 * MIB };
/** How many earlier findings a sample checks again. */
const KNOWN = { objects: 32, bytes: 4 * MIB };
const CHAIN_STARTS_MAX = 4;
/** The limits on the average load that sampling puts on the store. */
const REQUESTS_PER_SECOND = 2;
const BYTES_PER_SECOND = MIB / 4;
/** S3 lists this many names per request. */
const NAMES_PER_REQUEST = 1000;

export interface SampleResult {
  /** What is missing or unreadable, with that of the newest point first. */
  readonly damage: readonly BackupDamage[];
  /** The objects of earlier findings that are intact again, or have expired. */
  readonly resolved: readonly string[];
  /** The time that the sample must take, including the pause after it, to stay within the limits. */
  readonly costMs: number;
}

/**
 * @param known Earlier findings, some of which are checked again.
 * @throws BackupError if the store fails, or lacks the manifest as an unmounted volume does. Neither is damage.
 */
export function sampleArchive(
  archive: Archive,
  known: readonly BackupDamage[],
  signal: AbortSignal,
): Promise<SampleResult> {
  return new Sampler(archive, signal).run(known);
}

class Sampler {
  readonly #archive: Archive;
  readonly #used = { requests: 0, bytes: 0 };
  readonly #damage = new Map<string, BackupDamage>();

  constructor(archive: Archive, signal: AbortSignal) {
    this.#archive = archive.withStore(meter(archive.store, this.#used), signal);
  }

  async run(known: readonly BackupDamage[]): Promise<SampleResult> {
    const archive = this.#archive;
    const outline = await listOutline(archive);
    // An index that is lost from a series shows only in detail.
    const [series] = pick(
      outline.filter(({ oldest }) => oldest),
      1,
    );
    const entries = series
      ? await listOutline(archive, ({ name }) => name === series.name)
      : outline;
    const last = entries.at(-1);
    const newest = entries.findLast(({ isFull }) => isFull) ?? last;
    if (newest !== undefined) await this.#checkIndex(newest, NEWEST);
    // While a shard is down, the others have later histories, which the next point will need.
    const older = last !== newest && randomInt(2) === 0 ? [last] : pick(entries, 1);
    for (const entry of older) if (entry !== undefined) await this.#checkIndex(entry, OLDER);
    const outlined = new Set(listChainStarts(series ? outline : []).map(({ name }) => name));
    const all = listChainStarts(entries);
    const added = series ? all.filter(({ name }) => !outlined.has(name)) : [];
    const starts = [...pick(added, CHAIN_STARTS_MAX), ...pick(all, CHAIN_STARTS_MAX)];
    for (const error of await findLostIndexes(archive, entries, starts))
      this.#add(error, last?.last ?? 0);
    const resolved = await this.#findResolved(known);
    if ((await readManifest(archive.store, archive.signal))?.id !== archive.manifest.id)
      throw archive.createMissingError(MANIFEST_NAME);
    const { requests, bytes } = this.#used;
    const costMs = 1000 * Math.max(requests / REQUESTS_PER_SECOND, bytes / BYTES_PER_SECOND);
    return { damage: [...this.#damage.values()], resolved, costMs };
  }

  /** Checks that some shards of the index's last round have all their objects, and reads some of those. */
  async #checkIndex(entry: IndexEntry, limits: typeof NEWEST): Promise<void> {
    const archive = this.#archive;
    const errors: ObjectError[] = [];
    const keep = (error: unknown): null => ignoreUnreadable(error, errors);
    const index = await archive.readIndex(entry.name).catch(keep);
    const marks = pick(listRounds(index?.marks ?? []).at(-1) ?? [], limits.shards);
    const lists = [marks.slice(0, 1).map(({ config }) => config)];
    for (const { timeline, offset } of marks) {
      const history = await archive.findHistory(timeline, offset).catch(keep);
      if (history === null) continue;
      lists.push(
        listParts(history.root),
        history.segments.flatMap(({ name }) => [name, ...listLogParts(name)]),
      );
    }
    const bytesMax = this.#used.bytes + limits.bytes;
    for (const name of pick(lists.flat(), limits.objects))
      if (this.#used.bytes < bytesMax) await archive.read(name).catch(keep);
    // Retention deletes an index before the objects that it needs.
    if (errors.length === 0 || !(await archive.has(entry.name))) return;
    for (const error of errors) this.#add(error, entry.last);
  }

  async #findResolved(known: readonly BackupDamage[]): Promise<string[]> {
    // A name from the broker must not lead out of the archive.
    const unchecked = known.filter(
      ({ object }) => /^[a-z]+(?:\/[\w*-]+){1,2}$/.test(object) && !this.#damage.has(object),
    );
    if (unchecked.length === 0) return [];
    const oldestKept = await readOldestKept(this.#archive);
    const bytesMax = this.#used.bytes + KNOWN.bytes;
    const resolved: string[] = [];
    for (const { object, neededUntil, needsReplay } of pick(unchecked, KNOWN.objects)) {
      if (this.#used.bytes >= bytesMax) break;
      const timeline = parseTimeline(object);
      // Later points may need a timeline too, and retention deletes its header last.
      const owner = timeline === null || neededUntil === 0 ? object : `timelines/${timeline}`;
      const hasExpired = neededUntil < Math.max(oldestKept, 1) && !(await this.#archive.has(owner));
      if (hasExpired || (!needsReplay && (await this.#isIntact(object)))) resolved.push(object);
    }
    return resolved;
  }

  async #isIntact(object: string): Promise<boolean> {
    const timeline = parseTimeline(object) ?? '';
    const segments = object.endsWith('*') ? await this.#archive.listSegments(timeline) : [];
    const found = segments.find(({ from }) => formatSegmentPattern(timeline, from) === object);
    if (found === undefined && object.endsWith('*')) return false;
    return (await this.#archive.read(found?.name ?? object).catch(ignoreUnreadable)) !== null;
  }

  #add({ object, message }: ObjectError, sequence: number): void {
    if (this.#damage.has(object)) return;
    const neededUntil = parseIndexName(object)?.last ?? sequence;
    this.#damage.set(object, { object, message, neededUntil, needsReplay: false });
  }
}

/** Returns up to `count` different items in random order. */
function pick<T>(items: readonly T[], count: number): T[] {
  const rest = [...items];
  const length = Math.min(count, rest.length);
  return Array.from({ length }, () => rest.splice(randomInt(rest.length), 1)).flat();
}

function meter(store: ObjectStore, used: { requests: number; bytes: number }): ObjectStore {
  return {
    location: store.location,
    put: (...args) => store.put(...args),
    delete: (...args) => store.delete(...args),
    async get(...args) {
      const bytes = await store.get(...args);
      used.requests++;
      used.bytes += bytes?.length ?? 0;
      return bytes;
    },
    async list(...args) {
      const names = await store.list(...args);
      used.requests += 1 + Math.floor(names.length / NAMES_PER_REQUEST);
      return names;
    },
  };
}
