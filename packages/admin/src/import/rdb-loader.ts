import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';

import {
  createLeftOut,
  describeError,
  isPortableValue,
  quoteKey,
  type ClientKey,
  type LeftOut,
  type MoveResolver,
  type RdbFileItem,
  type ResolvedKey,
} from '@undermoon/migration';
import { latin1KeySlot, listSlots, SLOT_COUNT } from '@undermoon/slots';

import { AdminError } from '../errors.ts';
import type { Duplicates, RankedSource } from './duplicates.ts';
import { fetchDumpFormat } from './import-client.ts';
import type { ConflictPolicy } from './import-options.ts';
import type { ImportTarget } from './import-session.ts';
import { getSlotRanges } from './import-source.ts';
import {
  copyValue,
  hasExpired,
  visitItems,
  wrapError,
  type CheckedFile,
  type RdbKey,
} from './rdb-files.ts';
import { RestorePipeline } from './restore-pipeline.ts';
import { getTargetDatabase, listOwners, TargetClients } from './target-clients.ts';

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

interface LoadOptions {
  /** The databases of the files that are imported. */
  readonly databases: readonly number[];
  readonly onConflict: ConflictPolicy;
  readonly signal: AbortSignal;
  /**
   * The dry run finds keys that two sources have. It restores each value under a scratch name with an expiry in the
   * past, so that the server parses it but does not store it.
   */
  readonly isDryRun: boolean;
  readonly isTrusted: boolean;
  /** How far the clock that decides about expiry is ahead of this host's. Default: 0. */
  readonly clockOffsetMs?: number;
  /** The dry run fills it, so that the next pass knows each key's first source. `null` if there is only one source. */
  readonly duplicates: Duplicates | null;
  /** An unused resolver for the internal keys of all files. */
  readonly resolver: MoveResolver;
  /**
   * The values that the cluster rejects, by database and name. The dry run adds them, and the next pass skips them. With
   * `null`, such a value is an error.
   */
  readonly rejected: Map<string, LeftOut> | null;
  /** Called by the dry run. */
  readonly onWarning: ((message: string) => void) | undefined;
  readonly onProgress: ((progress: { doneBytes: number; totalBytes: number }) => void) | undefined;
}

/** A database of the cluster, and its pipeline unless it is database 0. */
interface Route {
  readonly to: number;
  readonly pipeline: RestorePipeline | undefined;
}

const EXISTS_ERROR = /BUSYKEY |ERR Library '.*' already exists/;
const VALUE_ERROR = /^ERR (?:Bad data format|DUMP payload version)/;

export const formatId = ({ database, key }: ClientKey): string => `${database}:${key}`;

/** One pass over RDB files that sends their contents to the masters of a cluster. */
export class RdbLoader {
  readonly #options: LoadOptions;
  readonly #counts = { keys: 0, expiredKeys: 0, skippedKeys: 0 };
  readonly #pipelines: RestorePipeline[] = [];
  /** By database of the files. */
  readonly #routes = new Map<number, Route>();
  /** The pipelines of database 0, one per master. */
  readonly #masters: RestorePipeline[] = [];
  readonly #bySlot = Array.from<RestorePipeline | undefined>({ length: SLOT_COUNT });
  /** By path and database. */
  readonly #sources = new Map<string, RankedSource[]>();
  readonly #scratchKey = `undermoon:import:${randomUUID()}`;
  #doneBytes = 0;

  constructor(options: LoadOptions) {
    this.#options = options;
  }

