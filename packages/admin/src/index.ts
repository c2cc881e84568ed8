export { unlessAborted } from './abort.ts';
export { AdminError } from './errors.ts';
export { ImportSession } from './import/import-session.ts';
export { parseImportSource } from './import/import-source.ts';
export { findClusterMasters, parseClusterMasters } from './import/redis-cluster.ts';
export { countEvictedKeys, countKeys } from './key-counts.ts';
export {
  describeLegacyPeer,
  describeMigrationProblem,
  fetchMigrationProgress,
  findMigrationProgress,
} from './migrations/migration-progress.ts';
export type { MigrationProgress } from './migrations/migration-progress.ts';
export {
  countNodesAfterMigrations,
  hasMigrations,
  isSlotOwnedBy,
} from './migrations/slot-ownership.ts';
export { NodeProbe, withProbe } from './node-probe.ts';
export type { Credentials } from './node-probe.ts';
export { registerProxy } from './proxies/register-proxy.ts';
export type { Registration } from './proxies/register-proxy.ts';
export {
  countTaggedSlots,
  formatSlots,
  formatSlotsWithMigrations,
  getNodeMigrations,
  getOwnedSlots,
} from './slot-ranges.ts';
export type { NodeMigration } from './slot-ranges.ts';
export type { ClusterEvent } from './status/cluster-events.ts';
export { addLastCopyRisks } from './status/host-risks.ts';
export { Inspector, takeSnapshot } from './status/inspector.ts';
export type { ClusterCredentials } from './context.ts';
export {
  describeFailedProxy,
  describeMassFailures,
  describeMetadataConflicts,
  findAvailabilityProblems,
  findBrokerProblem,
  findClusterProblems,
  findCoordinatorProblem,
  formatForceCommand,
  getCompletedFraction,
  getProxyHealth,
  getRunningMigrations,
  isUnresponsive,
} from './status/snapshot.ts';
export type { NodeStatus, ProxyStatus, Snapshot } from './status/snapshot.ts';
export { watchCluster } from './status/watch-cluster.ts';
export type { AdminErrorCode } from './errors.ts';
