// For undermoon's own packages. These exports can change in any release.
export { classifyInternalKey, isInternalKey, UNFINISHED_IMPORTS_KEY } from './cluster-keys.ts';
export { withoutIdempotence } from './command-rewrites.ts';
export { buildFormatProbe, detectDumpFormat } from './dump-format.ts';
export type { DumpFormat } from './dump-format.ts';
export {
  describeError,
  quoteKey,
  redactKeys,
  TRANSIENT_ERROR,
  UNAVAILABLE_ERROR,
} from './error-replies.ts';
export { KeyTable } from './key-table.ts';
export { createLeftOut } from './left-out.ts';
export { formatRecord, parseRecord, RECORD_KEY, WITNESS_PREFIX } from './migration-record.ts';
export type { MigrationRecord, RecordEntry } from './migration-record.ts';
export { hasSameElements, INTERNAL_KEYS_MAX, JOURNAL_BYTES_MAX } from './move-resolver.ts';
export { buildRestorePayload, isPortableValue, readRdbFile } from './rdb-file.ts';
export type { RdbFileItem } from './rdb-file.ts';
export { MARK_CHANNEL_PREFIX } from './source-tail.ts';
export { isNoopWrite, NOOP_WRITE } from './stream-effect.ts';
export { TAGGED_COMMANDS } from './tagged-commands.ts';
