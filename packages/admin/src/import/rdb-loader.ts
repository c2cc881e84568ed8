import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';

import {
  describeError,
  isJournalKey,
  isPortableValue,
  KeyOwner,
  KeyOwners,
  quoteKey,
  type RdbFileItem,
} from '@undermoon/migration';
import { latin1KeySlot, listSlots, SLOT_COUNT } from '@undermoon/slots';

import { AdminError } from '../errors.ts';
import { ImportClient } from './import-client.ts';
import type { ConflictPolicy } from './import-options.ts';
import type { ImportTarget } from './import-session.ts';
import { getSlotRanges } from './import-source.ts';
import { addDumpedEntries } from './move-journals.ts';
import { hasExpired, visitItems, wrapError, type CheckedFile, type RdbKey } from './rdb-files.ts';
import { fetchDumpFormat, RestorePipeline } from './restore-pipeline.ts';

/** The result of `importRdbFile`. */
export interface RdbImportReport {
  /** Number of keys written. */
  readonly keys: number;
  /** Number of keys that were skipped because they had expired. */
  readonly expiredKeys: number;
  /** Number of keys that were skipped because the cluster had them, with `onConflict: 'skip'`. */
  readonly skippedKeys: number;
}

interface LoadOptions {
  /** The key prefix of each database. */
  readonly prefixes: ReadonlyMap<number, string>;
  readonly onConflict: ConflictPolicy;
  readonly signal: AbortSignal;
  /**
   * The dry run finds keys that two sources have. It restores each value under a scratch name with an expiry in the
   * past, so that the server parses it but does not store it.
   */
  readonly isDryRun: boolean;
  readonly isTrusted: boolean;
  readonly onProgress: ((progress: { doneBytes: number; totalBytes: number }) => void) | undefined;
}

const ONE_BY_ONE = 'To choose a value, import the sources one at a time with --on-conflict.';
const EXISTS_ERROR = /BUSYKEY |ERR Library '.*' already exists/;

/** One pass over RDB files that sends their contents to the masters of a cluster. */
export class RdbLoader {
  readonly #options: LoadOptions;
  readonly #counts = { keys: 0, expiredKeys: 0, skippedKeys: 0 };
  readonly #pipelines: RestorePipeline[] = [];
  readonly #bySlot = Array.from<RestorePipeline | undefined>({ length: SLOT_COUNT });
  readonly #owners = new KeyOwners();
  readonly #scratchKey = `undermoon:import:${randomUUID()}`;
  readonly #journals: (() => Promise<void>)[] = [];
  #doneBytes = 0;

  constructor(options: LoadOptions) {
    this.#options = options;
  }

  /** @throws AdminError IMPORT or INTERRUPTED */
  async load(files: readonly CheckedFile[], target: ImportTarget): Promise<RdbImportReport> {
    const { isDryRun } = this.#options;
    const totalBytes = files.reduce((sum, file) => sum + file.valueBytes, 0);
    const clients = new Map(
      target.nodes.map((node) => [node, new ImportClient(node.address, target.access)]),
    );
    try {
      for (const [node, client] of clients) {
        const format = await fetchDumpFormat(client, this.#scratchKey);
        const pipeline = new RestorePipeline(node, client, format);
        this.#pipelines.push(pipeline);
        for (const slot of listSlots(getSlotRanges(node))) this.#bySlot[slot] = pipeline;
      }
      for (const file of files)
        if (!(isDryRun && file.isPortable)) await this.#loadFile(file, totalBytes);
      await Promise.all(this.#journals.map((send) => send()));
      await Promise.all(this.#pipelines.map((pipeline) => pipeline.waitForReplica()));
      return this.#counts;
    } finally {
      for (const client of clients.values()) client.close();
    }
  }

  async #loadFile(file: CheckedFile, totalBytes: number): Promise<void> {
    const { signal, isDryRun, onProgress } = this.#options;
    const owners: KeyOwner[] = [];
    const libraries: Uint8Array[] = [];
    const onItem = (item: RdbFileItem): void => {
      if (item.type === 'function' && !isDryRun) libraries.push(item.library);
      if (item.type !== 'key') return;
      this.#doneBytes += item.entry.valueEnd - item.entry.valueStart;
      if (!file.includes(item)) return;
      const owner = (owners[item.database] ??= new KeyOwner(
        this.#owners,
        `${file.path} (database ${item.database})`,
      ));
      if (hasExpired(item)) this.#counts.expiredKeys += 1;
      else this.#addKey(item, owner);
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

  #addKey(item: RdbKey, owner: KeyOwner): void {
    const { prefixes, onConflict, isDryRun, isTrusted } = this.#options;
    const prefix = prefixes.get(item.database);
    assert(prefix !== undefined);
    const name = prefix + item.key;
    const isRenamed = prefix !== '' || item.database !== item.entry.database;
    const pipeline = this.#bySlot[isRenamed ? latin1KeySlot(name) : item.slot];
    assert(pipeline !== undefined);
    if (isDryRun) {
      if (!isTrusted) owner.admit(name, 'value');
      if (owner.conflict !== null)
        throw new AdminError('IMPORT', `${owner.conflict}. ${ONE_BY_ONE}`);
      if (!isTrusted || !isPortableValue(item.entry))
        pipeline.addRestore(item, this.#scratchKey, 1, false);
    } else if (isJournalKey(name)) {
      const payload = pipeline.buildPayload(item);
      this.#journals.push(() => addDumpedEntries(pipeline.client, name, payload));
    } else {
      // Without REPLACE, a key that a client has written, or that is in a file twice, is an error.
      pipeline.add(item, name, Math.max(0, item.entry.expiresAt), onConflict === 'replace');
    }
  }

  async #flush(pipeline: RestorePipeline, path: string): Promise<void> {
    const { isDryRun } = this.#options;
    const written = await pipeline.flush((key, error) => {
      this.#counts.skippedKeys += 1;
      if (this.#isSkipped(error)) return;
      const reason = describeError(
        isDryRun ? 'RESTORE' : 'the write',
        pipeline.client.address,
        error,
      );
      throw new AdminError('IMPORT', `Cannot import ${quoteKey(key)} of ${path}: ${reason}`);
    });
    this.#counts.keys += written;
  }

  async #loadLibrary(library: Uint8Array, path: string): Promise<void> {
    const args = this.#options.onConflict === 'skip' ? [library] : ['REPLACE', library];
    for (const { client } of this.#pipelines) {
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
