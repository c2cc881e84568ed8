import assert from 'node:assert/strict';
import type { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';

import { AdminError } from '@undermoon/admin';
import { FORMAT_PROBE_PREFIX, getKeyPlacement } from '@undermoon/cluster-meta';
import { MoveResolver, type ClientKey, type LeftOut, type ResolvedKey } from '@undermoon/migration';
import {
  createLeftOut,
  describeError,
  isPortableValue,
  quoteKey,
} from '@undermoon/migration/internal';
import { listSlots, SLOT_COUNT } from '@undermoon/slots';

import type { Duplicates, RankedSource } from './duplicates.ts';
import { FileKey } from './file-key.ts';
import { fetchDumpFormat, type ImportClient } from './import-client.ts';
import type { ConflictPolicy } from './import-options.ts';
import type { ImportTarget } from './import-target.ts';
import { getSlotRanges } from './import-source.ts';
import type { Encodings } from './key-memory.ts';
import { copyValue, hasExpired, visitFile, wrapError, type CheckedFile } from './rdb-files.ts';
import { RestorePipeline } from './restore-pipeline.ts';
import { toKeyBytes } from './source-moves.ts';
import { getTargetDatabase, listOwners, TargetClients } from './target-clients.ts';
import type { TargetClock } from './target-clock.ts';
import { isAlwaysAccepted, type WriteMode } from './write-encoder.ts';

/** The result of `importRdbFile`. */
export interface RdbImportReport {
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that were skipped because they had expired. */
  readonly expiredKeys: number;
  /** Number of keys that were skipped because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
  /** The keys that were not imported for any other reason, such as a reserved name. */
  readonly leftOut: readonly LeftOut[];
}

/** What the passes over some files share. */
export interface Load {
  readonly files: readonly CheckedFile[];
  readonly target: ImportTarget;
  readonly onConflict: ConflictPolicy;
  readonly signal: AbortSignal;
  readonly clock: TargetClock;
  readonly encodings: Encodings;
  /** The dry run fills it, so that the next pass knows each key's first source. `null` if there is only one source. */
  readonly duplicates: Duplicates | null;
  /**
   * The values that the cluster rejects, by database and name. The dry run adds them, and the next pass skips them. With
   * `null`, such a value is an error.
   */
  readonly rejected: Map<string, LeftOut> | null;
}

/** A key of the files, with its slot and master in the cluster. `item` is valid only during the call that gets it. */
export interface RoutedKey {
  readonly item: FileKey | ResolvedKey;
  readonly slot: number;
  readonly client: ImportClient;
}

export interface Pass {
  /** `read` sends no keys. `dry-run` lets the servers parse the values that they could reject. */
  readonly mode: 'read' | 'dry-run' | 'write';
  /** Called for each key to load. If it returns `false`, the key is not sent. */
  readonly onKey?: (key: RoutedKey) => boolean | void;
  readonly onLibrary?: (code: Buffer) => void;
  /** Awaited before each batch of keys is sent. */
  readonly onBatch?: () => Promise<void>;
  /** How many batches may await their replies. Default: 1, so that `onBatch` sees the effect of all earlier ones. */
  readonly batchesInFlightMax?: number;
  /** Called for each key that has expired or is skipped. */
  readonly onUnwritten?: (key: ClientKey) => void;
  readonly onWarning?: ((message: string) => void) | undefined;
  readonly onProgress?: ((progress: { doneBytes: number; totalBytes: number }) => void) | undefined;
}

/** A database of the cluster, and its pipeline unless it is database 0. */
interface Route {
  readonly to: number;
  readonly pipeline: RestorePipeline | undefined;
}

const EXISTS_ERROR = /BUSYKEY |ERR Library '.*' already exists/;
const VALUE_ERROR = /^ERR (?:Bad data format|DUMP payload version)/;

export const formatId = ({ database, key }: ClientKey): string => `${database}:${key}`;

const isSelected = ({ databases }: ImportTarget, database: number): boolean =>
  databases === undefined || database in databases;

function createResolver(files: readonly CheckedFile[], target: ImportTarget): MoveResolver {
  const internalKeys = files.flatMap((file) => file.internalKeys);
  // Only the proxies of 0.1 left such moves, and they knew no prefixes.
  return new MoveResolver(internalKeys, getKeyPlacement({}), ({ database }) =>
    isSelected(target, database),
  );
}

/** Lists the databases of the files that are imported, in ascending order. */
export function listFileDatabases(files: readonly CheckedFile[], target: ImportTarget): number[] {
  // The data of a move can be all that a database has.
  const moved = createResolver(files, target).neededKeys.map(({ database }) => database);
  const all = new Set([...files.flatMap((file) => [...file.databases]), ...moved]);
  return [...all].filter((database) => isSelected(target, database)).toSorted((a, b) => a - b);
}

/** One pass over RDB files that sends their contents to the masters of a cluster. */
export class RdbLoader {
  readonly #options: Load & Pass;
  readonly #resolver: MoveResolver;
  readonly #counts = { keys: 0, expiredKeys: 0, skippedKeys: 0 };
  readonly #pipelines: RestorePipeline[] = [];
  /** By database of the files. */
  readonly #routes: Route[] = [];
  /** The pipelines of database 0, one per master. */
  readonly #masters: RestorePipeline[] = [];
  readonly #bySlot = Array.from<RestorePipeline | undefined>({ length: SLOT_COUNT });
  /** By path and database. */
  readonly #sources = new Map<string, RankedSource[]>();
  readonly #scratchKey = `${FORMAT_PROBE_PREFIX}${randomBytes(4).toString('hex')}:`;
  #doneBytes = 0;

  constructor(load: Load, pass: Pass) {
    this.#options = { ...load, ...pass };
    this.#resolver = createResolver(load.files, load.target);
  }

  /** @throws AdminError IMPORT or INTERRUPTED */
  async run(): Promise<RdbImportReport> {
    const { files, target, rejected, onConflict, onWarning } = this.#options;
    // Unless it replaces keys, one that a client has written, or that is in a file twice, is reported.
    const writing = onConflict === 'replace' ? 'replace' : 'create';
    const mode: WriteMode = this.#options.mode === 'dry-run' ? 'try' : writing;
    const databases = listFileDatabases(files, target);
    const totalBytes = files.reduce((sum, file) => sum + file.valueBytes, 0);
    const clients = new TargetClients(target);
    const open = (database: number): Promise<RestorePipeline[]> =>
      Promise.all(
        listOwners(target, database).map(async (node, index) => {
          const client = clients.list(database)[index];
          assert(client !== undefined);
          const format = await fetchDumpFormat(client, this.#scratchKey);
          const pipeline = new RestorePipeline(node, client, {
            format,
            mode,
            scratchPrefix: mode === 'try' ? this.#scratchKey : '',
          });
          this.#pipelines.push(pipeline);
          if (database === 0)
            for (const slot of listSlots(getSlotRanges(node))) this.#bySlot[slot] = pipeline;
          return pipeline;
        }),
      );
    try {
      this.#masters.push(...(await open(0)));
      for (const database of databases) {
        const to = getTargetDatabase(target, database);
        const same = Object.values(this.#routes).find((route) => route.to === to);
        this.#routes[database] = same ?? {
          to,
          pipeline: to === 0 ? undefined : (await open(to))[0],
        };
      }
      this.#rankSources(files, databases);
      for (const file of files) await this.#loadFile(file, totalBytes);
      const resolution = this.#resolver.finish();
      for (const key of resolution.keys) await this.#loadResolved(key);
      for (const warning of resolution.warnings) onWarning?.(warning);
      return { ...this.#counts, leftOut: [...resolution.leftOut, ...(rejected?.values() ?? [])] };
    } finally {
      clients.close();
    }
  }

  #rankSources(files: readonly CheckedFile[], databases: readonly number[]): void {
    let rank = 0;
    for (const { path } of files) {
      const sources: RankedSource[] = [];
      for (const database of databases) {
        const name = database === 0 ? path : `database ${database} of ${path}`;
        sources[database] = { name, rank: rank++ };
      }
      this.#sources.set(path, sources);
    }
  }

  async #loadFile(file: CheckedFile, totalBytes: number): Promise<void> {
    const {
      signal,
      mode,
      clock,
      onLibrary,
      onBatch,
      onProgress,
      batchesInFlightMax = 1,
    } = this.#options;
    const libraries: Uint8Array[] = [];
    const addLibrary = (code: Buffer): void => {
      onLibrary?.(code);
      if (mode === 'write') libraries.push(code);
    };
    let now = Date.now() + clock.clockOffsetMs;
    const hasMoves = this.#resolver.neededKeys.length > 0;
    const onKey = (item: FileKey): void => {
      this.#doneBytes += item.entry.valueEnd - item.entry.valueStart;
      if (!file.includes(item)) return;
      if (hasExpired(item, now)) this.#count('expiredKeys', item);
      else if (!hasMoves || !this.#hold(file.path, item))
        this.#addKey(item, file.path, file.isTrusted);
    };
    // The servers execute batches while the next is being read.
    const inFlight: Promise<unknown>[] = [];
    const afterBatch = async (): Promise<void> => {
      if (inFlight.length === batchesInFlightMax) await inFlight.shift();
      now = Date.now() + clock.clockOffsetMs;
      await onBatch?.();
      for (const library of libraries.splice(0)) await this.#loadLibrary(library, file.path);
      const sent = Promise.all(this.#pipelines.map((pipeline) => this.#flush(pipeline, file.path)));
      sent.catch(() => undefined);
      inFlight.push(sent);
      onProgress?.({ doneBytes: this.#doneBytes, totalBytes });
    };
    await visitFile(file.path, signal, { onKey, onLibrary: addLibrary, afterBatch });
    await Promise.all(inFlight);
    for (const key of file.resolved)
      if (!this.#resolver.hold(file.path, key, () => key)) await this.#loadResolved(key);
  }

  #hold(path: string, item: FileKey): boolean {
    return this.#resolver.hold(path, item, () => copyValue(item));
  }

  async #loadResolved(key: ResolvedKey): Promise<void> {
    const { clock, onBatch } = this.#options;
    if (key.expiresAt !== -1 && key.expiresAt <= Date.now() + clock.clockOffsetMs)
      return this.#count('expiredKeys', key);
    const pipeline = this.#addKey(key, key.origin, false);
    await onBatch?.();
    await this.#flush(pipeline, key.origin);
  }

  #count(name: 'expiredKeys' | 'skippedKeys', key: ClientKey): void {
    this.#counts[name] += 1;
    this.#options.onUnwritten?.(key);
  }

  /** Returns the pipeline of the key's master. */
  #addKey(item: FileKey | ResolvedKey, path: string, isTrusted: boolean): RestorePipeline {
    const { target, mode, rejected, duplicates, onKey } = this.#options;
    const { database } = item;
    const isRead = item instanceof FileKey;
    const route = this.#routes[database];
    assert(route !== undefined);
    const { to } = route;
    const slot = isRead
      ? item.getSlot(target.placement, to)
      : target.placement.getKeySlot(toKeyBytes(item.key), to);
    const pipeline = route.pipeline ?? this.#bySlot[slot];
    assert(pipeline !== undefined);
    if (duplicates !== null) {
      const source = this.#sources.get(path)?.[database];
      assert(source !== undefined);
      if (!duplicates.add(to, item.key, source)) return pipeline;
    }
    if (onKey?.({ item, slot, client: pipeline.client }) === false || mode === 'read')
      return pipeline;
    const isOmitted =
      mode === 'dry-run'
        ? isRead && (isTrusted ? isPortableValue(item.entry) : isAlwaysAccepted(item.entry))
        : rejected !== null && rejected.size > 0 && rejected.has(formatId(item));
    if (isOmitted) return pipeline;
    const problem = isRead ? pipeline.writes.add(item) : pipeline.writes.addDump(item);
    if (problem !== null && !this.#leaveOut(item, problem)) throw new AdminError('IMPORT', problem);
    return pipeline;
  }

  /** Returns `false` if a value that the cluster rejects is an error. */
  #leaveOut(item: ClientKey, reason: string): boolean {
    const { rejected } = this.#options;
    rejected?.set(formatId(item), createLeftOut(item, reason));
    return rejected !== null;
  }

  async #flush(pipeline: RestorePipeline, path: string): Promise<void> {
    const isDryRun = this.#options.mode === 'dry-run';
    const written = await pipeline.flush((item, error) => {
      if (this.#isSkipped(error)) {
        this.#count('skippedKeys', item);
        return;
      }
      const reason = describeError(
        isDryRun ? 'RESTORE' : 'the write',
        pipeline.client.address,
        error,
      );
      if (VALUE_ERROR.test(error) && this.#leaveOut(item, reason)) return;
      throw new AdminError('IMPORT', `Cannot import ${quoteKey(item.key)} of ${path}: ${reason}`);
    });
    this.#counts.keys += written;
  }

  async #loadLibrary(library: Uint8Array, path: string): Promise<void> {
    const args = this.#options.onConflict === 'skip' ? [library] : ['REPLACE', library];
    for (const { client } of this.#masters) {
      await client.call('FUNCTION', 'LOAD', ...args).catch((cause: unknown) => {
        if (!this.#isSkipped(String(cause)))
          throw wrapError(`Cannot import a function library of ${path}`, cause);
      });
    }
  }

  /** Checks whether an error reports something that exists and is to be kept. */
  #isSkipped(error: string): boolean {
    return this.#options.onConflict === 'skip' && EXISTS_ERROR.test(error);
  }
}
