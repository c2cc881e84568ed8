import { Buffer } from 'node:buffer';

import { describeNewerData, parseConfigFields } from '@undermoon/cluster-meta';
import { findUnknownOption, requireDefined, tryParseJson } from '@undermoon/runtime';
import type { Secret, SecretSource } from '@undermoon/runtime/node';

import { BackupError, ObjectError } from '../errors.ts';
import type { ObjectStore } from '../store/object-store.ts';
import { openStore } from '../store/open-store.ts';
import { outlastOutages } from '../store/outlast-outages.ts';
import { decrypt, encrypt, findKey, loadKeys } from './encryption.ts';
import {
  FORMAT,
  formatHeader,
  formatLogPartName,
  formatPartName,
  formatSegmentPattern,
  isObjectName,
  listLogParts,
  LOG_PART_BYTES,
  MANIFEST_NAME,
  parseIndexName,
  parseNameSequence,
  parseSegmentName,
  PREFIX_FORMAT,
  PROMOTION_NAME,
  type ArchivedConfig,
  type Bound,
  type Catalog,
  type Delta,
  type Index,
  type IndexEntry,
  type Manifest,
  type Promotion,
  type Segment,
  type Timeline,
} from './layout.ts';

/** Options that every operation on an archive accepts. */
export interface ArchiveOptions {
  /** A directory, `s3://bucket/prefix`, or a store of your own. */
  readonly location: string | ObjectStore;
  /**
   * The encryption key as 64 hexadecimal digits, or a file with one key per line. The first encrypts, and all of them
   * decrypt. Changes to the file apply without a restart.
   */
  readonly key: SecretSource;
  /** Aborts the operation with the code `INTERRUPTED`. */
  readonly signal?: AbortSignal | undefined;
  /** Called with each warning, as when S3 is unavailable. Its requests are then retried for five minutes. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** Everything that leads to one offset of a timeline. */
export interface History {
  readonly timeline: Timeline;
  /** The ancestor with the snapshot, which may be the timeline itself. */
  readonly root: Timeline;
  /** Contiguous from `root.start` to the offset. `to` is lowered where only the start of an object is needed. */
  readonly segments: readonly Segment[];
  /** As in `Mark`. */
  readonly settledOffset?: number | undefined;
}

/** Hides the latency of a remote store, for small objects too. */
const READ_AHEAD = { requests: 64, bytes: 16 * 1024 * 1024 };
/** For `readAhead`: the size of an object that has only metadata. */
export const getMetadataBytes = (): number => 0;
/** The most names that S3 lists or deletes in one request. */
export const PAGE_NAMES = 1000;
const MANIFEST_FIX = 'Replace it with the first line of any other object of the archive';

/**
 * Validates the options and reads the manifest.
 * @param ownOptions The options that the operation accepts in addition to `ArchiveOptions`.
 * @throws BackupError INVALID_OPTION, INVALID_ARGUMENT, STORE, NO_ARCHIVE, ARCHIVE_TOO_NEW or DAMAGED
 */
export async function openArchive<Options extends ArchiveOptions>(
  options: Options,
  ownOptions: readonly (keyof Options & string)[] = [],
): Promise<Archive> {
  const unknown = findUnknownOption(options, [
    'location',
    'key',
    'signal',
    'onWarning',
    ...ownOptions,
  ]);
  if (unknown !== null) throw new BackupError('INVALID_OPTION', unknown);
  const store = outlastOutages(openStore(options.location), options.onWarning);
  const manifest = await readManifest(store, options.signal);
  if (manifest !== null) return new Archive(store, manifest, loadKeys(options.key), options.signal);
  if ((await store.list('config/', options.signal)).some(isObjectName)) {
    const message = `${MANIFEST_NAME} is missing from ${store.location}. ${MANIFEST_FIX}`;
    throw new BackupError('DAMAGED', message);
  }
  throw new BackupError(
    'NO_ARCHIVE',
    `${store.location} is not a backup archive: it has no ${MANIFEST_NAME}. Check the location, or create an archive with "undermoon backup init"`,
  );
}

/** Returns `null` if the store has no manifest. */
export async function readManifest(
  store: ObjectStore,
  signal?: AbortSignal,
): Promise<Manifest | null> {
  const bytes = await store.get(MANIFEST_NAME, signal);
  if (bytes === null) return null;
  const { format, id, cluster } = parseObject(bytes.toString());
  const isKnown = format === FORMAT || format === PREFIX_FORMAT;
  if (isKnown && typeof id === 'string' && typeof cluster === 'string') {
    if (/^[\w@-]+$/.test(id + cluster)) return { format, id, cluster };
  }
  if (typeof format === 'number' && format > PREFIX_FORMAT)
    throw createTooNewError(store, `format ${format}`);
  const message = `${MANIFEST_NAME} in ${store.location} is truncated or altered. ${MANIFEST_FIX}`;
  throw new BackupError('DAMAGED', message);
}

function createTooNewError({ location }: ObjectStore, reason: string): BackupError {
  const cause = describeNewerData(`the archive in ${location}`, reason);
  return new BackupError('ARCHIVE_TOO_NEW', `${cause}. Nothing was changed. Upgrade this program`);
}

function parseObject(text: string): Record<string, unknown> {
  const value = tryParseJson(text);
  return typeof value === 'object' ? { ...value } : {};
}

/** The decrypted view of a store. Reading an object that is missing or altered throws an error that names it. */
export class Archive {
  readonly store: ObjectStore;
  readonly manifest: Manifest;
  readonly signal: AbortSignal | undefined;
  /** The deltas that `loadDeltas` has read, by name. They count as indexes, and their segments continue the stored ones. */
  readonly deltas: Map<string, Delta>;
  readonly #keys: Secret;

