import type { Buffer } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { convertDump, readRdb } from '@undermoon/replication-stream';
import { latin1KeySlot, type SlotRanges } from '@undermoon/slots';
import { UNFINISHED_IMPORTS_KEY } from './cluster-keys.ts';
import type { DumpFormat } from './dump-format.ts';
import { parseRecord, RECORD_KEY, WITNESS_PREFIX } from './migration-record.ts';
import { parseNamespacedKey } from './namespaced-key.ts';
import { describeUnsupportedValue } from './write-translator.ts';

/** A key or a function library of an RDB file, or a warning about data that these items do not include. */
export type RdbFileItem =
  | {
      readonly type: 'key';
      /** The database that clients see the key in. */
      readonly database: number;
      /** The name that clients use. */
      readonly key: Buffer;
      /** The slot of the key as the file stores it. */
      readonly slot: number;
      /** Unix milliseconds, or -1 if the key does not expire. */
      readonly expiresAt: number;
      /** Returns the RESTORE payload for a server of this format, or an error message that names the key. */
      readonly toPayload: (format: DumpFormat) => Buffer | string;
    }
  /** Slots whose keys in this file are copies left by a slot migration. Another server owned them. Follows those keys. */
  | { readonly type: 'leftovers'; readonly slots: SlotRanges }
  | { readonly type: 'function'; readonly library: Buffer }
  | { readonly type: 'warning'; readonly message: string };

/** The keys of proxies that never have the only copy of any data, by database. */
const BOOKKEEPING_KEYS = [
  new RegExp(`^(?:${WITNESS_PREFIX}|undermoon:(?:reading|storing):|${UNFINISHED_IMPORTS_KEY}$)`),
  /^undermoon:(?:commit|reset)$/,
];

const MODULE_DATA =
  'the file has data that modules keep outside of values, such as search index definitions, which is not imported';
const AOF_BASE =
  'the file is the base of an append-only file; later writes in its .incr.aof files are not imported';

/**
 * Reads the contents of an RDB file in the form that RESTORE and FUNCTION LOAD accept. In a file of an undermoon
 * cluster, it returns the keys of emulated databases as clients see them, and leaves out the proxies' bookkeeping.
 * @throws Error if the file cannot be read, or is not a complete RDB file
 */
export async function* readRdbFile(path: string): AsyncGenerator<RdbFileItem> {
  for await (const item of readRdb(createReadStream(path))) {
    if (item.type === 'function') yield item;
    if (item.type === 'module-data') yield { type: 'warning', message: MODULE_DATA };
    if (item.type === 'field' && item.name === 'aof-base' && item.value === '1')
      yield { type: 'warning', message: AOF_BASE };
    if (item.type !== 'key') continue;
    const { database, expiresAt } = item.entry;
    const stored = item.entry.key();
    const name = stored.toString('latin1');
    if (database === 1 && name === RECORD_KEY) {
      yield* listLeftovers(item.entry.string());
      continue;
    }
    if (BOOKKEEPING_KEYS[database]?.test(name) === true) continue;
    const emulated = database === 0 ? parseNamespacedKey(name) : null;
    const key = stored.subarray(name.length - (emulated?.key ?? name).length);
    const payload = item.entry.dump();
    const toPayload = ({ rdbVersion, isListpackPadded }: DumpFormat): Buffer | string => {
      const result = convertDump(payload, rdbVersion, isListpackPadded);
      return 'payload' in result
        ? result.payload
        : describeUnsupportedValue(key, result.unsupported);
    };
    const slot = latin1KeySlot(name);
    yield {
      type: 'key',
      database: emulated?.database ?? database,
      key,
      slot,
      expiresAt,
      toPayload,
    };
  }
}

function listLeftovers(text: Buffer | null): RdbFileItem[] {
  const record = text && parseRecord(text.toString('latin1'));
  if (record === null) throw new Error(`${RECORD_KEY} is not a valid migration record`);
  return record
    .filter(({ state }) => state !== 'taken')
    .map(({ ranges }) => ({ type: 'leftovers', slots: ranges }));
}
