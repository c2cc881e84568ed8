import { REPLICAS_MAX } from '@undermoon/broker-api/internal';
import type { Kind, KubernetesObject } from '@undermoon/kubernetes-client';
import { DURABILITIES } from '@undermoon/cluster-meta';
import * as z from 'zod';

/** The `Undermoon` custom resource kind. Each resource describes one cluster. */
export const UNDERMOON: Kind = {
  apiVersion: 'undermoon.io/v1alpha1',
  kind: 'Undermoon',
  plural: 'undermoons',
};

/** The error for a spec that mixes the two layouts. */
export const MIXED_LAYOUTS = 'set either chunkNumber, or shards and optionally replicasPerShard';

/** A container type that can be configured separately. */
export type ContainerType = 'proxy' | 'redis' | 'broker' | 'coordinator' | 'backup';

type DeepReadonly<T> = T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> } : T;
type Parsed<Schema> = DeepReadonly<z.output<Schema>>;

/** An ACL user that the operator manages. */
export interface UserSpec extends Parsed<typeof userSchema> {}

/** Where a backup is stored, and how to access it. */
export interface ArchiveSpec extends Parsed<typeof archiveSchema> {}

/** A continuous backup of the cluster. */
export interface BackupSpec extends Parsed<typeof backupSchema> {}

/** The backup that a new cluster starts with. */
export interface RestoreSpec extends Parsed<typeof restoreSchema> {}

/** The archive that the cluster follows as a standby. */
export interface StandbySpec extends Parsed<typeof standbySchema> {}

/** The desired state of a cluster. The API server fills in defaults from the CRD. */
export interface UndermoonSpec extends Parsed<typeof specSchema> {}

/** A parsed `Undermoon` resource. */
export interface Undermoon {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly generation: number;
  readonly isDeleted: boolean;
  readonly finalizers: readonly string[];
  readonly spec: UndermoonSpec;
  /** The status last written by the operator. */
  readonly status: Readonly<Record<string, unknown>>;
}

const stringMapSchema = z.record(z.string(), z.string());
const recordSchema = z.record(z.string(), z.unknown());

const userSchema = z.object({
  name: z.string(),
  /** `ACL SETUSER` rules without passwords, separated by spaces. */
  rules: z.string(),
  /** The Secret and key that hold the user's passwords, one per line. */
  passwordSecret: z.object({ name: z.string(), key: z.string() }),
  /** Limit per proxy; 0 for none. */
  maxConnections: z.int().min(0),
  /** Limit per proxy; 0 for none. */
  maxCommandsPerSecond: z.int().min(0),
});

const archiveSchema = z.object({
  /** `s3://bucket/prefix`, or a directory on the volume of `claimName`. */
  location: z.string(),
  /** Name of a Secret whose `key` holds the encryption keys, one per line. */
  keySecret: z.string(),
  claimName: z.string().optional(),
  /** Name of a Secret with `AWS_*` variables. */
  credentialsSecret: z.string().optional(),
  serviceAccountName: z.string().optional(),
  /** URL of an S3-compatible service. */
  endpoint: z.string().optional(),
  /** Name of a Secret whose `ca.crt` holds the certificate authorities of that service. */
  caSecret: z.string().optional(),
  region: z.string().optional(),
});

const backupSchema = archiveSchema.extend({
  /** The retention period, such as `7d`. */
  keep: z.string(),
  /** The servers to take snapshots from: `auto` (the default), `master` or `replica`. */
  snapshotFrom: z.string().optional(),
  uploadInterval: z.string().optional(),
});

const restoreSchema = archiveSchema.extend({
  /** An RFC 3339 time. Defaults to the newest point, unless there has been a break. */
  at: z.string().optional(),
  /** Takes the newest data of each shard up to that time, even from different times. */
  allowStale: z.boolean().optional(),
  /** Also restores the cluster's settings. */
  settings: z.boolean().optional(),
});

const standbySchema = archiveSchema.extend({
  /** An RFC 3339 time to stop at. Without it, the standby follows the newest point. */
  at: z.string().optional(),
  /** Also follows a shard that has restarted empty. */
  acceptBreaks: z.boolean().optional(),
  /** The cluster's current ID, to give up data that the archive lacks. */
  discard: z.string().optional(),
});

