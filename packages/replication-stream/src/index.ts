/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { readChanges } from './shell/read-changes.ts';
export type { ChangeFeed } from './shell/read-changes.ts';
export type { ChangeFeedOptions } from './change-options.ts';
export type {
  Change,
  ChangePosition,
  DisconnectedChange,
  FunctionChange,
  KeyChange,
  ReadyChange,
  SnapshotChange,
  WriteChange,
  WriteCommand,
} from './core/change.ts';
export { openReplicationStream } from './shell/replication-stream.ts';
export type { ReplicationStream } from './shell/replication-stream.ts';
export type { ReplicationStreamOptions } from './options.ts';
export type { ReplicationHandlers, ReplicationLimits } from './core/session-options.ts';
export type { ReplicationPosition, ReplicationStart } from './core/handshake.ts';
export { convertDump, mayNeedConversion } from './core/convert-dump.ts';
export type { DumpConversion } from './core/convert-dump.ts';
export { buildDump, readDumpElements } from './core/dump-elements.ts';
export type { DumpElements } from './core/dump-elements.ts';
export { RdbWriter } from './core/rdb-writer.ts';
export { readRdb, readRdbBatches } from './core/read-rdb.ts';
export type { RdbItem } from './core/read-rdb.ts';
export { DumpFooter } from './core/rdb-entry.ts';
export type { RdbEntry } from './core/rdb-entry.ts';
export type { ValueKind } from './core/rdb-format.ts';
export type { CommandKind, ReplicatedCommand } from './core/replicated-command.ts';
export { ReplicationError } from './core/errors.ts';
export type { ReplicationErrorCode } from './core/errors.ts';
