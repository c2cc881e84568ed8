// Reads an RDB file as clients would see its data. It allocates nothing per key.
import type { Buffer } from 'node:buffer';
import { createReadStream } from 'node:fs';

import { RECORD_KEY } from '@undermoon/cluster-meta';
import {
  classifyInternalKey,
  parseRecord,
  TRANSACTION_PREFIX,
} from '@undermoon/migration/internal';
import { readRdbBatches, type RdbEntry, type RdbItem } from '@undermoon/replication-stream';
import type { SlotRanges } from '@undermoon/slots';
import { BOOKKEEPING_DATABASE, toClientDatabase } from '@undermoon/slots/internal';

import { FileKey } from './file-key.ts';

/** Receives the contents of an RDB file, without the proxies' bookkeeping. */
export interface RdbVisitor {
  readonly onKey: (key: FileKey) => void;
  /** Gets a key that is not client data. Never import it. */
  readonly onInternalKey?: (key: FileKey) => void;
  readonly onLibrary?: (code: Buffer) => void;
  /** Gets slots whose keys in this file are copies left by a slot migration. It is called after those keys. */
  readonly onLeftovers?: (slots: SlotRanges) => void;
  /** Gets the record of a transaction across shards, as a DUMP payload. */
  readonly onTransaction?: (key: string, payload: Buffer) => void;
  /** Gets the time at which the file was written, in Unix milliseconds, rounded down to a second. */
  readonly onSaved?: (time: number) => void;
  /** Called if the file has module data outside of values, or is the base of an append-only file. */
  readonly onIncomplete?: (cause: 'module-data' | 'aof-base', message: string) => void;
  readonly onWarning?: (message: string) => void;
  /** Awaited after every few hundred kilobytes. */
  readonly afterBatch?: () => Promise<void>;
}

const CHUNK_BYTES = 256 * 1024;

const MODULE_DATA =
  'the file has data that modules keep outside of values, such as search index definitions, which is not imported. Create them in the cluster';
const UNKNOWN_ORIGIN =
  'the file has databases above 15. If it is from a server of an undermoon cluster, clients know each of them by the next lower number; map them with --db';
const SCRIPTS =
  'the file has cached Lua scripts, which are not imported. If clients call EVALSHA without handling NOSCRIPT, load their scripts with SCRIPT LOAD on a proxy';
const AOF_BASE =
  'the file is the base of an append-only file; later writes in its .incr.aof files are not imported. To get them, start a server on the append-only file, and import from it';

/** @throws Error if the file cannot be read, or is not a complete RDB file */
export async function readContents(path: string, visitor: RdbVisitor): Promise<void> {
  const translator = new Translator(visitor);
  for await (const items of readRdbBatches(
    createReadStream(path, { highWaterMark: CHUNK_BYTES }),
  )) {
    translator.addAll(items);
    await visitor.afterBatch?.();
  }
}

class Translator {
  readonly #visitor: RdbVisitor;
  #key: FileKey | null = null;
  /**
   * A file with bookkeeping is from a cluster's server, whose databases from 16 up are the clients' from 15 up. Databases
   * are in ascending order, so `BOOKKEEPING_DATABASE` shows the origin before that matters.
   */
  #origin: 'unknown' | 'cluster' | 'other' = 'unknown';
  #hasScripts = false;

  constructor(visitor: RdbVisitor) {
    this.#visitor = visitor;
  }

  addAll(items: Iterable<RdbItem>): void {
    for (const item of items) {
      if (item.type === 'key') this.#addEntry(item.entry);
      else if (item.type === 'field') this.#addField(item.name, item.value);
      else if (item.type === 'function') this.#visitor.onLibrary?.(item.library);
      else this.#visitor.onIncomplete?.(item.type, MODULE_DATA);
    }
  }

  #addEntry(entry: RdbEntry): void {
    if (this.#key?.entry !== entry) this.#key = new FileKey(entry);
    const key = this.#key;
    const { isInternal } = key;
    const { database } = entry;
    if (isInternal && classifyInternalKey(database, key.key) === 'bookkeeping') {
      if (database === BOOKKEEPING_DATABASE) this.#addBookkeeping(key);
      return;
    }
    if (database >= BOOKKEEPING_DATABASE && this.#origin === 'unknown') {
      if (database > BOOKKEEPING_DATABASE) this.#visitor.onWarning?.(UNKNOWN_ORIGIN);
      this.#origin = 'other';
    }
    key.database = (this.#origin === 'cluster' ? toClientDatabase(database) : null) ?? database;
    if (isInternal) this.#visitor.onInternalKey?.(key);
    else this.#visitor.onKey(key);
  }

  #addBookkeeping({ key, entry }: FileKey): void {
    this.#origin = 'cluster';
    if (key.startsWith(TRANSACTION_PREFIX)) this.#visitor.onTransaction?.(key, entry.dump());
    if (key !== RECORD_KEY) return;
    const text = entry.string();
    const record = text && parseRecord(text.toString('latin1'));
    if (record === null) throw new Error(`${RECORD_KEY} is not a valid migration record`);
    for (const { state, ranges } of record)
      if (state !== 'taken') this.#visitor.onLeftovers?.(ranges);
  }

  #addField(name: string, value: string): void {
    if (name === 'aof-base' && value === '1') this.#visitor.onIncomplete?.(name, AOF_BASE);
    if (name === 'ctime') this.#visitor.onSaved?.(1000 * Number(value));
    if (name === 'lua' && !this.#hasScripts) this.#visitor.onWarning?.(SCRIPTS);
    this.#hasScripts ||= name === 'lua';
  }
}
