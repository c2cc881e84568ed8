import { z } from 'zod';
import type { BrokerErrorCode } from '../codes.ts';
import { auditPayloadSchema, auditQuerySchema } from '../payloads/audit.ts';
import { brokerConfigSchema } from '../payloads/broker-config.ts';
import { brokersSchema, certificateSchema } from '../payloads/brokers.ts';
import { clusterInfoSchema, clusterSchema, configChangesSchema } from '../payloads/cluster.ts';
import { epochPayloadSchema, epochRecoverySchema } from '../payloads/epoch.ts';
import { addressesSchema, clusterNamesSchema, pageSchema } from '../payloads/listing.ts';
import { META_STORE_VERSION, metaStoreSchema, restoreQuerySchema } from '../payloads/meta-store.ts';
import { clusterMigrationsSchema, migrationTaskSchema } from '../payloads/migration.ts';
import { addProxySchema, proxySchema } from '../payloads/proxy.ts';
import { proxyRepliesSchema } from '../payloads/proxy-replies.ts';
import { clusterMemorySchema } from '../payloads/cluster-memory.ts';
import {
  moveSlotsSchema,
  rebalancePlanSchema,
  rebalanceQuerySchema,
} from '../payloads/rebalance.ts';
import { resourceCheckSchema } from '../payloads/resource-check.ts';
import {
  addNodesSchema,
  createClusterSchema,
  addNodesUpToSchema,
  clusterPlanSchema,
  dryRunSchema,
  forceSchema,
  nodesSchema,
} from '../payloads/scale.ts';
import { scrapeTargetsQuerySchema, scrapeTargetsSchema } from '../payloads/scrape-targets.ts';
import { createdTokenSchema, tokenGrantSchema, tokensSchema } from '../payloads/tokens.ts';
import { timelinePageSchema, timelineQuerySchema } from '../payloads/timeline.ts';
import { watchChangesSchema, watchQuerySchema } from '../payloads/watch.ts';
import { failoverQuerySchema, failoversSchema } from '../payloads/failovers.ts';
import { syncRequestsSchema, syncResultSchema } from '../payloads/shard-sync.ts';
import {
  userListSchema,
  userPayloadSchema,
  userRequestResultSchema,
  userRequestSchema,
  userStatusSchema,
  userUpdateSchema,
  userVersionSchema,
} from '../payloads/users.ts';
import type { BrokerRouteName } from '../routes.ts';

/** Describes the body of a 200 response. */
export type ResponseDoc =
  | { readonly kind: 'json'; readonly schema: z.ZodType }
  /** JSON or an empty body. */
  | { readonly kind: 'json-or-empty'; readonly schema: z.ZodType }
  | { readonly kind: 'text'; readonly type: string }
  /** JSON, or server-sent events whose data has the same schema. */
  | { readonly kind: 'json-or-events'; readonly schema: z.ZodType };

/** The OpenAPI description of one route. */
export interface RouteDoc {
  readonly tag: 'broker' | 'clusters' | 'users' | 'migrations' | 'proxies' | 'failures';
  readonly summary: string;
  readonly query?: z.ZodType;
  readonly body?: z.ZodType;
  /** Defaults to an empty body. */
  readonly response?: ResponseDoc;
  /** Error codes specific to this route. The generic ones are added automatically. */
  readonly codes?: readonly BrokerErrorCode[];
  /** Sends an ETag and responds with 304 to a matching `If-None-Match`. */
  readonly hasEtag?: true;
  /** True if the route changes the store. Defaults to `true` for every method except GET. */
  readonly isMutation?: boolean;
}

const json = (schema: z.ZodType): ResponseDoc => ({ kind: 'json', schema });
const text = (type: string): ResponseDoc => ({ kind: 'text', type });

const statusSchema = z.object({ status: z.enum(['ok', 'ready']) });
const dumpSchema = z.intersection(
  z.object({ version: z.literal(META_STORE_VERSION) }),
  metaStoreSchema,
);
// The plan is null if the previewed change would have no effect.
const planSchema = z.union([clusterPlanSchema, z.object({ plan: z.null() })]);
const nodesOrPlan: ResponseDoc = {
  kind: 'json-or-empty',
  schema: z.union([nodesSchema, planSchema]),
};
const planOrEmpty: ResponseDoc = { kind: 'json-or-empty', schema: planSchema };