const specSchema = z.object({
  clusterName: z.string(),
  /** The number of chunks. Excludes `shards`, and defaults to 1 without it. */
  chunkNumber: z.int().min(1).optional(),
  /** The number of shards. Excludes `chunkNumber`. */
  shards: z.int().min(1).optional(),
  /** From 0 to 2, and only with `shards`. Defaults to 1. */
  replicasPerShard: z.int().min(0).max(REPLICAS_MAX).optional(),
  /** `maxmemory` of each Redis server, in MB. */
  maxMemory: z.int().min(1),
  maxMemoryPolicy: z.string(),
  /** `async` acknowledges a write once the master has it; the other modes also wait for the replica. */
  durability: z.enum(DURABILITIES),
  /** False limits the cluster to one shard, whose database 0 behaves as on a single server. Defaults to true. */
  sharding: z.boolean().optional(),
  /** Seconds that a replica may fall behind and still be promoted. If absent, the cluster's setting is left as it is. */
  failoverMaxLoss: z.int().min(0).optional(),
  port: z.int().min(1).max(65_535),
  /** The image that the resource names, or else the operator's default. */
  image: z.string(),
  redisImage: z.string(),
  imagePullPolicy: z.string(),
  brokers: z.int().min(1),
  coordinators: z.int().min(1),
  persistence: z.object({
    enabled: z.boolean(),
    size: z.string(),
    storageClassName: z.string().optional(),
  }),
  deletionPolicy: z.enum(['Retain', 'Delete']),
  separateNodes: z.enum(['Required', 'Preferred']),
  /** Name of a Secret that replaces the generated client password. */
  passwordSecret: z.string().optional(),
  /** Name of a Secret that replaces all generated credentials. */
  credentialsSecret: z.string().optional(),
  /** Requires TLS on every connection. The Secret has `tls.crt`, `tls.key` and `ca.crt`. */
  tls: z.object({ secretName: z.string() }).optional(),
  users: z.array(userSchema).default([]),
  backup: backupSchema.optional(),
  restore: restoreSchema.optional(),
  standby: standbySchema.optional(),
  /** Additional settings for `proxy`, `broker` and `coordinator`, by setting key. */
  settings: z.record(z.string(), stringMapSchema).default({}),
  /** Additional command-line arguments for the Redis servers. */
  redisArgs: z.array(z.string()).default([]),
  /** Kubernetes resource requests and limits for each container type. */
  resources: z
    .partialRecord(
      z.enum(['proxy', 'redis', 'broker', 'coordinator', 'backup']),
      z.looseObject({ requests: recordSchema.optional(), limits: recordSchema.optional() }),
    )
    .default({}),
  nodeSelector: stringMapSchema.default({}),
  tolerations: z.array(recordSchema).default([]),
  /** A Kubernetes `Affinity` for all pods. */
  affinity: z
    .object({
      nodeAffinity: z.unknown().optional(),
      podAffinity: z.unknown().optional(),
      podAntiAffinity: z.record(z.string(), z.array(z.unknown())).optional(),
    })
    .default({}),
  priorityClassName: z.string().optional(),
  podAnnotations: stringMapSchema.default({}),
  podLabels: stringMapSchema.default({}),
  /** A Kubernetes `PodSecurityContext` for all pods. It replaces the default user and group. */
  podSecurityContext: recordSchema.optional(),
  /** Additional Kubernetes containers in each storage pod. */
  sidecars: z.array(recordSchema).default([]),
  /** Exposes the cluster to clients outside Kubernetes. */
  externalAccess: z
    .object({
      type: z.enum(['LoadBalancer', 'NodePort']),
      /** The `host:port` at which cluster clients reach the Service. */
      clusterAddress: z.string().optional(),
      annotations: stringMapSchema.default({}),
      loadBalancerSourceRanges: z.array(z.string()).default([]),
    })
    .optional(),
  /** `allowFrom` lists the Kubernetes `NetworkPolicyPeer`s that may scrape metrics. Defaults to Prometheus pods. */
  metrics: z.object({ allowFrom: z.array(recordSchema).optional() }).default({}),
  imagePullSecrets: z.array(z.object({ name: z.string() })).default([]),
  clusterDomain: z.string(),
  paused: z.boolean(),
});

/**
 * Parses an `Undermoon` object.
 * @param defaultImage The image to use if the spec names none.
 * @returns The resource, or an error message if the spec is invalid, which means that the installed CRD is
 * outdated.
 */
export function parseUndermoon(
  object: KubernetesObject,
  defaultImage?: string,
): Undermoon | string {
  const { name, namespace, uid, generation, deletionTimestamp, finalizers } = object.metadata;
  const spec = specSchema.safeParse({
    image: defaultImage,
    ...recordSchema.safeParse(object['spec']).data,
  });
  if (!spec.success) {
    const [issue] = spec.error.issues;
    return `spec.${issue?.path.join('.') ?? ''}: ${issue?.message ?? 'is invalid'}`;
  }
  const { chunkNumber, shards, replicasPerShard } = spec.data;
  if ((shards === undefined ? replicasPerShard : chunkNumber) !== undefined) {
    return `spec: ${MIXED_LAYOUTS}`;
  }
  const status = recordSchema.safeParse(object['status']);
  return {
    name,
    namespace: namespace ?? 'default',
    uid: uid ?? '',
    generation: generation ?? 0,
    isDeleted: deletionTimestamp !== undefined,
    finalizers: finalizers ?? [],
    spec: spec.data,
    status: status.success ? status.data : {},
  };
}
