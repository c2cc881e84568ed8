export { BROKER_STATUS, isBrokerErrorCode } from './codes.ts';
export type { BrokerErrorCode } from './codes.ts';
export { CONSOLE_TIME_HEADER } from './console.ts';
export type { BrokerConsole, ConsoleRequest, ConsoleResponse, ConsoleRoute } from './console.ts';
export { AUDIT_TEXT_LENGTH_MAX, auditEntrySchema } from './contract/audit.ts';
export type { AuditEntry, AuditQuery } from './contract/audit.ts';
export { BACKUP_DAMAGE_MAX } from './contract/backups.ts';
export type {
  BackupCheck,
  BackupDamage,
  BackupFindings,
  BackupReport,
  BackupStatus,
  BackupVerification,
  StoredBackup,
} from './contract/backups.ts';
export { controlMembersSchema, MEMBERS_ANNOTATION } from './contract/broker.ts';
export { CLOCK_OFFSET_MS_MIN, LINK_SOURCES_MAX } from './contract/links.ts';
export type { ClockOffset, LinkFindings } from './contract/links.ts';
export type {
  BrokerConfig,
  ControlMember,
  ControlPlane,
  EtcdSecurity,
  RunningBroker,
} from './contract/broker.ts';
export { fitsInMemory, getFreeBytes } from './contract/clusters.ts';
export type {
  ClusterInfo,
  ClusterMemory,
  ConfigChanges,
  SlowCommand,
} from './contract/clusters.ts';
export { BLOCKED_REASONS, parseMassFailure } from './contract/failures.ts';
export type {
  BlockedFailover,
  BlockedReason,
  BlockedReasonCode,
  ClusterRisk,
  FailoversPayload,
  HostRisk,
  MassFailure,
  ResourceCheck,
  SuspendedReporter,
} from './contract/failures.ts';
export {
  chooseMetaStoreVersion,
  DEFAULT_WEIGHT,
  getMetaStoreVersion,
  META_STORE_VERSIONS,
  metaStoreSchema,
  metaStoreToJson,
  redactMetaStore,
} from './contract/meta-store.ts';
export type {
  MetaSnapshot,
  MetaStore,
  ReportedFailure,
  ClientOutage,
  StoredProxy,
} from './contract/meta-store.ts';
export type {
  EpochRecovery,
  RestoreOptions,
  WatchChanges,
  WatchCursor,
} from './contract/metadata.ts';
export { dryRunResponseSchema } from './contract/migrations.ts';
export type { ClusterMigrations, ClusterPlan, MigrationStatus } from './contract/migrations.ts';
export { STATUS_COMMANDS } from './contract/proxies.ts';
export type { ProxyReplies, RelayedReply, ScrapeTarget } from './contract/proxies.ts';
export { REBALANCE_LIMITS } from './contract/rebalance.ts';
export type {
  MasterLoad,
  RebalanceMetric,
  RebalancePlan,
  RebalanceQuery,
  RebalanceWarning,
  SlotLoad,
  SlotMove,
} from './contract/rebalance.ts';
export type {
  ClusterShape,
  FailureImpact,
  FatalHostPair,
  FaultTolerance,
  ServerChange,
  ShapePlan,
  ShapeRequest,
  ShapeStatus,
} from './contract/shapes.ts';
export { formatShape } from './contract/shapes.ts';
export { includesRole, TOKEN_ROLES } from './contract/route.ts';
export type {
  BrokerMethod,
  BrokerRoute,
  RouteAccess,
  RouteContract,
  RouteTag,
  TokenRole,
} from './contract/route.ts';
export {
  getMaster,
  isIdle,
  listIdleProxies,
  PROXY_SERVERS_MAX,
  REPLICAS_MAX,
  SHARD_SERVERS_MAX,
  UNTRACKED_RECORD,
} from './contract/stored-cluster.ts';
export type {
  PlannedShard,
  ShardRecord,
  ShardServer,
  StoredCluster,
  StoredMigration,
  StoredShard,
} from './contract/stored-cluster.ts';
export type { BrokerMonitor, MonitorHost, ProblemEvent } from './monitor.ts';
export { getProblemKey, TIMELINE_EVENT_KINDS, TIMELINE_EVENTS_MAX } from './contract/timeline.ts';
export type {
  ReportedProblem,
  ServiceFailure,
  TimelineEvent,
  TimelineEventKind,
  TimelinePage,
  TimelineProblem,
  TimelineQuery,
  TimelineSeverity,
} from './contract/timeline.ts';
export { TOKEN_NAME_RULE, tokenGrantSchema } from './contract/tokens.ts';
export type { StoredToken, TokenGrant, TokenInfo } from './contract/tokens.ts';
export type {
  ProxyUserStatus,
  UserList,
  UserPayload,
  UserStatus,
  UserUpdate,
} from './contract/users.ts';
export { openApiDocument } from './openapi.ts';
export { BROKER_ADDRESS_FORMS, parseBrokerAddress } from './payloads/broker-address.ts';
export type { Defaulted } from './payloads/codecs.ts';
export { encodePayload } from './payloads/encode-payload.ts';
export { errorBodySchema } from './payloads/error-body.ts';
export type { ErrorBody } from './payloads/error-body.ts';
export { parsePayload, parsePayloadText } from './payloads/parse-payload.ts';
export type { PayloadError, PayloadOutcome } from './payloads/parse-payload.ts';
export { epochSchema } from './payloads/primitives.ts';
export type { Page } from './payloads/primitives.ts';
export type { WireObject } from './payloads/wire-object.ts';
export {
  API_PREFIX,
  BROKER_ROUTES,
  MASS_FAILURE_HEADER,
  PAGE_SIZE,
  parseRequest,
  REPORTER_HEADER,
  routePath,
} from './routes.ts';
export type {
  BrokerContract,
  BrokerRouteName,
  RequestError,
  RequestParts,
  RouteRequest,
  RouteResponse,
} from './routes.ts';
export { listIrreplaceableHosts } from './irreplaceable-hosts.ts';
