export type {
  FinishOptions,
  TransferErrorCode,
  TransferLimits,
  TransferProgress,
  TransferSpeed,
} from './transfer-types.ts';
export { classifyInternalKey, isInternalKey, UNFINISHED_IMPORTS_KEY } from './cluster-keys.ts';
export type { ClientKey, InternalKeyKind } from './cluster-keys.ts';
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
export { KeyOwner, KeyOwners } from './key-owners.ts';
export type { KeyDecision, KeyWrite } from './key-owners.ts';
export { KeyTable } from './key-table.ts';
export { createLeftOut } from './left-out.ts';
export type { LeftOut } from './left-out.ts';
export {
  hasSameElements,
  INTERNAL_KEYS_MAX,
  JOURNAL_BYTES_MAX,
  MoveResolver,
} from './move-resolver.ts';
export type { DumpedValue, InternalKey, Resolution, ResolvedKey } from './move-resolver.ts';
export { formatRecord, parseRecord, RECORD_KEY, WITNESS_PREFIX } from './migration-record.ts';
export type { MigrationRecord, RecordEntry } from './migration-record.ts';
export { buildRestorePayload, isPortableValue, readRdbFile } from './rdb-file.ts';
export type { RdbFileItem } from './rdb-file.ts';
export type { TransferEndpoint } from './server-link.ts';
export { startShardTransfer } from './shard-transfer.ts';
export type { ShardTransferOptions } from './shard-transfer.ts';
export { SharedSource } from './shared-source.ts';
export { startSlotTransfer } from './slot-transfer.ts';
export type { SlotTransfer, SlotTransferOptions } from './slot-transfer.ts';
export { MARK_CHANNEL_PREFIX } from './source-tail.ts';
export { NOOP_WRITE } from './stream-effect.ts';
export { sweepSlots } from './sweep-slots.ts';
export type { SlotSweep, SweepErrorCode, SweepOptions } from './sweep-slots.ts';
export { TAGGED_COMMANDS } from './tagged-commands.ts';