  /** @throws AdminError IMPORT or INTERRUPTED */
  async load(files: readonly CheckedFile[], target: ImportTarget): Promise<RdbImportReport> {
    const { databases, isDryRun, resolver, rejected, onWarning } = this.#options;
    const totalBytes = files.reduce((sum, file) => sum + file.valueBytes, 0);
    const clients = new TargetClients(target);
    const open = (database: number): Promise<RestorePipeline[]> =>
      Promise.all(
        listOwners(target, database).map(async (node, index) => {
          const client = clients.list(database)[index];
          assert(client !== undefined);
          const pipeline = new RestorePipeline(
            node,
            client,
            await fetchDumpFormat(client, this.#scratchKey),
          );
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
        const same = [...this.#routes.values()].find((route) => route.to === to);
        this.#routes.set(
          database,
          same ?? { to, pipeline: to === 0 ? undefined : (await open(to))[0] },
        );
      }
      this.#rankSources(files);
      for (const file of files)
        if (!(isDryRun && file.isPortable)) await this.#loadFile(file, totalBytes);
      const resolution = resolver.finish();
      for (const key of resolution.keys) await this.#loadResolved(key);
      if (isDryRun) for (const warning of resolution.warnings) onWarning?.(warning);
      return { ...this.#counts, leftOut: [...resolution.leftOut, ...(rejected?.values() ?? [])] };
    } finally {
      clients.close();
    }
  }

  #rankSources(files: readonly CheckedFile[]): void {
    const databases = this.#options.databases.toSorted((a, b) => a - b);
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
    const { signal, isDryRun, resolver, onProgress } = this.#options;
    const libraries: Uint8Array[] = [];
    const onItem = (item: RdbFileItem): void => {
      if (item.type === 'function' && !isDryRun) libraries.push(item.library);
      if (item.type !== 'key') return;
      this.#doneBytes += item.entry.valueEnd - item.entry.valueStart;
      if (!file.includes(item)) return;
      if (hasExpired(item, this.#options.clockOffsetMs)) this.#counts.expiredKeys += 1;
      else if (!resolver.hold(file.path, item, () => copyValue(item)))
        this.#addKey(item, file.path);
    };
    // The servers execute one batch while the next is being read.
    let inFlight: Promise<unknown> = Promise.resolve();
    await visitItems(file.path, signal, onItem, async () => {
      await inFlight;
      for (const library of libraries.splice(0)) await this.#loadLibrary(library, file.path);
      inFlight = Promise.all(this.#pipelines.map((pipeline) => this.#flush(pipeline, file.path)));
      inFlight.catch(() => undefined);
      if (!isDryRun) onProgress?.({ doneBytes: this.#doneBytes, totalBytes });
    });
    await inFlight;
  }

  async #loadResolved(key: ResolvedKey): Promise<void> {
    if (key.expiresAt !== -1 && key.expiresAt <= Date.now()) this.#counts.expiredKeys += 1;
    else await this.#flush(this.#addKey(key, key.origin), key.origin);
  }

  /** Returns the pipeline of the key's master. */
  #addKey(item: RdbKey | ResolvedKey, path: string): RestorePipeline {
    const { onConflict, isDryRun, isTrusted, rejected, duplicates } = this.#options;
    const { key: name, database } = item;
    const isRead = 'entry' in item;
    const {
      to,
      pipeline = this.#bySlot[isRead && database === 0 ? item.slot : latin1KeySlot(name)],
    } = this.#getRoute(item);
    assert(pipeline !== undefined);
    if (duplicates !== null) {
      const source = this.#sources.get(path)?.[database];
      assert(source !== undefined);
      if (!duplicates.add(to, name, source)) return pipeline;
    }
    let problem: string | null = null;
    if (isDryRun) {
      if (isTrusted && isRead && isPortableValue(item.entry)) return pipeline;
      const payload = isRead ? item.entry.dump() : item.payload;
      problem = pipeline.addRestore(item, payload, this.#scratchKey, 1, false);
    } else if (rejected === null || rejected.size === 0 || !rejected.has(formatId(item))) {
      // Without REPLACE, a key that a client has written, or that is in a file twice, is an error.
      const isReplacing = onConflict === 'replace';
      problem = isRead
        ? pipeline.add(item, name, Math.max(0, item.entry.expiresAt), isReplacing)
        : pipeline.addRestore(item, item.payload, name, Math.max(0, item.expiresAt), isReplacing);
    }
    if (problem !== null && !this.#leaveOut(item, problem)) throw new AdminError('IMPORT', problem);
    return pipeline;
  }

  #getRoute({ database }: ClientKey): Route {
    const route = this.#routes.get(database);
    assert(route !== undefined);
    return route;
  }

  /** Returns `false` if a value that the cluster rejects is an error. */
  #leaveOut(item: ClientKey, reason: string): boolean {
    const { rejected } = this.#options;
    rejected?.set(formatId(item), createLeftOut(item, reason));
    return rejected !== null;
  }

  async #flush(pipeline: RestorePipeline, path: string): Promise<void> {
    const { isDryRun } = this.#options;
    const written = await pipeline.flush((item, error) => {
      if (this.#isSkipped(error)) {
        this.#counts.skippedKeys += 1;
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
