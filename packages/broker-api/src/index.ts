/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { BROKER_STATUS } from './codes.ts';
export type { BrokerErrorCode } from './codes.ts';
export type { BrokerConsole, ConsoleRequest, ConsoleResponse, ConsoleRoute } from './console.ts';
export type { AuditEntry, AuditQuery } from './contract/audit.ts';
export type {
  BackupCheck,
  BackupDamage,
  BackupFindings,
  BackupReport,
  BackupStatus,
  BackupVerification,
  StoredBackup,
} from './contract/backups.ts';
export type {
  PromotedShard,
  RoleStatus,
  StandbyReport,
  StandbyShape,
  StandbyShard,
  StoredStandby,
} from './contract/standby.ts';
export type {
  BrokerConfig,
  ControlMember,
  ControlPlane,
  EtcdSecurity,
  RunningBroker,
} from './contract/broker.ts';
export type {
  ClusterInfo,
  ClusterMemory,
  ConfigChanges,
  SlowCommand,
} from './contract/clusters.ts';
export type {
  AwaitedServer,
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
export type { ClockOffset, LinkFindings } from './contract/links.ts';
export { metaStoreSchema, metaStoreToJson } from './contract/meta-store.ts';
export type {
  ClientOutage,
  MetaSnapshot,
  MetaStore,
  ReportedFailure,
  StoredProxy,
} from './contract/meta-store.ts';
export type {
  EpochRecovery,
  RestoreOptions,
  WatchChanges,
  WatchCursor,
} from './contract/metadata.ts';
export type { ClusterMigrations, ClusterPlan, MigrationStatus } from './contract/migrations.ts';
export type { ProxyReplies, RelayedReply, ScrapeTarget, StopBlocker } from './contract/proxies.ts';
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
  BrokerMethod,
  BrokerRoute,
  RouteAccess,
  RouteContract,
  RouteTag,
  TokenRole,
} from './contract/route.ts';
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
export type {
  PlannedShard,
  ShardRecord,
  ShardServer,
  StoredCluster,
  StoredMigration,
  StoredShard,
} from './contract/stored-cluster.ts';
export { TIMELINE_EVENT_KINDS } from './contract/timeline.ts';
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
export type { StoredToken, TokenGrant, TokenInfo } from './contract/tokens.ts';
export type {
  ProxyUserStatus,
  UserList,
  UserPayload,
  UserStatus,
  UserUpdate,
} from './contract/users.ts';
export type { BrokerMonitor, MonitorHost, ProblemEvent } from './monitor.ts';
export { openApiDocument } from './openapi.ts';
export type { Defaulted } from './payloads/codecs.ts';
export { encodePayload } from './payloads/encode-payload.ts';
export type { ErrorBody } from './payloads/error-body.ts';
export { parsePayload } from './payloads/parse-payload.ts';
export type { PayloadError, PayloadOutcome } from './payloads/parse-payload.ts';
export type { Page } from './payloads/primitives.ts';
export type { WireObject } from './payloads/wire-object.ts';
export { BROKER_ROUTES, parseRequest, routePath } from './routes.ts';
export type {
  BrokerContract,
  BrokerRouteName,
  RequestError,
  RequestParts,
  RouteRequest,
  RouteResponse,
} from './routes.ts';
export { BLOCKED_REASONS } from './contract/failures.ts';
export { TOKEN_ROLES } from './contract/route.ts';
