/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { BackupError } from './errors.ts';
export type { BackupErrorCode } from './errors.ts';
export type { LeftOut } from '@undermoon/migration';
export type { ObjectStore } from './store/object-store.ts';
export { createS3Store } from './store/s3-store.ts';
export type { S3StoreOptions } from './store/s3-store.ts';
export type { S3Credentials } from './store/s3-credentials.ts';
export type { ArchiveOptions } from './archive/archive.ts';
export type { Mark } from './archive/layout.ts';
export { listBackups } from './archive/periods.ts';
export type { BackupList, Gap, Period, RestorablePeriod } from './archive/periods.ts';
export { describeBreak } from './archive/breaks.ts';
export type { Break } from './archive/breaks.ts';
export type { KeyCount } from './archive/key-counts.ts';
export type { NewerData, PointCaveats, PointOptions } from './archive/select-point.ts';
export type { Progress } from './progress.ts';
export { initBackup } from './archiver/cluster-archive.ts';
export type { InitBackupOptions, InitBackupResult } from './archiver/cluster-archive.ts';
export type { SnapshotSource } from './archiver/decisions.ts';
export { runBackup, takeSnapshot } from './archiver/run-backup.ts';
export type { BackupOptions, RunBackupOptions, SnapshotOptions } from './archiver/run-backup.ts';
export type { UserChange } from './restore/archived-config.ts';
export { exportBackup, planExport } from './restore/export-backup.ts';
export type { ExportOptions, ExportReport } from './restore/export-backup.ts';
export type { ExtractOptions, ExtractReport } from './restore/extract.ts';
export type { KeyFilterOptions } from './archive/key-filter.ts';
export type { DatabasePlan, ExportPlan, RestorePlan } from './restore/plan.ts';
export { planRestore, restoreBackup } from './restore/restore-backup.ts';
export type { RestoreOptions, RestoreReport } from './restore/restore-backup.ts';
export type { ScratchOptions } from './replay/scratch-server.ts';
export { searchLog } from './search/search-log.ts';
export type { LogEntry, SearchOptions } from './search/search-log.ts';
export { WriteSummary } from './search/write-summary.ts';
export type { WritesPerSecond } from './search/write-summary.ts';
export type { LogFilter } from './search/write-filter.ts';
export type { PositionOptions } from './search/select-before.ts';
export { verifyBackup } from './verify/verify-backup.ts';
export type { VerifyOptions, VerifyProblem, VerifyReport } from './verify/verify-backup.ts';
export { recordVerification } from './verify/record-verification.ts';
export type { RecordVerificationOptions } from './verify/record-verification.ts';
export type { MasterComparison, MasterDifference } from './verify/compare-masters.ts';
export { importData } from './import/import-data.ts';
export type { ImportEvent, ImportOptions, ImportReport } from './import/import-data.ts';
export type {
  CommonImportOptions,
  ConflictPolicy,
  DatabaseMap,
  DuplicatePolicy,
  ExtraPolicy,
} from './import/import-options.ts';
export { importRdbFile } from './import/import-rdb-file.ts';
export type { RdbImportOptions } from './import/import-rdb-file.ts';
export type { ImportProgress } from './import/import-session.ts';
export type { RdbImportReport } from './import/rdb-loader.ts';
export type { MasterMemory } from './import/target-memory.ts';
export type { FencedServer } from './import/source-writes.ts';
export { undoCutOver } from './import/undo-cut-over.ts';
export type { UndoCutOverOptions, UndoCutOverReport } from './import/undo-cut-over.ts';
export { verifyImport } from './import/verify-import.ts';
export type {
  KeyDifference,
  VerifyImportOptions,
  VerifyImportReport,
} from './import/verify-import.ts';
export { runStandby } from './standby/run-standby.ts';
export type { RunStandbyOptions, StandbyResult } from './standby/run-standby.ts';
export { getStandby, promoteStandby } from './standby/promote.ts';
export type { PromoteOptions } from './standby/promote.ts';
export type { WaitOptions } from './standby/wait-until.ts';
export { demoteCluster, enableStandby, undoDemotion } from './standby/demote.ts';
export type { DemoteOptions, EnableStandbyOptions, UndoDemotionOptions } from './standby/demote.ts';
export { previewFailback } from './standby/failback.ts';
export type { FailbackOptions, FailbackPreview } from './standby/failback.ts';
