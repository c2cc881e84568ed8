/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export type {
  ShardRecord,
  ShardServer,
  StoredCluster,
  StoredMigration,
  StoredProxy,
  StoredShard,
} from '@undermoon/broker-api';
export { apply } from './core/operations/apply.ts';
export type {
  ApplyContext,
  PromotionInput,
  ShardEvent,
  StoreCommand,
  StoreCommands,
  StoreEvent,
  StoreEvents,
  StoreOutcome,
  StoreError,
  StoreStep,
} from './core/state/command.ts';
export {
  placementViolations,
  storeViolations,
  transitionViolations,
} from './core/state/invariants.ts';
export { emptyStore } from './core/state/model.ts';
export type { StoreState } from './core/state/model.ts';
export { clusterInfo, clusterView, proxyView } from './core/state/query.ts';
export { parseDump } from './core/state/restore.ts';
export type { LoadedDump } from './core/state/restore.ts';
export { toBackendStatus } from './core/state/proxy-status.ts';
export type { BackendStatus, ProxyStatus } from './core/state/proxy-status.ts';
export type { ReportedRoles, ReportedServer, RoleReport } from './core/state/reported-roles.ts';
export type { ServerProfile } from '@undermoon/cluster-meta';
export type { ServerProfiles } from './core/state/proxy-status.ts';
export type {
  BrokerStorage,
  MemberStore,
  SharedStorage,
  VersionedState,
  Writer,
} from './persistence/meta-storage.ts';
