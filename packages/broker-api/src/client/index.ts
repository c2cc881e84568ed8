/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export type {
  BrokerCalls,
  BrokerClient,
  ClusterCalls,
  ClusterChange,
  EventsOptions,
  ForceOptions,
  NewCluster,
  ProxyCalls,
  TokenCalls,
  UserCalls,
  WatchOptions,
} from './broker-calls.ts';
export { createBrokerClient } from './broker-client.ts';
export { BrokerClientError } from './errors.ts';
export type { BrokerClientErrorCode, BrokerClientErrorDetail } from './errors.ts';
export type { BrokerClientOptions, BrokerHeaders, BrokerTransportOptions } from './options.ts';
export type { CallOptions, CallRoute, InputParts, RouteInput } from './route-calls.ts';
export type { AuditEntry } from '../contract/audit.ts';
export type {
  BackupCheck,
  BackupDamage,
  BackupReport,
  BackupStatus,
  BackupVerification,
} from '../contract/backups.ts';
export type {
  PromotedShard,
  RoleStatus,
  StandbyReport,
  StandbyShape,
  StandbyShard,
} from '../contract/standby.ts';
export type { ControlMember, ControlPlane, RunningBroker } from '../contract/broker.ts';
export type { ClusterInfo, SlowCommand } from '../contract/clusters.ts';
export type {
  AwaitedServer,
  BlockedFailover,
  FailoverOptions,
  MassFailure,
  ResourceCheck,
  SuspendedReporter,
} from '../contract/failures.ts';
export type { ClockOffset, LinkFindings } from '../contract/links.ts';
export type { ClientOutage, MetaSnapshot, MetaStore, StoredProxy } from '../contract/meta-store.ts';
export type { ClusterPlan } from '../contract/migrations.ts';
export type { NewProxy, ProxyReplies, RelayedReply, StopBlocker } from '../contract/proxies.ts';
export type {
  MasterLoad,
  RebalanceMetric,
  RebalancePlan,
  RebalanceQuery,
  RebalanceWarning,
  SlotLoad,
  SlotMove,
} from '../contract/rebalance.ts';
export type { TokenRole } from '../contract/route.ts';
export type {
  ClusterShape,
  FailureImpact,
  FatalHostPair,
  FaultTolerance,
  ServerChange,
  ShapePlan,
  ShapeRequest,
  ShapeStatus,
} from '../contract/shapes.ts';
export type {
  PlannedShard,
  ShardServer,
  StoredCluster,
  StoredShard,
} from '../contract/stored-cluster.ts';
export type {
  ReportedProblem,
  ServiceFailure,
  TimelineEvent,
  TimelineEventKind,
  TimelinePage,
  TimelineQuery,
  TimelineSeverity,
} from '../contract/timeline.ts';
export type { NewToken, TokenGrant, TokenInfo } from '../contract/tokens.ts';
export type {
  ProxyUserStatus,
  UserList,
  UserPayload,
  UserStatus,
  UserUpdate,
} from '../contract/users.ts';
export type { BrokerMonitor, MonitorHost, ProblemEvent } from '../monitor.ts';
export type { RouteResponse } from '../routes.ts';
