// For undermoon's own packages. These exports can change in any release.
export { confirmResult } from './actions/confirm-result.ts';
export { addMissingHosts } from './actions/missing-hosts.ts';
export { areReplicasInSync } from './actions/role-actions.ts';
export { throwIfAborted, unlessAborted } from './abort.ts';
export { listOlderBrokers } from './broker-releases.ts';
export { formatClientCode } from './clusters/client-code.ts';
export { DURABILITIES } from './clusters/create-cluster.ts';
export {
  describeAccess,
  fetchEndpoints,
  type ClusterAccess,
  type ClusterEndpoints,
} from './clusters/endpoints.ts';
export { findServiceObstacle } from './clusters/service-obstacle.ts';
export { formatRole } from './status/judge/roles.ts';
export { waitForProxies } from './clusters/wait-for-proxies.ts';
export { fetchCluster } from './clusters/fetch-cluster.ts';
export {
  checkNonNegative,
  connectToBrokers,
  invalidArgument,
  parseBrokerUrls,
  runOperation,
  toAddress,
  toClusterName,
  checkOptionNames,
} from './context.ts';
export type { Context } from './context.ts';
export { collectBundle } from './doctor/bundle.ts';
export { countEvictedKeys, countKeys } from './key-counts.ts';
export { askLauncher, getLauncherSocket, type LauncherRequest } from './launcher.ts';
export { describeMigrationProblem } from './migrations/migration-progress.ts';
export { findSlotOwner, hasMigrations } from './migrations/slot-ownership.ts';
export { BrokerPoller } from './monitor/broker-monitor.ts';
export { addProblemHosts } from './monitor/problem-place.ts';
export { monitorUpstreamProxy } from './monitor/upstream-monitor.ts';
export { explainServerTlsFailure, getConnectOptions, NodeProbe, withProbe } from './node-probe.ts';
export {
  isConnectFailure,
  listLiveProxies,
  selectBlockedLinks,
} from './proxies/check-connectivity.ts';
export {
  countTaggedSlots,
  formatSlots,
  formatSlotsWithMigrations,
  getNodeMigrations,
  getOwnedSlots,
} from './slot-ranges.ts';
export { computeRates, toTraffic } from './status/collect/rates.ts';
export { formatOutage, formatReplicaSync, nameShards } from './status/describe/shard-texts.ts';
export { getProxyHealth, isSpare } from './status/judge/conditions.ts';
export { findDownSlots } from './status/judge/down-slots.ts';
export { judgeCluster, MAINTENANCE_EXEMPTIONS } from './status/judge/health.ts';
export { selectVisibleProblems } from './status/problem.ts';
export { getCompletedFraction, isUnresponsive, isUnused } from './status/snapshot.ts';
export { formatFullSync } from './status/describe/full-sync.ts';
