/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export type { Action, ActionFields, ActionPlan, ActionResult } from './actions/action.ts';
export { planAction } from './actions/plan-action.ts';
export { createClusterAccess } from './cluster-access.ts';
export type { AccessOptions, ClusterAccess, ClusterCredentials } from './cluster-access.ts';
export { createCluster, previewCreation } from './clusters/create-cluster.ts';
export type { CreateClusterOptions, CreatedCluster } from './clusters/create-cluster.ts';
export {
  convertCluster,
  planRebalance,
  previewScaling,
  rebalanceCluster,
  scaleCluster,
} from './clusters/scale-cluster.ts';
export type {
  RebalanceOptions,
  RebalancePlanOptions,
  ScaleOptions,
  ScalingOptions,
  ScalingResult,
} from './clusters/scale-cluster.ts';
export { changeSettings, listSettings, planSettings } from './clusters/settings.ts';
export type {
  SettingsOptions,
  SettingsPlan,
  SettingsResult,
  SettingStatus,
} from './clusters/settings.ts';
export type { ShapeOptions } from './clusters/shape-request.ts';
export { upgradeCluster } from './clusters/upgrade-cluster.ts';
export type { UpgradeEvent, UpgradeOptions } from './clusters/upgrade-cluster.ts';
export { deleteUser, setUser } from './clusters/users.ts';
export type { SetUserOptions, UserChangeResult, UserOptions } from './clusters/users.ts';
export type { AdminOptions, BrokerLogin, ClusterOptions, ProxyOptions } from './context.ts';
export type { Bundle } from './doctor/bundle.ts';
export { diagnose } from './doctor/diagnose.ts';
export type { CheckResult, Diagnosis } from './doctor/diagnose.ts';
export { AdminError } from './errors.ts';
export type { AdminErrorCode } from './errors.ts';
export { findIncidents } from './incidents/find-incidents.ts';
export type { Incident, IncidentEffect, ShardOutage } from './incidents/incident.ts';
export { getKeyStats } from './keys/key-stats.ts';
export type { KeyStats, KeyStatsOptions, LocatedHotKey } from './keys/key-stats.ts';
export type { ProxyFailure } from './keys/query-proxies.ts';
export { getSlowLog } from './keys/slow-log.ts';
export type { SlowLog, SlowLogEntry, SlowLogOptions } from './keys/slow-log.ts';
export { getMigrations } from './migrations/follow-migrations.ts';
export type {
  MigrationList,
  MigrationStatus,
  ScalingEvent,
} from './migrations/follow-migrations.ts';
export type { MigrationProgress } from './migrations/migration-progress.ts';
export { createBrokerMonitor } from './monitor/broker-monitor.ts';
export type { PolledView, ViewListener } from './monitor/broker-monitor.ts';
export { ClusterMonitor } from './monitor/cluster-monitor.ts';
export type { MonitorOptions } from './monitor/cluster-monitor.ts';
export type { Credentials, NodeAccess } from './node-probe.ts';
export { listProxies, warnOfLastSpare } from './proxies/list-proxies.ts';
export type { ProxyInfo, ProxyState } from './proxies/list-proxies.ts';
export { assignProxy, registerProxy, removeProxy } from './proxies/register-proxy.ts';
export type { RegisteredProxy, RegisterProxyOptions } from './proxies/register-proxy.ts';
export {
  balanceMasters,
  drainProxy,
  failOverProxy,
  recoverMetadata,
  undrainProxy,
} from './proxies/role-changes.ts';
export type {
  DrainOptions,
  FailoverOptions,
  FailoverResult,
  ForceOption,
  RecoveryResult,
} from './proxies/role-changes.ts';
export type { NodeMigration } from './slot-ranges.ts';
export { findBrokerOutage } from './status/broker-outage.ts';
export type { BrokerOutage, BrokerOutageOptions } from './status/broker-outage.ts';
export type { ClusterChange, ClusterEvent, ClusterEvents } from './status/cluster-events.ts';
export type { ProxyRates, Rates } from './status/collect/rates.ts';
export { surveyProxies } from './status/collect/survey-proxies.ts';
export type {
  SurveyedProxy,
  SurveyedServer,
  SurveyOptions,
} from './status/collect/survey-proxies.ts';
export { getStatus } from './status/get-status.ts';
export type { ClusterStatus, Status, StatusOptions } from './status/get-status.ts';
export type { ProxyHealth } from './status/judge/conditions.ts';
export { findBlocker } from './status/judge/health.ts';
export type { ClusterHealth, Exemptions, JudgedView } from './status/judge/health.ts';
export { findMargin } from './status/judge/margin.ts';
export type { ComponentMargin, Margin } from './status/judge/margin.ts';
export { findProblems } from './status/judge/problems.ts';
export type {
  ClusterService,
  Service,
  ServiceState,
  ShardService,
} from './status/judge/service.ts';
export type { CheckName, ProblemCode, Severity } from './status/problem-codes.ts';
export type { Problem } from './status/problem.ts';
export type {
  CertificateStatus,
  DataLoss,
  Deployment,
  NodeStatus,
  PlannedWork,
  ProxyStatus,
  Replication,
  RunningMigration,
  ShapeInfo,
  Snapshot,
} from './status/snapshot.ts';
export type {
  ClusterSummary,
  ClusterView,
  ErrorRate,
  MigrationView,
  MonitorView,
  ObservedView,
  ShardMember,
  ShardView,
  Traffic,
} from './status/view.ts';
export { watchCluster } from './status/watch-cluster.ts';
export type { WatchClusterOptions } from './status/watch-cluster.ts';
export type { UpstreamProxyOptions } from './upstream-proxy.ts';
export { changeKeyPrefixes, listKeyPrefixes, planKeyPrefixes } from './clusters/key-prefixes.ts';
export type { PrefixOptions, PrefixPlan, PrefixRule } from './clusters/key-prefixes.ts';
