// For undermoon's own packages. These exports can change in any release.
export { classifyInternalKey, isInternalKey } from './import/cluster-keys.ts';
export { withoutIdempotence } from './ordering/command-rewrites.ts';
export { buildFormatProbe, detectDumpFormat } from './destination/dump-format.ts';
export type { DumpFormat } from './destination/dump-format.ts';
export {
  describeError,
  quoteKey,
  redactKeys,
  TRANSIENT_ERROR,
  UNAVAILABLE_ERROR,
} from './protocol/error-replies.ts';
export { FingerprintSet } from './import/fingerprints.ts';
export { KeyTable } from './import/key-table.ts';
export { createLeftOut } from './import/left-out.ts';
export { formatRecord, parseRecord } from './protocol/migration-record.ts';
export {
  decideTransaction,
  formatTransactionKey,
  IMPORT_TURN_KEY,
  TRANSACTION_PREFIX,
} from './protocol/transaction-record.ts';
export type { TransactionInfo, TransactionState } from './protocol/transaction-record.ts';
export type { MigrationRecord, RecordEntry } from './protocol/migration-record.ts';
export { hasSameElements, INTERNAL_KEYS_MAX, JOURNAL_BYTES_MAX } from './import/move-resolver.ts';
export { buildRestorePayload, isPortableValue } from './import/restore-payload.ts';
export { isNoopWrite } from './ordering/stream-effect.ts';
export { MARK_CHANNEL_PREFIX, TAGGED_COMMANDS, WITNESS_PREFIX } from '@undermoon/cluster-meta';