  constructor(
    store: ObjectStore,
    manifest: Manifest,
    keys: Secret,
    signal?: AbortSignal,
    deltas: Map<string, Delta> = new Map(),
  ) {
    this.deltas = deltas;
    this.store = store;
    this.manifest = manifest;
    this.signal = signal;
    this.#keys = keys;
  }

  /** Returns a view of the same archive through another store. */
  withStore(store: ObjectStore, signal: AbortSignal): Archive {
    return new Archive(store, this.manifest, this.#keys, signal, this.deltas);
  }

  /** Returns a view that has no deltas loaded, and loads its own. */
  withoutDeltas(): Archive {
    return new Archive(this.store, this.manifest, this.#keys, this.signal);
  }

  async write(
    name: string,
    contents: Buffer | Timeline | Index | ArchivedConfig | Bound | Catalog,
  ): Promise<void> {
    const bytes = Buffer.isBuffer(contents) ? contents : Buffer.from(JSON.stringify(contents));
    const encrypted = await encrypt(this.#keys, formatHeader(this.manifest), name, bytes);
    await this.store.put(name, encrypted, this.signal);
  }

  /** @throws BackupError STORE, DAMAGED or WRONG_KEY */
  async read(name: string): Promise<Buffer> {
    const bytes = await this.store.get(name, this.signal);
    if (bytes === null) throw this.createMissingError(name);
    const result = await decrypt(this.#keys, formatHeader(this.manifest), name, bytes);
    if (typeof result !== 'string') return result;
    const reason = {
      DAMAGED: 'is truncated, altered or from another archive',
      WRONG_KEY: 'was encrypted with another key. Use a key file that contains that key',
    }[result];
    throw new ObjectError(result, name, `${name} in ${this.store.location} ${reason}`);
  }

  /** Reads a listed object with `read`. Returns `null` if retention has deleted it since it was listed. */
  async readListed<T>(name: string, read: () => Promise<T>): Promise<T | null> {
    try {
      return await read();
    } catch (error) {
      if (isDamage(error) && !(await this.has(name))) return null;
      throw error;
    }
  }

  /** Checks whether an object exists now, which a listing may not show. */
  async has(name: string): Promise<boolean> {
    return (await this.store.get(name, this.signal)) !== null;
  }

  createMissingError(name: string): ObjectError {
    return new ObjectError('DAMAGED', name, `${name} is missing from ${this.store.location}`);
  }

  /** Returns the names after `after`, up to and including `until`. */
  async list(folder: string, after?: string, until?: string): Promise<string[]> {
    const pages: string[][] = [];
    for await (const names of this.listPages(folder, after, until)) pages.push(names);
    return pages.flat();
  }

  /** Like `list`, but with one request at a time. */
  async *listPages(folder: string, after?: string, until?: string): AsyncGenerator<string[], void> {
    for (let start = after; ;) {
      const { names, end, isLast } = await this.listPage(folder, start);
      yield until === undefined ? names : names.filter((name) => name <= until);
      if (isLast || (until !== undefined && end >= until)) return;
      start = end;
    }
  }

  /**
   * Names are not authenticated. One with `..`, or behind a symbolic link, could lead retention out of the archive.
   * @returns As `end`, the name after which the next page starts.
   */
  async listPage(
    folder: string,
    after?: string,
  ): Promise<{ names: string[]; end: string; isLast: boolean }> {
    const listed = await this.store.list(folder, this.signal, after, PAGE_NAMES);
    const all = listed.filter((name) => name > (after ?? ''));
    const names = all.filter((name) => isObjectName(name));
    return { names, end: all.at(-1) ?? '', isLast: all.length < PAGE_NAMES };
  }

  async delete(names: readonly string[]): Promise<void> {
    const { store, signal } = this;
    for (let at = 0; at < names.length; at += PAGE_NAMES) {
      const batch = names.slice(at, at + PAGE_NAMES);
      if (batch.length > 1 && (await store.deleteMany?.(batch, signal)) === true) continue;
      await readAll(batch, (name) => store.delete(name, signal));
    }
  }

  /** Returns the names of the timelines, oldest first. */
  async listTimelines(): Promise<string[]> {
    const names = (await this.list('timelines/')).filter((name) => parseNameSequence(name) >= 0);
    return names.map((name) => name.slice('timelines/'.length));
  }

  /** Sorted by offset. Only those that start at `from` or later, and before `until`. */
  async listSegments(timeline: string, from?: number, until?: number): Promise<Segment[]> {
    const [after, last] = [from, until].map((offset) =>
      offset === undefined ? undefined : formatLogPartName(timeline, offset),
    );
    return this.#toSegments(timeline, await this.list(`logs/${timeline}/`, after, last));
  }

  /** Returns a timeline's segments in the loaded deltas, sorted by offset. */
  listDeltaSegments(timeline: string): Segment[] {
    return [...this.deltas]
      .flatMap(([name, { segments }]) =>
        segments.filter((one) => one.timeline === timeline).map((one) => ({ ...one, name })),
      )
      .toSorted((a, b) => a.from - b.from);
  }

  /** Sorted by `last`. Those of different archivers can overlap. `after` and `until` are names. */
  async listIndexes(after?: string, until?: string): Promise<IndexEntry[]> {
    return (await this.list('index/', after, until)).flatMap((name) => parseIndexName(name) ?? []);
  }

  readTimeline(timeline: string): Promise<Timeline> {
    return this.#readJson(`timelines/${timeline}`);
  }

  async readIndex(name: string): Promise<Index> {
    return this.deltas.get(name) ?? (await this.#readJson(name));
  }

  /**
   * @param name The `config` of a mark.
   * @throws BackupError ARCHIVE_TOO_NEW for an unknown value of a setting such as the compression
   */
  async readConfig(name: string): Promise<ArchivedConfig> {
    const config = await this.#readJson<ArchivedConfig>(name);
    const parsed = parseConfigFields(Object.entries(config.settings));
    if (!parsed.ok) throw createTooNewError(this.store, parsed.message);
    return config;
  }

  /**
   * Marks the archive, unless another standby has. The archiver must be able to read that, whichever key this site has
   * first.
   * @param recent The name of an object that it has written lately.
   * @param onRisk Called if the store has no conditional write.
   * @returns False if the mark is that of another standby.
   */
  async writePromotion(
    promotion: Promotion,
    recent: string,
    onRisk?: () => void,
  ): Promise<boolean> {
    const { store, signal } = this;
    const header = formatHeader(this.manifest);
    const [model, existing] = await Promise.all([store.get(recent, signal), this.readPromotion()]);
    if (existing !== null && existing.clusterId !== promotion.clusterId) return false;
    const current = model && findKey(this.#keys, header, model);
    if (!current) throw this.createMissingError(recent);
    const bytes = Buffer.from(JSON.stringify(promotion));
    const encrypted = await encrypt({ current }, header, PROMOTION_NAME, bytes);
    if (
      existing !== null ||
      (await store.putIfAbsent?.(PROMOTION_NAME, encrypted, signal)) !== true
    ) {
      if (existing === null) onRisk?.();
      await store.put(PROMOTION_NAME, encrypted, signal);
    }
    return (await this.#readJson<Promotion>(PROMOTION_NAME)).clusterId === promotion.clusterId;
  }

  /** Returns `null` unless a standby of this archive has been promoted. */
  async readPromotion(): Promise<Promotion | null> {
    return (await this.has(PROMOTION_NAME)) ? this.#readJson(PROMOTION_NAME) : null;
  }

  /** Proves that the key is the archive's, by reading its newest configuration. */
  async checkKey(): Promise<void> {
    const newest = (await this.list('config/')).findLast((name) => parseNameSequence(name) >= 0);
    if (newest === undefined) return;
    await this.read(newest).catch((error: unknown) => {
      if (!isDamage(error)) throw error;
    });
  }

  /** @throws BackupError DAMAGED if any object that leads to the offset is missing */
  async findHistory(name: string, offset: number, settledOffset?: number): Promise<History> {
    const timeline = await this.readTimeline(name);
    const own: Segment[] = [];
    let reached = timeline.start;
    const logs = new Set(await this.list(`logs/${name}/`));
    for (const segment of this.#toSegments(name, [...logs])) {
      if (reached === offset || segment.from !== reached) break;
      const part = listLogParts(segment.name).find((one) => !logs.has(one));
      if (part !== undefined) throw this.createMissingError(part);
      reached = Math.min(segment.to, offset);
      if (reached > segment.from) own.push({ ...segment, to: reached });
    }
    if (reached !== offset) {
      throw this.createMissingError(formatSegmentPattern(name, reached));
    }
    if (timeline.parent !== null) {
      const { root, segments } = await this.findHistory(timeline.parent, timeline.start);
      return { timeline, root, segments: [...segments, ...own], settledOffset };
    }
    const stored = new Set(await this.list(`snapshots/${name}/`));
    const missing = listParts(timeline).find((part) => !stored.has(part));
    if (missing !== undefined) throw this.createMissingError(missing);
    return { timeline, root: timeline, segments: own, settledOffset };
  }

  /** Yields the RDB file of a timeline that has no parent. */
  readSnapshot(root: Timeline): AsyncGenerator<Buffer> {
    return readAhead(listParts(root), (name) => this.read(name));
  }

  /** Returns the whole commands of a segment, which can have several objects. */
  async readSegment({ name, contents }: Segment): Promise<Buffer> {
    if (contents !== undefined) return contents;
    const end = await this.read(name);
    const parts = listLogParts(name);
    if (parts.length === 0) return end;
    const bytes = Buffer.alloc(parts.length * LOG_PART_BYTES + end.length);
    let at = 0;
    for await (const part of readAhead(parts, (one) => this.read(one))) at += part.copy(bytes, at);
    end.copy(bytes, at);
    return bytes;
  }

  /** Yields one buffer of whole commands per segment. */
  readLog(segments: readonly Segment[]): AsyncGenerator<Buffer> {
    const read = async (segment: Segment): Promise<Buffer> =>
      (await this.readSegment(segment)).subarray(0, getSegmentBytes(segment));
    return readAhead(segments, read, getSegmentBytes);
  }

  /** Appends the segments of the loaded deltas that are not merged into the stored ones. */
  continueLog(timeline: string, stored: readonly Segment[]): Segment[] {
    const end = stored.at(-1)?.to ?? 0;
    return stored.concat(this.listDeltaSegments(timeline).filter(({ from }) => from >= end));
  }

  #toSegments(timeline: string, names: readonly string[]): Segment[] {
    return this.continueLog(
      timeline,
      names.flatMap((name) => parseSegmentName(name) ?? []),
    );
  }

  async #readJson<T>(name: string): Promise<T> {
    return parseContents(await this.read(name));
  }
}

/** Parses a decrypted timeline, index or configuration. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller knows the type from the name
export function parseContents<T>(bytes: Buffer): T {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- authenticated, so it is as it was written
  return JSON.parse(bytes.toString()) as T;
}

/** Checks whether an error concerns one missing or altered object, rather than the key or the store. */
export function isDamage(error: unknown): error is BackupError {
  return error instanceof BackupError && error.code === 'DAMAGED';
}

/** Like `isDamage`, but also true for an object whose key was not given. */
export function isUnreadable(error: unknown): error is ObjectError {
  return error instanceof ObjectError;
}

/** For `catch`. Returns `null` for an unreadable object, whose error it adds to `errors`, and rethrows anything else. */
export function ignoreUnreadable(error: unknown, errors?: ObjectError[]): null {
  if (!isUnreadable(error)) throw error;
  errors?.push(error);
  return null;
}

/** Returns the uncompressed size of the snapshots and logs. */
export function countHistoryBytes(histories: Iterable<History>): number {
  let bytes = 0;
  for (const { root, segments } of histories)
    bytes += segments.reduce((sum, { from, to }) => sum + to - from, root.snapshot.bytes);
  return bytes;
}

/** Returns the names of the parts of a timeline's snapshot. */
export function listParts({ name, snapshot }: Pick<Timeline, 'name' | 'snapshot'>): string[] {
  return Array.from({ length: snapshot.parts }, (_, part) => formatPartName(name, part));
}

export function getSegmentBytes({ from, to }: Pick<Segment, 'from' | 'to'>): number {
  return to - from;
}

/**
 * Yields the results in order, with as many reads in flight as their size allows.
 * @param getBytes Estimates the size of a result. Default: that of a full object.
 */
export async function* readAhead<Item, Result>(
  items: Iterable<Item>,
  read: (item: Item) => Promise<Result>,
  getBytes: (item: Item) => number = () => LOG_PART_BYTES,
): AsyncGenerator<Result> {
  const inFlight: { readonly result: Promise<Result>; readonly bytes: number }[] = [];
  let totalBytes = 0;
  for (const item of items) {
    const [result, bytes] = [read(item), getBytes(item)];
    // The failure is thrown in its turn, unless the consumer has stopped by then.
    result.catch(() => undefined);
    inFlight.push({ result, bytes });
    totalBytes += bytes;
    while (inFlight.length >= READ_AHEAD.requests || totalBytes >= READ_AHEAD.bytes) {
      const oldest = requireDefined(inFlight.shift());
      totalBytes -= oldest.bytes;
      yield oldest.result;
    }
  }
  for (const { result } of inFlight) yield result;
}

/** Returns the results of `readAhead`. By default, they are small. */
export async function readAll<Item, Result>(
  items: Iterable<Item>,
  read: (item: Item) => Promise<Result>,
  getBytes: (item: Item) => number = getMetadataBytes,
): Promise<Result[]> {
  const results: Result[] = [];
  for await (const result of readAhead(items, read, getBytes)) results.push(result);
  return results;
}