const CLUSTER_CODES = ['INVALID_CLUSTER_NAME', 'CLUSTER_NOT_FOUND'] as const;
const ALLOCATION_CODES = [
  'INVALID_NODE_NUMBER',
  'NO_AVAILABLE_RESOURCE',
  'RESOURCE_NOT_BALANCE',
  'PROXY_RESOURCE_OUT_OF_ORDER',
] as const;
const FAILOVER_CODES = [
  'INVALID_REQUEST',
  'PROXY_NOT_FOUND',
  'CLUSTER_NOT_FOUND',
  'FAILOVER_BLOCKED',
  'NO_AVAILABLE_RESOURCE',
] as const;
const SCALE_CODES = [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'NODE_NUMBER_CHANGING'] as const;
const MIGRATE_CODES = [...SCALE_CODES, 'MIGRATION_UNSUPPORTED'] as const;

/** Descriptions of all routes. A missing entry is a type error. */
export const ROUTE_DOCS: Readonly<Record<BrokerRouteName, RouteDoc>> = {
  health: { tag: 'broker', summary: 'Liveness check.', response: json(statusSchema) },
  ready: {
    tag: 'broker',
    summary:
      'Readiness check: the broker is not shutting down, its storage works, and a leader exists.',
    response: json(statusSchema),
    codes: ['NOT_READY', 'SHUTTING_DOWN'],
  },
  brokers: {
    tag: 'broker',
    summary:
      'Lists the running brokers that share this metadata, or null if the storage does not track them.',
    response: json(brokersSchema),
  },
  certificate: {
    tag: 'broker',
    summary: "Returns when this broker's TLS certificate or one of its CAs expires.",
    response: json(certificateSchema),
  },
  topology: {
    tag: 'broker',
    summary: 'Returns the metadata without tokens and users. It cannot be restored.',
    response: json(metaStoreSchema),
    hasEtag: true,
  },
  tokens: {
    tag: 'broker',
    summary: 'Lists the tokens, without their secrets.',
    response: json(tokensSchema),
  },
  createToken: {
    tag: 'broker',
    summary: 'Creates a token and returns its secret, which cannot be retrieved later.',
    body: tokenGrantSchema,
    response: json(createdTokenSchema),
    codes: ['TOKEN_EXISTS'],
  },
  revokeToken: {
    tag: 'broker',
    summary: 'Revokes a token and ends its watches.',
    codes: ['TOKEN_NOT_FOUND'],
  },
  metrics: {
    tag: 'broker',
    summary: 'Returns metrics in the Prometheus text format.',
    response: text('text/plain'),
  },
  openApi: {
    tag: 'broker',
    summary: 'Returns this OpenAPI document.',
    response: json(z.record(z.string(), z.unknown())),
    hasEtag: true,
  },
  version: {
    tag: 'broker',
    summary: 'Returns the undermoon version whose HTTP API the broker implements.',
    response: text('text/plain'),
  },
  metadata: {
    tag: 'broker',
    summary: 'Returns a dump of all metadata.',
    response: json(dumpSchema),
    hasEtag: true,
  },
  restoreMetadata: {
    tag: 'broker',
    summary: 'Replaces all metadata with a dump.',
    query: restoreQuerySchema,
    body: dumpSchema,
    codes: ['INVALID_META_VERSION', 'INVALID_USER', 'EPOCH_SMALLER_THAN_CURRENT'],
  },
  clusterNames: {
    tag: 'clusters',
    summary: 'Lists cluster names in sorted order.',
    query: pageSchema,
    response: json(clusterNamesSchema),
  },
  cluster: {
    tag: 'clusters',
    summary: 'Returns the metadata of a cluster, or null if it does not exist.',
    response: json(clusterSchema),
    hasEtag: true,
  },
  createCluster: {
    tag: 'clusters',
    summary: 'Creates a cluster from free proxies.',
    query: dryRunSchema,
    response: planOrEmpty,
    body: createClusterSchema,
    codes: [
      'ONE_CLUSTER_ALREADY_EXISTED',
      'INVALID_CLUSTER_NAME',
      'ALREADY_EXISTED',
      ...ALLOCATION_CODES,
    ],
  },
  deleteCluster: {
    tag: 'clusters',
    summary: 'Deletes a cluster and frees its proxies.',
    codes: CLUSTER_CODES,
  },
  clusterInfo: {
    tag: 'clusters',
    summary: 'Returns a summary of a cluster.',
    response: json(clusterInfoSchema),
    codes: ['CLUSTER_NOT_FOUND'],
  },
  clusterMemory: {
    tag: 'clusters',
    summary: 'Returns the memory usage of the masters, or null if any of them does not report it.',
    response: json(clusterMemorySchema),
    codes: CLUSTER_CODES,
  },
  changeClusterConfig: {
    tag: 'clusters',
    summary: 'Changes the configuration of a cluster.',
    body: configChangesSchema,
    codes: [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'INVALID_CONFIG'],
  },
  balanceCluster: {
    tag: 'clusters',
    summary: 'Restores one master per proxy in every healthy chunk whose replicas are in sync.',
    query: forceSchema,
    codes: [...CLUSTER_CODES, 'PROXY_NOT_SYNC', 'VERSIONS_DIFFER'],
  },
  users: {
    tag: 'users',
    summary: 'Lists the ACL users of a cluster, with their password hashes.',
    response: json(userListSchema),
    codes: ['CLUSTER_NOT_FOUND'],
  },
  user: {
    tag: 'users',
    summary: 'Returns one ACL user.',
    response: json(userPayloadSchema),
    codes: ['CLUSTER_NOT_FOUND', 'USER_NOT_FOUND'],
  },
  setUser: {
    tag: 'users',
    summary:
      'Creates or changes an ACL user. The rules apply on top of its current ones, as in ACL SETUSER.',
    body: userUpdateSchema,
    response: json(userPayloadSchema),
    codes: ['CLUSTER_NOT_FOUND', 'INVALID_USER', 'USER_LIMIT_EXCEEDED', 'DEFAULT_PASSWORD_UNKNOWN'],
  },
  deleteUser: {
    tag: 'users',
    summary:
      "Deletes an ACL user. Deleting `default` returns it to the proxies' password and all permissions.",
    response: json(userVersionSchema),
    codes: [...CLUSTER_CODES, 'INVALID_USER', 'USER_NOT_FOUND'],
  },
  userStatus: {
    tag: 'users',
    summary:
      'Queries the proxies of a cluster and reports which of them enforce its current users.',
    response: json(userStatusSchema),
    codes: ['CLUSTER_NOT_FOUND'],
  },
  relayUserRequest: {
    tag: 'users',
    summary:
      "Applies a proxy's change to the users of its own cluster. An outdated or expired request is ignored.",
    body: userRequestSchema,
    response: json(userRequestResultSchema),
    codes: ['PROXY_NOT_FOUND', 'INVALID_USER', 'USER_LIMIT_EXCEEDED'],
  },
  addNodes: {
    tag: 'clusters',
    summary: 'Adds nodes to a cluster and returns them.',
    query: dryRunSchema,
    body: addNodesSchema,
    response: nodesOrPlan,
    codes: [...MIGRATE_CODES, ...ALLOCATION_CODES],
  },
  addNodesUpTo: {
    tag: 'clusters',
    summary: 'Adds nodes up to the given total and returns the new ones.',
    query: dryRunSchema,
    body: addNodesUpToSchema,
    response: nodesOrPlan,
    codes: [...MIGRATE_CODES, ...ALLOCATION_CODES, 'NODE_NUM_ALREADY_ENOUGH'],
  },
  deleteFreeNodes: {
    tag: 'clusters',
    summary: 'Removes the chunks without slots from a cluster.',
    query: dryRunSchema,
    response: planOrEmpty,
    codes: [...SCALE_CODES, 'FREE_NODE_NOT_FOUND'],
  },
  expandCluster: {
    tag: 'migrations',
    summary: 'Plans slot migrations to the nodes that have no slots.',
    query: dryRunSchema,
    response: planOrEmpty,
    codes: [...MIGRATE_CODES, 'SLOTS_ALREADY_EVEN'],
  },
  shrinkCluster: {
    tag: 'migrations',
    summary: 'Plans slot migrations that empty the last chunks.',
    query: dryRunSchema,
    response: planOrEmpty,
    codes: [...MIGRATE_CODES, 'FREE_NODE_FOUND', 'INVALID_NODE_NUMBER'],
  },
  scaleCluster: {
    tag: 'migrations',
    summary: 'Scales a cluster to the given number of nodes and plans the slot migrations.',
    query: dryRunSchema,
    response: planOrEmpty,
    codes: [
      ...MIGRATE_CODES,
      ...ALLOCATION_CODES,
      'FREE_NODE_FOUND',
      'SLOTS_ALREADY_EVEN',
      'PROXY_NOT_SYNC',
    ],
  },
  rebalanceCluster: {
    tag: 'migrations',
    summary: 'Plans slot migrations that give every master its share of the slots.',
    query: dryRunSchema,
    response: planOrEmpty,
    codes: [...MIGRATE_CODES, 'SLOTS_ALREADY_EVEN'],
  },
  planRebalance: {
    tag: 'migrations',
    summary: 'Measures memory or traffic per slot and returns the moves that would even it out.',
    query: rebalanceQuerySchema,
    response: json(rebalancePlanSchema),
    codes: [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'MIGRATION_UNSUPPORTED', 'STATS_UNAVAILABLE'],
  },
  moveSlots: {
    tag: 'migrations',
    summary: 'Plans the given slot migrations, such as the moves of a rebalance plan.',
    query: dryRunSchema,
    body: moveSlotsSchema,
    response: planOrEmpty,
    codes: [...MIGRATE_CODES, 'INVALID_MIGRATION_TASK'],
  },
  migrations: {
    tag: 'migrations',
    summary: 'Lists the queued and running migrations of a cluster.',
    response: json(clusterMigrationsSchema),
    codes: ['CLUSTER_NOT_FOUND'],
  },
  pauseMigrations: {
    tag: 'migrations',
    summary: 'Pauses running migrations and keeps queued ones from starting.',
    codes: [...CLUSTER_CODES, 'MIGRATION_TASK_NOT_FOUND'],
  },
  resumeMigrations: {
    tag: 'migrations',
    summary: 'Resumes paused migrations.',
    codes: CLUSTER_CODES,
  },
  cancelMigrations: {
    tag: 'migrations',
    summary:
      'Cancels the migrations that are queued or whose source has not handed over the slots.',
    codes: [...CLUSTER_CODES, 'MIGRATION_RUNNING', 'MIGRATION_TASK_NOT_FOUND'],
  },
  commitMigration: {
    tag: 'migrations',
    summary: 'Commits a finished migration and assigns its slots to the destination.',
    body: migrationTaskSchema,
    codes: ['CLUSTER_NOT_FOUND', 'INVALID_MIGRATION_TASK', 'MIGRATION_TASK_NOT_FOUND'],
  },
  proxyAddresses: {
    tag: 'proxies',
    summary: 'Lists the addresses of all registered proxies in sorted order.',
    query: pageSchema,
    response: json(addressesSchema),
  },
  proxy: {
    tag: 'proxies',
    summary: 'Returns the metadata for a proxy, or null if it is not registered.',
    response: json(proxySchema),
    hasEtag: true,
  },
  proxyStatus: {
    tag: 'proxies',
    summary:
      "Relays a proxy's replies to status commands, for callers without the control password.",
    response: json(proxyRepliesSchema),
    codes: ['PROXY_NOT_FOUND'],
  },
  addProxy: {
    tag: 'proxies',
    summary: 'Registers a proxy, or clears the failure state of a registered one.',
    body: addProxySchema,
    codes: ['INVALID_PROXY_ADDRESS', 'MISSING_SERVER_PROXY_INDEX', 'ALREADY_EXISTED'],
  },
  removeProxy: {
    tag: 'proxies',
    summary: 'Unregisters a free proxy.',
    codes: ['PROXY_NOT_FOUND', 'IN_USE'],
  },
  drainProxy: {
    tag: 'proxies',
    summary:
      'Drains a proxy: moves its masters to its partner if the replicas are in sync, and assigns it no new ones.',
    codes: ['PROXY_NOT_FOUND', 'NO_AVAILABLE_RESOURCE', 'PROXY_NOT_SYNC'],
  },
  undrainProxy: {
    tag: 'proxies',
    summary: 'Allows a drained proxy to host masters again.',
    codes: ['PROXY_NOT_FOUND'],
  },
  drainedProxies: {
    tag: 'proxies',
    summary: 'Lists drained proxies in sorted order.',
    response: json(addressesSchema),
  },
  scrapeTargets: {
    tag: 'proxies',
    summary: "Lists the metrics ports of the proxies, for Prometheus' HTTP service discovery.",
    query: scrapeTargetsQuerySchema,
    response: json(scrapeTargetsSchema),
  },
  failedProxies: {
    tag: 'failures',
    summary: 'Lists the proxies that are marked as failed.',
    response: json(addressesSchema),
  },
  failover: {
    tag: 'failures',
    summary:
      'Fails over the masters of a proxy, or only the given node, or replaces a proxy without masters. Returns the replacement or null.',
    query: failoverQuerySchema,
    response: json(proxySchema),
    codes: FAILOVER_CODES,
  },
  failoverV2: {
    tag: 'failures',
    summary: 'Alias of the failover route under the v2 path.',
    query: failoverQuerySchema,
    response: json(proxySchema),
    codes: FAILOVER_CODES,
  },
  failovers: {
    tag: 'failures',
    summary:
      'Lists blocked failovers, and coordinators that have suspended reporting because most proxies appear to be down.',
    response: json(failoversSchema),
  },
  syncShards: {
    tag: 'failures',
    summary:
      'Marks replicas as out of sync or in sync at the request of their masters. Outdated requests are ignored.',
    body: syncRequestsSchema,
    response: json(syncResultSchema),
  },
  failures: {
    tag: 'failures',
    summary:
      'Lists the proxies whose failure reports have reached the quorum, and removes expired reports.',
    response: json(addressesSchema),
    isMutation: true,
  },
  reportFailure: {
    tag: 'failures',
    summary: 'Reports that a proxy or one of its Redis servers is unreachable.',
    codes: ['PROXY_NOT_FOUND'],
  },
  withdrawReport: {
    tag: 'failures',
    summary: 'Withdraws a failure report.',
    codes: ['PROXY_NOT_FOUND'],
  },
  checkResources: {
    tag: 'failures',
    summary: 'Lists the hosts whose failure could not currently be tolerated.',
    response: json(resourceCheckSchema),
    isMutation: false,
  },
  config: {
    tag: 'broker',
    summary: 'Returns the runtime configuration.',
    response: json(brokerConfigSchema),
  },
  setConfig: {
    tag: 'broker',
    summary: 'Replaces the list of standby brokers until the next restart.',
    body: brokerConfigSchema,
    isMutation: false,
  },
  epoch: {
    tag: 'broker',
    summary: 'Returns the global epoch.',
    response: json(epochPayloadSchema),
  },
  recoverEpochs: {
    tag: 'broker',
    summary:
      'Adopts the roles from proxies with newer metadata and raises the epoch above theirs. Returns the unreachable proxies.',
    query: forceSchema,
    response: json(epochRecoverySchema),
  },
  setEpoch: {
    tag: 'broker',
    summary: 'Raises the global epoch to the given value.',
    codes: ['EPOCH_SMALLER_THAN_CURRENT'],
  },
  watch: {
    tag: 'broker',
    summary: 'Waits for changes after an epoch.',
    query: watchQuerySchema,
    response: { kind: 'json-or-events', schema: watchChangesSchema },
    codes: ['OVERLOADED', 'SHUTTING_DOWN'],
  },
  events: {
    tag: 'broker',
    summary:
      'Returns the timeline of failovers, migrations and other changes, or waits for the next event.',
    query: timelineQuerySchema,
    response: json(timelinePageSchema),
    codes: ['OVERLOADED', 'SHUTTING_DOWN'],
  },
  audit: {
    tag: 'broker',
    summary: 'Returns the audit log of recent mutations, with their callers and outcomes.',
    query: auditQuerySchema,
    response: json(auditPayloadSchema),
  },
};
