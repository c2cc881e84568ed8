export { DEFAULT_CLUSTER_CONFIG, isSuperseded } from './cluster-config.ts';
export type {
  ClusterConfig,
  ClusterRole,
  CompressionStrategy,
  Durability,
  MigrationConfig,
} from './cluster-config.ts';
export {
  applyConfigField,
  CLUSTER_SETTINGS,
  clusterConfigFields,
  DURABILITIES,
  findConfigField,
  resetConfigField,
} from './cluster-config-fields.ts';
export type { ConfigField } from './cluster-config-fields.ts';
export { parseClusterName } from './cluster-name.ts';
export type { ClusterName } from './cluster-name.ts';
export type {
  ClusterMeta,
  ListedMember,
  ListedReplica,
  PeerMeta,
  ProxyMeta,
  ReplicaAddress,
} from './cluster.ts';
export { describeNewerData, pickUnknownFields, UnknownFields } from './newer-release.ts';
export { parseConfigFields } from './stored-config.ts';
export { MEMBER_STATES } from './cluster.ts';
export type { SpareAssignment } from './umctl/heartbeat.ts';
export { createMemberView } from './member-meta.ts';
export {
  DEFAULT_FAILURE_TIMEOUT_MS,
  DEFAULT_REPLACEMENT_DELAY_MS,
  deriveDeadlines,
  hasServerFailed,
  type Deadlines,
} from './deadlines.ts';
export {
  CLIENT_PORTS,
  CLUSTER_DEFAULTS,
  deriveRedisSettings,
  formatRedisConfig,
  formatRedisFlags,
  HOST_PORTS,
  KUBERNETES_PROXY_PORT,
  VALKEY_IMAGE,
  VALKEY_VERSION,
  type ClientPort,
  type RedisProfile,
} from './deployed-host.ts';
export { REDIS_WRAPPER } from './redis-wrapper.ts';
export {
  deriveSyncSettings,
  recommendSyncSettings,
  resolveRedisSettings,
  BACKLOG_SETTING,
  chooseBacklog,
  type StoredRedisSettings,
} from './sync-settings.ts';
export { EPOCH_ZERO, nextEpoch, parseEpoch } from './epoch.ts';
export type { Epoch } from './epoch.ts';
export { CLUSTER_CONFIG_CODEC } from './json/cluster-config.ts';
export {
  CLUSTER_CODEC,
  MIGRATION_TASK_CODEC,
  NODE_CODEC,
  parseProxyJson,
  PROXY_CODEC,
  proxyToJson,
} from './json/documents.ts';
export { isJsonObject, JSON_SCHEMAS, readJson } from './json/form.ts';
export type { JsonCodec, JsonOutcome, JsonSchema } from './json/form.ts';
export { TAGGED_SLOTS_CODEC } from './json/tagged-slots.ts';
export { getControlAddress, getControlPort, getControlTarget } from './control-address.ts';
export type { ControlTarget } from './control-address.ts';
export { NO_TAG } from './migration.ts';
export type { MigrationMeta, MigrationTag, MigrationTask, TaggedSlots } from './migration.ts';
export { getAddressHost, joinHostPort, parseNodeAddress, getAddressPort } from './node-address.ts';
export type { NodeAddress } from './node-address.ts';
export { isShardMaster, SHARD_ID_MAX } from './node.ts';
export type { NodeMeta, ReplPeer, Role } from './node.ts';
export {
  type OutputLimit,
  type OutputLimits,
  parseClientMemoryLimit,
  parseMemorySize,
  parseOutputLimits,
  parseRequestLimit,
  splitOutputLimits,
} from './client-limits.ts';
export {
  findLockReason,
  checkRedisSettingValue,
  findRedisSettingName,
  findRedisSettingScope,
  findServerValue,
  formatLockedSettings,
  formatRedisSettingProblems,
  mergeRedisSetting,
  OUTPUT_LIMIT_SETTING,
  REDIS_FIELD_PREFIX,
  REDIS_SETTING_NAMES,
  REDIS_UNSET_FIELD,
} from './redis-settings.ts';
export type { RedisSettingProblem, RedisSettings } from './redis-settings.ts';
export {
  getBrokerLeaseMs,
  getLaggingLossSeconds,
  getReplicaRunId,
  getReplicaState,
  getSyncState,
  UNTRACKED,
} from './shard-sync.ts';
export type {
  InSyncReplica,
  ShardSync,
  SyncProposal,
  SyncRequest,
  SyncState,
  Witness,
  WitnessedMaster,
} from './shard-sync.ts';
export { SHARD_SYNC_CODEC, SYNC_REQUEST_CODEC } from './json/shard-sync.ts';
export { encodeHeartbeat, HEARTBEAT_WATCH_MS, parseHeartbeat } from './umctl/heartbeat.ts';
export type { Heartbeat, ServerHealth } from './umctl/heartbeat.ts';
export type { AddressSlots, ReplEntry, SetCluster, SetRepl } from './umctl/commands.ts';
export {
  compareMarkers,
  findBackendInfo,
  parseInfoRepl,
  writeInfoRepl,
} from './umctl/info-repl.ts';
export type {
  BackendInfo,
  BackendStatus,
  ServerCondition,
  CommitMarker,
  ServingMode,
} from './umctl/info-repl.ts';
export {
  findResumableRange,
  hasReached,
  listReplicationIds,
  parseHistory,
  parsePosition,
} from './replication-history.ts';
export type { InfoFields, ReplicationHistory, ReplicationPosition } from './replication-history.ts';
export {
  BOOKKEEPING_KEYS,
  COMMIT_KEY,
  COPY_PREFIX,
  FORMAT_PROBE_PREFIX,
  IMPORT_RECORDS_KEY,
  MARK_CHANNEL_PREFIX,
  OWNER_KEY,
  RECORD_KEY,
  RESERVED_KEY_PREFIX,
  RESET_KEY,
  STANDBY_KEY,
  TAGGED_COMMANDS,
  TRANSACTION_COUNTER,
  UNFINISHED_IMPORTS_KEY,
  WITNESS_PREFIX,
} from './reserved-names.ts';
export { DEFAULT_UMCTL_LIMITS } from './umctl/limits.ts';
export type { UmctlLimits } from './umctl/limits.ts';
export { encodeMigrationTask, parseMigrationTask } from './umctl/migration-task.ts';
export { estimateCopiedFraction, NO_PROGRESS } from './umctl/migration-progress.ts';
export type { MigrationProgress } from './umctl/migration-progress.ts';
export {
  encodeSlowEntries,
  parseSlowEntries,
  REDACTED_ARGUMENT,
  type SlowEntry,
} from './umctl/slow-entries.ts';
export { parseNodeSlots } from './umctl/node-slots.ts';
export type { NodeSlotsReply } from './umctl/node-slots.ts';
export {
  encodeProxyReport,
  LATENCY_BOUNDS_MS,
  parseProxyReport,
  RECENT_SECONDS,
} from './umctl/proxy-report.ts';
export type {
  BackendTraffic,
  CommandWait,
  StuckTransaction,
  UnfitServer,
  TransactionStats,
  DirectChange,
  FullSync,
  ErrorClass,
  LatencyHistogram,
  ProxyReport,
  RecentCount,
  ServerReport,
  ServerState,
  ServerUsage,
} from './umctl/proxy-report.ts';
export {
  findMisfit,
  findServerMisfit,
  getReleaseKey,
  type ServerProfile,
} from './umctl/server-fit.ts';
export {
  adviseOnExistingData,
  describeExistingData,
  encodeExistingData,
  type ExistingData,
  isOccupied,
  parseExistingData,
} from './umctl/existing-data.ts';
export { formatRelease, hasVectorWrites, parseServerUsage } from './umctl/server-usage.ts';
export { buildSetCluster, buildSetRepl } from './umctl/build-commands.ts';
export type { CommandOptions } from './umctl/build-commands.ts';
export { encodeSetCluster, parseSetCluster } from './umctl/set-cluster.ts';
export { encodeSetRepl, parseSetRepl } from './umctl/set-repl.ts';
export {
  encodeSlotMemoryStep,
  encodeSlotTraffic,
  parseSlotMemoryStep,
  parseSlotTraffic,
  toSlotValues,
} from './umctl/slot-stats.ts';
export type { SlotMemoryStep, SlotTraffic, SlotValues } from './umctl/slot-stats.ts';
export type { UmctlErrorCode } from './umctl/arg-cursor.ts';
export { applyUserChange, diffUsers, isSameUser, NO_USERS, USER_LIMITS } from './users.ts';
export type {
  ClusterUser,
  DocumentUsers,
  UserChange,
  UserRequest,
  UserSet,
  UsersInfo,
} from './users.ts';
export {
  DOCUMENT_USERS_CODEC,
  encodeUserSet,
  encodeUsersInfo,
  parseUserSet,
  parseUsersInfo,
  USER_CODEC,
  USER_REQUEST_CODEC,
} from './json/users.ts';
export {
  encodeKeyReport,
  HEAT_BUCKET_COUNT,
  KEY_SCAN_MS_MAX,
  mergeKeyMemory,
  mergeKeyTraffic,
  parseKeyReport,
} from './json/key-report.ts';
export type {
  AccessRates,
  BigKey,
  HotKey,
  KeyMemory,
  KeyName,
  KeyPrefix,
  KeyReport,
  KeyTraffic,
  KeyUsage,
  PrefixMemory,
  PrefixTraffic,
  UserMemory,
  UserTraffic,
} from './json/key-report.ts';
export { encodeSpreadReport, parseSpreadReport } from './json/spread-report.ts';
export type { CopiedKey, SpreadReport, SpreadScript } from './json/spread-report.ts';
export {
  describeFileShortage,
  describeLink,
  describeLinkTarget,
  encodeLinkCheck,
  encodeLinkTargets,
  estimateClockOffset,
  findLinkFaults,
  LINK_REPORT_CODEC,
  LINK_TARGETS_CODEC,
  LINK_CHECK_MS_MAX,
  LINKS_MAX,
  LinkTracker,
  parseLinkCheck,
  parseLinkTargets,
  toLinkError,
  toLinkTarget,
  type BrokenLink,
  type LinkCheck,
  type LinkEnds,
  type LinkError,
  type LinkFault,
  type LinkPort,
  type LinkReport,
  type LinkResult,
  type LinkSource,
  type LinkTarget,
} from './links.ts';
export {
  encodeProbeReply,
  explainForeignReply,
  isUnknownSubcommand,
  parseProbeReply,
  PROBE_COMMAND,
  PROBE_WAIT_MS,
} from './umctl/service-probe.ts';
export type { ProbedBackend, ProbeReply } from './umctl/service-probe.ts';
export type { PrefixChange } from './cluster-config.ts';
export {
  DEFAULT_KEY_PREFIXES,
  findPrefixProblem,
  formatPrefixChange,
  formatPrefixes,
  getKeyPlacement,
  listMovingPrefixes,
  parsePrefixes,
} from './key-prefixes.ts';
export {
  encodePrefixStep,
  encodePrefixStepResult,
  parsePrefixStep,
  parsePrefixStepResult,
} from './umctl/prefix-step.ts';
export type { PrefixStep, PrefixStepResult, SettledMaster } from './umctl/prefix-step.ts';
