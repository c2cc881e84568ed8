import {
  clusterNameSchema,
  clusterUserSchema,
  clusterUserToJson,
  countSchema,
  durabilitySchema,
  documentUsersSchema,
  epochSchema,
  metaStoreSchema,
  metaStoreToJson,
  migrationTaskSchema,
  nodeAddressSchema,
  parsePayload,
  slotMovesSchema,
  storedTokenSchema,
  storedTokenToJson,
  syncRequestsSchema,
  userRequestSchema,
  tokenNameSchema,
  weightSchema,
  zoneSchema,
  type PayloadOutcome,
} from '@undermoon/broker-api';
import {
  clusterConfigToJson,
  documentUsersToJson,
  migrationTaskToJson,
  parseClusterConfigJson,
  syncRequestToJson,
  userRequestToJson,
  type ClusterConfig,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import type { ApplyContext, StoreCommand } from './command.ts';
import type { ReportedRoles, RoleReport } from './reported-roles.ts';
import type { ProxyStatus } from './proxy-status.ts';

type CommandOf<K extends StoreCommand['kind']> = Extract<StoreCommand, { readonly kind: K }>;

const statusesSchema: z.ZodType<readonly ProxyStatus[]> = z.array(
  z.object({
    proxy: nodeAddressSchema,
    servers: z.nullable(
      z.array(
        z.object({
          node: nodeAddressSchema,
          master: z.nullable(nodeAddressSchema),
          isManaged: z.boolean(),
          isUp: z.boolean(),
          runId: z.nullable(z.string()),
          hasSynced: z.boolean(),
          isLinked: z.boolean(),
          keyCount: z.nullable(z.number()),
        }),
      ),
    ),
  }),
);

const reportedRolesSchema: z.ZodType<ReportedRoles> = z.object({
  epoch: epochSchema,
  cluster: z.nullable(clusterNameSchema),
  moves: z.array(migrationTaskSchema),
  servers: z.array(
    z.object({
      node: nodeAddressSchema,
      role: z.enum(['master', 'replica']),
      isManaged: z.boolean(),
      peer: z.nullable(z.object({ node: nodeAddressSchema, proxy: nodeAddressSchema })),
      slots: z.nullable(z.array(z.tuple([z.number(), z.number()]))),
    }),
  ),
  config: z.nullable(z.array(z.tuple([z.string(), z.string()]))),
  users: documentUsersSchema.optional(),
});

const promotionShape = { statuses: statusesSchema, isForced: z.boolean() };

// Base schemas for commands that take a cluster, a cluster and a node count, or a proxy.
const named = <K extends string>(kind: K) =>
  z.object({ kind: z.literal(kind), name: clusterNameSchema });
const sized = <K extends string>(kind: K) => named(kind).extend({ nodeNumber: z.number() });
const addressed = <K extends string>(kind: K) =>
  z.object({ kind: z.literal(kind), address: nodeAddressSchema });

// The type requires a schema for every kind, because a command without one could not be replayed.
const SCHEMAS: { readonly [K in StoreCommand['kind']]: z.ZodType<CommandOf<K>> } = {
  'add-proxy': addressed('add-proxy').extend({
    nodeAddresses: z.tuple([nodeAddressSchema, nodeAddressSchema]),
    host: z.string(),
    index: z.nullable(countSchema),
    zone: z.nullable(zoneSchema),
    weight: z.nullable(weightSchema),
    replicaAddress: z.nullable(nodeAddressSchema),
    metricsAddress: nodeAddressSchema.nullish(),
    needsRecovery: z.boolean().optional(),
  }),
  'remove-proxy': addressed('remove-proxy'),
  'create-cluster': sized('create-cluster').extend({ durability: durabilitySchema.nullish() }),
  'delete-cluster': named('delete-cluster'),
  'change-config': named('change-config').extend({
    changes: z.array(z.tuple([z.string(), z.string()])),
  }),
  'set-user': named('set-user').extend({
    user: clusterUserSchema,
    previous: z.nullable(clusterUserSchema),
  }),
  'delete-user': named('delete-user').extend({ userName: z.string() }),
  'relay-user-request': addressed('relay-user-request').extend({ request: userRequestSchema }),
  balance: named('balance').extend(promotionShape),
  'add-nodes': sized('add-nodes'),
  'add-nodes-up-to': sized('add-nodes-up-to'),
  'delete-free-nodes': named('delete-free-nodes'),
  expand: named('expand'),
  shrink: sized('shrink'),
  rebalance: named('rebalance'),
  'move-slots': named('move-slots').extend({ moves: slotMovesSchema }),
  scale: sized('scale'),
  'pause-migrations': named('pause-migrations'),
  'resume-migrations': named('resume-migrations'),
  'cancel-migrations': named('cancel-migrations').extend({
    agreed: z.array(migrationTaskSchema).optional(),
  }),
  'commit-migration': z.object({
    kind: z.literal('commit-migration'),
    task: migrationTaskSchema,
  }),
  'report-failure': addressed('report-failure').extend({
    reporterId: z.string(),
  }),
  'withdraw-report': addressed('withdraw-report').extend({ reporterId: z.string() }),
  'purge-failures': z.object({ kind: z.literal('purge-failures') }),
  failover: addressed('failover').extend({
    node: z.nullable(nodeAddressSchema),
    ...promotionShape,
  }),
  'sync-shards': syncRequestsSchema.transform((body) => ({
    kind: 'sync-shards' as const,
    ...body,
  })),
  drain: addressed('drain').extend({ statuses: statusesSchema }),
  undrain: addressed('undrain'),
  'set-epoch': z.object({ kind: z.literal('set-epoch'), epoch: epochSchema }),
  'recover-epoch': z.object({ kind: z.literal('recover-epoch'), proxyEpochMax: epochSchema }),
  'adopt-roles': z.object({
    kind: z.literal('adopt-roles'),
    reports: z.array(
      z.object({
        proxy: nodeAddressSchema,
        metadata: z.nullable(reportedRolesSchema),
        isNew: z.boolean(),
      }),
    ),
    isForced: z.boolean(),
  }),
  restore: z.object({
    kind: z.literal('restore'),
    store: metaStoreSchema,
    withTokens: z.boolean().optional(),
  }),
  'create-token': z.object({ kind: z.literal('create-token'), token: storedTokenSchema }),
  'revoke-token': z.object({ kind: z.literal('revoke-token'), tokenName: tokenNameSchema }),
};

const clusterConfigSchema: z.ZodType<ClusterConfig> = z
  .unknown()
  .transform((value, context): ClusterConfig => {
    const parsed = parseClusterConfigJson(value);
    if (parsed.ok) return parsed.value;
    context.addIssue({ code: 'custom', message: parsed.message });
    return z.NEVER;
  });

const profileSchema = z.object({
  engine: z.string(),
  version: z.string(),
  usedBytes: z.number(),
  maxBytes: z.number(),
  systemBytes: z.number(),
});

const contextSchema: z.ZodType<ApplyContext> = z.object({
  nowSeconds: z.number(),
  failureTtlSeconds: z.number(),
  failureQuorum: z.number(),
  reporters: z.nullable(z.array(z.string())),
  defaultClusterConfig: clusterConfigSchema,
  migrationLimit: z.number(),
  hostMigrationLimit: z.number(),
  servers: z.optional(z.record(z.string(), z.array(profileSchema))),
});

/** Serializes a command for the command log. */
export function commandToJson(command: StoreCommand): unknown {
  switch (command.kind) {
    case 'commit-migration':
      return { ...command, task: migrationTaskToJson(command.task) };
    case 'cancel-migrations':
      return command.agreed === undefined
        ? command
        : { ...command, agreed: command.agreed.map(migrationTaskToJson) };
    case 'sync-shards':
      return { ...command, requests: command.requests.map(syncRequestToJson) };
    case 'set-user': {
      const { user, previous } = command;
      return {
        ...command,
        user: clusterUserToJson(user),
        previous: previous && clusterUserToJson(previous),
      };
    }
    case 'relay-user-request':
      return { ...command, request: userRequestToJson(command.request) };
    case 'adopt-roles':
      return { ...command, reports: command.reports.map(roleReportToJson) };
    case 'restore':
      return { ...command, store: metaStoreToJson(command.store) };
    case 'create-token':
      return { ...command, token: storedTokenToJson(command.token) };
    default:
      return command;
  }
}

function roleReportToJson({ metadata, ...reports }: RoleReport): unknown {
  const moves = metadata?.moves.map(migrationTaskToJson);
  const users = documentUsersToJson(metadata?.users);
  return { ...reports, metadata: metadata === null ? null : { ...metadata, moves, users } };
}

/** Parses a command from the command log. */
export function parseCommand(value: unknown): PayloadOutcome<StoreCommand> {
  const kind = typeof value === 'object' && value !== null && 'kind' in value ? value.kind : null;
  if (typeof kind === 'string' && isKind(kind)) {
    return parsePayload<StoreCommand>(SCHEMAS[kind], value);
  }
  const message = `kind: ${JSON.stringify(kind)} is not a command`;
  return { ok: false, code: 'INVALID_BODY', message, field: 'kind' };
}

/** Serializes a context for the command log. */
export function contextToJson(context: ApplyContext): unknown {
  return { ...context, defaultClusterConfig: clusterConfigToJson(context.defaultClusterConfig) };
}

/** Parses a context from the command log. */
export function parseContext(value: unknown): PayloadOutcome<ApplyContext> {
  return parsePayload(contextSchema, value);
}

function isKind(kind: string): kind is StoreCommand['kind'] {
  return Object.hasOwn(SCHEMAS, kind);
}
