import { Buffer } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { RECORD_KEY } from '@undermoon/cluster-meta';
import {
  convertDump,
  readRdbBatches,
  type RdbEntry,
  type RdbItem,
} from '@undermoon/replication-stream';
import type { KeyPlacement, SlotRanges } from '@undermoon/slots';
import { BOOKKEEPING_DATABASE, toClientDatabase } from '@undermoon/slots/internal';
import { classifyInternalKey, isInternalKey } from './cluster-keys.ts';
import type { DumpFormat } from '../destination/dump-format.ts';
import { parseRecord } from '../protocol/migration-record.ts';
import { TRANSACTION_PREFIX } from '../protocol/transaction-record.ts';
import { describeUnsupportedValue } from '../destination/write-translator.ts';

/** A key or a function library of an RDB file, or a warning about data that these items do not include. */
export type RdbFileItem =
  | {
      /** `internal`: a key that is not client data. Never import it. */
      readonly type: 'key' | 'internal';
      /** The database that clients see the key in. */
      readonly database: number;
      /** As latin1. */
      readonly key: string;
      /** The key's slot under the `placement` given to `readRdbFile`. */
      readonly slot: number;
      /** The value and its expiry time. Valid only until the next item is requested. */
      readonly entry: RdbEntry;
    }
  /** Slots whose keys in this file are copies left by a slot migration. Another server owned them. Follows those keys. */
  | { readonly type: 'leftovers'; readonly slots: SlotRanges }
  /** The record of a transaction across shards, as a DUMP payload. */
  | { readonly type: 'transaction'; readonly key: string; readonly payload: Buffer }
  /** When the file was written, in Unix milliseconds, rounded down to a second. */
  | { readonly type: 'saved'; readonly time: number }
  | { readonly type: 'function'; readonly library: Buffer }
  /** The file has module data outside of values, or is the base of an append-only file. */
  | {
      readonly type: 'incomplete';
      readonly cause: 'module-data' | 'aof-base';
      readonly message: string;
    }
  | { readonly type: 'warning'; readonly message: string };

/** The RDB version of Redis 7.0, and the lowest possible `proto-max-bulk-len`. */
const PORTABLE = { rdbVersion: 10, bytes: 1024 * 1024 };
const CHUNK_BYTES = 256 * 1024;

const MODULE_DATA =
  'the file has data that modules keep outside of values, such as search index definitions, which is not imported. Create them in the cluster';
const UNKNOWN_ORIGIN =
  'the file has databases above 15. If it is from a server of an undermoon cluster, clients know each of them by the next lower number; map them with --db';
const SCRIPTS =
  'the file has cached Lua scripts, which are not imported. If clients call EVALSHA without handling NOSCRIPT, load their scripts with SCRIPT LOAD on a proxy';
const AOF_BASE =
  'the file is the base of an append-only file; later writes in its .incr.aof files are not imported. To get them, start a server on the append-only file, and import from it';

/**
 * Reads the contents of an RDB file in batches; finish each before you request the next. It leaves out the proxies'
 * bookkeeping. A file that has some is from a cluster's server, whose databases from 16 up are the clients' from 15 up.
 * @param placement The rules of the cluster whose server wrote the file.
 * @throws Error if the file cannot be read, or is not a complete RDB file
 */
export async function* readRdbFile(
  path: string,
  placement: KeyPlacement,
): AsyncGenerator<Iterable<RdbFileItem>> {
  const chunks = createReadStream(path, { highWaterMark: CHUNK_BYTES });
  const file: FileState = { placement, origin: 'unknown', hasScripts: false };
  for await (const items of readRdbBatches(chunks)) yield translateItems(items, file);
}

/** A file has its databases in ascending order, so `BOOKKEEPING_DATABASE` shows its origin before that matters. */
interface FileState {
  readonly placement: KeyPlacement;
  origin: 'unknown' | 'cluster' | 'other';
  hasScripts: boolean;
}

function* translateItems(items: Iterable<RdbItem>, file: FileState): Generator<RdbFileItem> {
  for (const item of items) {
    if (item.type === 'function') yield item;
    if (item.type === 'module-data')
      yield { type: 'incomplete', cause: item.type, message: MODULE_DATA };
    if (item.type === 'field' && item.name === 'aof-base' && item.value === '1')
      yield { type: 'incomplete', cause: item.name, message: AOF_BASE };
    if (item.type === 'field' && item.name === 'ctime')
      yield { type: 'saved', time: 1000 * Number(item.value) };
    if (item.type === 'field' && item.name === 'lua' && !file.hasScripts) {
      file.hasScripts = true;
      yield { type: 'warning', message: SCRIPTS };
    }
    if (item.type !== 'key') continue;
    const { entry } = item;
    const name = entry.keyBytes.toString('latin1', entry.keyStart, entry.keyEnd);
    const isInternal = isInternalKey(name);
    if (isInternal && classifyInternalKey(entry.database, name) === 'bookkeeping') {
      if (entry.database === BOOKKEEPING_DATABASE) file.origin = 'cluster';
      if (name === RECORD_KEY) yield* listLeftovers(entry.string());
      if (entry.database === BOOKKEEPING_DATABASE && name.startsWith(TRANSACTION_PREFIX))
        yield { type: 'transaction', key: name, payload: entry.dump() };
      continue;
    }
    if (entry.database >= BOOKKEEPING_DATABASE && file.origin === 'unknown') {
      if (entry.database > BOOKKEEPING_DATABASE) yield { type: 'warning', message: UNKNOWN_ORIGIN };
      file.origin = 'other';
    }
    const database =
      (file.origin === 'cluster' ? toClientDatabase(entry.database) : null) ?? entry.database;
    const slot = file.placement.getKeySlot(entry.keyBytes, database, entry.keyStart, entry.keyEnd);
    yield { type: isInternal ? 'internal' : 'key', database, key: name, slot, entry };
  }
}

/** Converts a DUMP payload for a server of this format. On failure, returns an error message that names the latin1 key. */
export function buildRestorePayload(
  key: string,
  payload: Buffer,
  format: DumpFormat,
): Buffer | string {
  const result = convertDump(payload, format.rdbVersion, format.isListpackPadded);
  return 'payload' in result
    ? result.payload
    : describeUnsupportedValue(Buffer.from(key, 'latin1'), result.unsupported);
}

function listLeftovers(text: Buffer | null): RdbFileItem[] {
  const record = text && parseRecord(text.toString('latin1'));
  if (record === null) throw new Error(`${RECORD_KEY} is not a valid migration record`);
  return record
    .filter(({ state }) => state !== 'taken')
    .map(({ ranges }) => ({ type: 'leftovers', slots: ranges }));
}

/** Checks whether every server from Redis 7.0 on accepts a value, provided that it is well-formed. */
export function isPortableValue({ kind, typeSince, dumpBytes, isLast }: RdbEntry): boolean {
  return (
    isLast && kind !== 'module' && typeSince <= PORTABLE.rdbVersion && dumpBytes < PORTABLE.bytes
  );
}
