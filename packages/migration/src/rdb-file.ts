import type { Buffer } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { convertDump, readRdb } from '@undermoon/replication-stream';
import { describeUnsupportedValue } from './write-translator.ts';

/** A key or a function library of an RDB file. */
export type RdbFileItem =
  | {
      readonly type: 'key';
      readonly database: number;
      readonly key: Buffer;
      /** Unix milliseconds, or -1 if the key does not expire. */
      readonly expiresAt: number;
      /** Returns the RESTORE payload for a server of this RDB version, or an error message that names the key. */
      readonly toPayload: (rdbVersion: number) => Buffer | string;
    }
  | { readonly type: 'function'; readonly library: Buffer };

/**
 * Reads the contents of an RDB file in the form that RESTORE and FUNCTION LOAD accept.
 * @throws Error if the file cannot be read, or is not a complete RDB file
 */
export async function* readRdbFile(path: string): AsyncGenerator<RdbFileItem> {
  for await (const item of readRdb(createReadStream(path))) {
    if (item.type === 'function') {
      yield item;
      continue;
    }
    const { database, expiresAt } = item.entry;
    const [key, payload] = [item.entry.key(), item.entry.dump()];
    const toPayload = (rdbVersion: number): Buffer | string => {
      const result = convertDump(payload, rdbVersion);
      return 'payload' in result
        ? result.payload
        : describeUnsupportedValue(key, result.unsupported);
    };
    yield { type: 'key', database, key, expiresAt, toPayload };
  }
}
