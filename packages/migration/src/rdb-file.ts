import type { Buffer } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { convertDump, readRdb } from '@undermoon/replication-stream';
import type { DumpFormat } from './dump-format.ts';
import { describeUnsupportedValue } from './write-translator.ts';

/** A key or a function library of an RDB file, or a warning about data that these items do not include. */
export type RdbFileItem =
  | {
      readonly type: 'key';
      readonly database: number;
      readonly key: Buffer;
      /** Unix milliseconds, or -1 if the key does not expire. */
      readonly expiresAt: number;
      /** Returns the RESTORE payload for a server of this format, or an error message that names the key. */
      readonly toPayload: (format: DumpFormat) => Buffer | string;
    }
  | { readonly type: 'function'; readonly library: Buffer }
  | { readonly type: 'warning'; readonly message: string };

const MODULE_DATA =
  'the file has data that modules keep outside of values, such as search index definitions, which is not imported';
const AOF_BASE =
  'the file is the base of an append-only file; later writes in its .incr.aof files are not imported';

/**
 * Reads the contents of an RDB file in the form that RESTORE and FUNCTION LOAD accept.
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
    const [key, payload] = [item.entry.key(), item.entry.dump()];
    const toPayload = ({ rdbVersion, isListpackPadded }: DumpFormat): Buffer | string => {
      const result = convertDump(payload, rdbVersion, isListpackPadded);
      return 'payload' in result
        ? result.payload
        : describeUnsupportedValue(key, result.unsupported);
    };
    yield { type: 'key', database, key, expiresAt, toPayload };
  }
}
