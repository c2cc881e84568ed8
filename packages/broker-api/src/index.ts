export { BROKER_STATUS, isBrokerErrorCode } from './codes.ts';
export type { BrokerErrorCode } from './codes.ts';
export {
  AUDIT_TEXT_LENGTH_MAX,
  auditEntrySchema,
  auditEntryToJson,
  auditPayloadSchema,
  auditQuerySchema,
} from './payloads/audit.ts';
export type { AuditEntry, AuditPayload, AuditQuery } from './payloads/audit.ts';
export { openApiDocument } from './openapi/document.ts';
export {
  API_PREFIX,
  BROKER_ROUTES,
  MASS_FAILURE_HEADER,
  PAGE_SIZE,
  REPORTER_HEADER,
  routePath,
} from './routes.ts';
export type { BrokerMethod, BrokerRoute, BrokerRouteName, RouteAccess } from './routes.ts';
export { BROKER_ADDRESS_FORMS, parseBrokerAddress } from './payloads/broker-address.ts';
export { brokerConfigSchema, brokerConfigToJson } from './payloads/broker-config.ts';
export type { BrokerConfig } from './payloads/broker-config.ts';
export { brokersToJson } from './payloads/brokers.ts';
export type { RunningBroker } from './payloads/brokers.ts';
export {
  clusterInfoSchema,
  clusterInfoToJson,
  clusterPayloadToJson,
  clusterSchema,
  configChangesSchema,
} from './payloads/cluster.ts';
export type { ClusterInfo, ClusterPayload, ConfigChanges } from './payloads/cluster.ts';
export { epochPayloadSchema, epochRecoverySchema, epochRecoveryToJson } from './payloads/epoch.ts';
export type { EpochRecovery } from './payloads/epoch.ts';
export { errorBodySchema } from './payloads/error-body.ts';
export type { ErrorBody } from './payloads/error-body.ts';
export { scrapeTargetsQuerySchema } from './payloads/scrape-targets.ts';
export type { ScrapeTarget, ScrapeTargetsQuery } from './payloads/scrape-targets.ts';
export { addressesSchema, clusterNamesSchema, pageSchema } from './payloads/listing.ts';
export type { AddressesPayload, ClusterNamesPayload, Page } from './payloads/listing.ts';
export {
  DEFAULT_WEIGHT,
  META_STORE_VERSION,
  metaStoreSchema,
  metaStoreToJson,
  getMetaStoreVersion,
  restoreQuerySchema,
  topologyToJson,
  UNTRACKED_SHARDS,
} from './payloads/meta-store.ts';
export type {
  Chunk,
  ChunkPart,
  MetaSnapshot,
  MetaStore,
  ReportedFailure,
  RolePosition,
  StoredCluster,
  StoredMigration,
  StoredMigrationMeta,
  StoredProxy,
  StoredShard,
} from './payloads/meta-store.ts';
export {
  clusterMigrationsSchema,
  clusterMigrationsToJson,
  migrationTaskSchema,
} from './payloads/migration.ts';
export type { ClusterMigrations, MigrationStatus } from './payloads/migration.ts';
export { parsePayload, parsePayloadText } from './payloads/parse-payload.ts';
export type { PayloadOutcome, PayloadError } from './payloads/parse-payload.ts';
export {
  addProxySchema,
  addProxyToJson,
  proxyPayloadToJson,
  proxySchema,
} from './payloads/proxy.ts';
export type { AddProxyRequest, ProxyPayload } from './payloads/proxy.ts';
export {
  failoverQuerySchema,
  failoversSchema,
  failoversToJson,
  parseMassFailure,
  BLOCKED_REASONS,
} from './payloads/failovers.ts';
export type {
  SuspendedReporter,
  FailoversPayload,
  MassFailure,
  BlockedFailover,
  BlockedReason,
  BlockedReasonCode,
  FailoverQuery,
} from './payloads/failovers.ts';
export { syncRequestsSchema, syncResultSchema } from './payloads/shard-sync.ts';
export {
  storedTokenSchema,
  storedTokenToJson,
  TOKEN_NAME_RULE,
  TOKEN_ROLES,
  tokenGrantSchema,
  tokenInfoToJson,
  tokenNameSchema,
} from './payloads/tokens.ts';
export type { StoredToken, TokenGrant, TokenInfo, TokenRole } from './payloads/tokens.ts';
export {
  TIMELINE_EVENT_KINDS,
  TIMELINE_EVENTS_MAX,
  timelineEventSchema,
  timelinePageSchema,
  timelinePageToJson,
  timelineQuerySchema,
} from './payloads/timeline.ts';
export type {
  TimelineEvent,
  TimelineEventKind,
  TimelinePage,
  TimelineQuery,
  TimelineSeverity,
} from './payloads/timeline.ts';
export { watchChangesSchema, watchChangesToJson, watchQuerySchema } from './payloads/watch.ts';
export type { WatchChanges, WatchCursor, WatchQuery } from './payloads/watch.ts';
export {
  addNodesSchema,
  addNodesToJson,
  addNodesUpToSchema,
  addNodesUpToToJson,
  clusterPlanSchema,
  clusterPlanToJson,
  createClusterSchema,
  dryRunSchema,
  forceSchema,
  nodesSchema,
  nodesToJson,
} from './payloads/scale.ts';
export type { ClusterPlan, CreateClusterRequest, NodeNumberRequest } from './payloads/scale.ts';
export {
  clusterNameSchema,
  countSchema,
  durabilitySchema,
  epochSchema,
  nodeAddressSchema,
  weightSchema,
  zoneSchema,
} from './payloads/primitives.ts';
export {
  clusterMemorySchema,
  clusterMemoryToJson,
  getFreeBytes,
  fitsInMemory,
} from './payloads/cluster-memory.ts';
export type { ClusterMemory, ClusterMemoryPayload } from './payloads/cluster-memory.ts';
export { resourceCheckSchema, resourceCheckToJson } from './payloads/resource-check.ts';
export type { HostRisk, ResourceCheck } from './payloads/resource-check.ts';
export {
  clusterUserSchema,
  clusterUserToJson,
  documentUsersSchema,
  userRequestSchema,
  userStatusToJson,
  userUpdateSchema,
} from './payloads/users.ts';
export type {
  ProxyUserStatus,
  UserList,
  UserPayload,
  UserStatus,
  UserUpdate,
} from './payloads/users.ts';
export { STATUS_COMMANDS } from './payloads/proxy-replies.ts';
export type { ProxyReplies, RelayedReply } from './payloads/proxy-replies.ts';
export type { BrokersPayload } from './payloads/brokers.ts';
export type { RestoreOptions } from './payloads/meta-store.ts';
export type { JsonShape } from './payloads/parse-payload.ts';
export {
  moveSlotsSchema,
  REBALANCE_LIMITS,
  rebalancePlanToJson,
  rebalanceQuerySchema,
  slotMovesSchema,
} from './payloads/rebalance.ts';
export type {
  MasterLoad,
  RebalanceMetric,
  RebalancePlan,
  RebalanceQuery,
  RebalanceWarning,
  SlotLoad,
  SlotMove,
} from './payloads/rebalance.ts';
export { CONSOLE_TIME_HEADER } from './console.ts';
export type {
  BrokerConsole,
  ConsoleHost,
  ConsoleRequest,
  ConsoleResponse,
  ConsoleRoute,
} from './console.ts';
