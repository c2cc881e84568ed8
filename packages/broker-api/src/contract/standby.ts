import { parsePrefixes, type NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import * as z from 'zod';
import { listOf, pairOf, typed } from '../payloads/codecs.ts';
import { clusterNameSchema, countSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { storedObject, wireObject } from '../payloads/wire-object.ts';
import { CLUSTER_CODES } from './clusters.ts';
import { defineRoutes } from './route.ts';
import { REPLICAS_MAX, SHARD_SERVERS_MAX, shardIdSchema } from './stored-cluster.ts';

const textSchema = z.string().max(1024);
const idSchema = z.string().regex(/^[\w-]{1,64}$/);
const slotSchema = z.int().min(0).lt(SLOT_COUNT);
const slotsSchema: z.ZodType<SlotRanges> = z.array(pairOf(slotSchema));
const prefixesSchema = z
  .string()
  .refine(
    (text) => parsePrefixes(text) !== null,
    'expected prefixes that each end with *, separated by spaces',
  );
const promotionSchema = z.enum(['planned', 'forced', 'unfenced']);
const writableRoleSchema = z.enum(['primary', 'fenced', 'demoted']);

const standbyShardSchema = wireObject({
  /** Its ID in the archive. */
  id: shardIdSchema,
  /** Empty for a shard that the primary has removed, and that the standby still needs. */
  slots: slotsSchema,
});

/** A shard that a standby needs servers for. */
export interface StandbyShard extends z.output<typeof standbyShardSchema> {}

const standbyShapeSchema = wireObject({
  /** Identifies the process that replays the archive. Only one may at a time. */
  runner: idSchema,
  archiveId: idSchema,
  /** The archive's directory or URL. Every reader sees it, so it must not contain credentials. */
  location: textSchema,
  shards: listOf<StandbyShard>(standbyShardSchema),
  /** The `key_prefixes` of the point that it is heading for. Default: none. */
  keyPrefixes: prefixesSchema.optional(),
  replicas: z.int().min(0).max(REPLICAS_MAX),
  /** The servers to replace, as far as there are free ones. */
  lostServers: z.array(nodeAddressSchema),
  /** Accepts that a fenced or demoted cluster, or the standby of another archive, loses its data. */
  replacesData: z.boolean(),
});

/** The shards that a standby should have. */
export interface StandbyShape extends z.output<typeof standbyShapeSchema> {}

const standbyReportSchema = wireObject({
  runner: idSchema,
  /**
   * - `loading`: a shard lacks its snapshot or its log.
   * - `following`: the standby has a point, and applies newer ones.
   * - `holding`: it has the point at which it was told to stop.
   * - `stopped`: its process has exited.
   */
  phase: z.enum(['loading', 'following', 'holding', 'stopped']),
  /** The time of the point that a promotion would have, in Unix milliseconds on the primary's clocks, or `null`. */
  pointTime: countSchema.nullable(),
  /** That point's sequence in the archive. 0.2 does not send it. */
  sequence: countSchema.optional(),
  /** True if the primary had been demoted at that point, so that it lacks no acknowledged write. */
  isFinal: z.boolean(),
  /** False if the primary's broker would ignore a promotion, because no standby was enabled there. */
  canFence: z.boolean().optional(),
  /** The number of replicas that do not follow their shard yet. */
  missingReplicas: countSchema,
  /** Why the standby is failing, or `null`. */
  error: textSchema.nullable(),
  /** True if the requested promotion has failed with `error`, which withdraws the request. */
  hasPromotionFailed: z.boolean(),
});

/** What the process of a standby tells the broker. */
export interface StandbyReport extends z.output<typeof standbyReportSchema> {}

export const storedStandbySchema = storedObject({
  archiveId: idSchema,
  location: textSchema,
  /** The process that may change the standby, until it has been silent for a while. */
  runner: idSchema,
  /** When that was last heard from, in Unix milliseconds on the broker's clock. */
  seenAt: z.number(),
  report: typed<StandbyReport>(standbyReportSchema).nullable(),
  /** The sequence of the last point that was reported. The servers may still have it after they have lost their positions. */
  lastSequence: countSchema.optional(),
  promotion: promotionSchema.nullable(),
  /** When the promotion was requested, on the broker's clock. */
  requestedAt: z.number(),
  /** Why the last request has failed. */
  promotionError: textSchema.nullable(),
});

/** The broker's record of a standby. */
export interface StoredStandby extends z.output<typeof storedStandbySchema> {}

const roleStatusSchema = wireObject({
  cluster: clusterNameSchema,
  role: z.enum(['fenced', 'demoted', 'standby']),
  /** True if a standby of the cluster's own archive has been promoted. */
  isSuperseded: z.boolean(),
  /** The archive that a standby follows. This and the other fields are `null` or false for the other roles. */
  archiveId: z.string().nullable(),
  location: z.string().nullable(),
  report: typed<StandbyReport>(standbyReportSchema).nullable(),
  /** The sequence in the archive of the last point that a standby has had, even if it has none now. */
  lastSequence: countSchema.optional(),
  /** True if its process has reported within the last five seconds. */
  isRunning: z.boolean(),
  /** The age of its point at the last report, or now if its process is not running. It includes any difference between the sites' clocks. */
  lagMs: countSchema.nullable(),
  /** The promotion that its process has yet to carry out. A request expires after a minute. */
  promotion: promotionSchema.nullable(),
  /** Why the last requested promotion has failed, or `null`. */
  promotionError: z.string().nullable(),
});

/** A cluster that is not a primary. */
export interface RoleStatus extends z.output<typeof roleStatusSchema> {}

const promotedServerSchema = wireObject({ address: nodeAddressSchema, runId: idSchema });

const promotedShardSchema = wireObject({
  id: shardIdSchema,
  slots: slotsSchema,
  /** The master, followed by the replicas that have all of its data. */
  servers: z
    .array(typed<{ readonly address: NodeAddress; readonly runId: string }>(promotedServerSchema))
    .min(1)
    .max(SHARD_SERVERS_MAX),
});

/** A shard of a standby whose master has stopped replaying. */
export interface PromotedShard extends z.output<typeof promotedShardSchema> {}

const ROLE_CODES = [...CLUSTER_CODES, 'ROLE_MISMATCH'] as const;

/** Routes that move the role of the primary between the clusters of two sites. */
export const STANDBY_ROUTES = defineRoutes('clusters', {
  clusterRoles: {
    method: 'GET',
    path: '/api/v3/roles',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the status of every cluster that is a standby, fenced or demoted.',
    response: wireObject({ roles: listOf<RoleStatus>(roleStatusSchema) }),
  },
  changeRole: {
    method: 'PUT',
    path: '/api/v3/clusters/role/:name',
    role: 'admin',
    scope: 'cluster',
    summary: 'Takes one step between the roles primary, fenced and demoted.',
    body: wireObject({
      from: writableRoleSchema,
      to: writableRoleSchema,
      /** Makes it a primary without its archive, although a standby of that may be or become one too. */
      leavesArchive: z.boolean().optional(),
    }),
    codes: ROLE_CODES,
  },
  enableStandby: {
    method: 'PUT',
    path: '/api/v3/clusters/fencing/:name',
    role: 'admin',
    scope: 'cluster',
    summary: "Lets a cluster's archivers fence it when a standby is promoted, or ends that.",
    body: wireObject({ isEnabled: z.boolean() }),
    codes: [...CLUSTER_CODES, 'ARCHIVE_MISMATCH'],
  },
  shapeStandby: {
    method: 'PUT',
    path: '/api/v3/clusters/standby/:name',
    role: 'admin',
    scope: 'cluster',
    summary: 'Creates a standby from free servers, or changes its shards.',
    body: standbyShapeSchema,
    codes: [
      'INVALID_CLUSTER_NAME',
      'ROLE_MISMATCH',
      'IN_USE',
      'INVALID_SHAPE',
      'NO_AVAILABLE_RESOURCE',
      'SERVER_NOT_EMPTY',
      'DURABILITY_UNSUPPORTED',
    ],
  },
  reportStandby: {
    method: 'POST',
    path: '/api/v3/clusters/standby/:name',
    role: 'admin',
    scope: 'cluster',
    summary: "Records a standby's progress.",
    body: standbyReportSchema,
    codes: [...ROLE_CODES, 'IN_USE'],
  },
  requestPromotion: {
    method: 'POST',
    path: '/api/v3/clusters/promotion/:name',
    role: 'admin',
    scope: 'cluster',
    summary: 'Asks the process of a standby to promote it, or withdraws that request.',
    body: wireObject({
      /** `planned` needs the final point of a demoted primary. `unfenced` is like `forced`, but does not mark the archive. */
      mode: promotionSchema.nullable(),
    }),
    codes: ROLE_CODES,
  },
  promoteStandby: {
    method: 'PUT',
    path: '/api/v3/clusters/promotion/:name',
    role: 'admin',
    scope: 'cluster',
    summary: 'Makes a standby a primary. Its process calls this once the data is ready.',
    body: wireObject({
      runner: idSchema,
      shards: listOf<PromotedShard>(promotedShardSchema),
      /** The `key_prefixes` of the point that the servers have. Default: none. */
      keyPrefixes: prefixesSchema.optional(),
    }),
    codes: [...ROLE_CODES, 'IN_USE', 'INVALID_SHAPE'],
  },
});
