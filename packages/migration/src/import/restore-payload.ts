import { Buffer } from 'node:buffer';
import { convertDump, type RdbEntry } from '@undermoon/replication-stream';
import type { DumpFormat } from '../destination/dump-format.ts';
import { describeUnsupportedValue } from '../destination/write-translator.ts';

/** The RDB version of Redis 7.0, and the lowest possible `proto-max-bulk-len`. */
const PORTABLE = { rdbVersion: 10, bytes: 1024 * 1024 };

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

/** Checks whether every server from Redis 7.0 on accepts a value, provided that it is well-formed. */
export function isPortableValue({ kind, typeSince, dumpBytes, isLast }: RdbEntry): boolean {
  return (
    isLast && kind !== 'module' && typeSince <= PORTABLE.rdbVersion && dumpBytes < PORTABLE.bytes
  );
}
