import { REPLICAS_MAX } from '@undermoon/broker-api/internal';
import type { Kind, KubernetesObject } from '@undermoon/kubernetes-client';
import { DURABILITIES, type Durability } from '@undermoon/cluster-meta';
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

/** An ACL user that the operator manages. */
export interface UserSpec {
  readonly name: string;
  /** `ACL SETUSER` rules without passwords, separated by spaces. */
  readonly rules: string;
  /** The Secret and key that hold the user's passwords, one per line. */
  readonly passwordSecret: { readonly name: string; readonly key: string };
  /** Limit per proxy; 0 for none. */
  readonly maxConnections: number;
  /** Limit per proxy; 0 for none. */
  readonly maxCommandsPerSecond: number;
}

/** Where a backup is stored, and how to access it. */
export interface ArchiveSpec {
  /** `s3://bucket/prefix`, or a directory on the volume of `claimName`. */
  readonly location: string;
  /** Name of a Secret whose `key` holds the encryption keys, one per line. */
  readonly keySecret: string;
  readonly claimName?: string | undefined;
  /** Name of a Secret with `AWS_*` variables. */
  readonly credentialsSecret?: string | undefined;
  readonly serviceAccountName?: string | undefined;
  /** URL of an S3-compatible service. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
}

/** A continuous backup of the cluster. */
export interface BackupSpec extends ArchiveSpec {
  /** The retention period, such as `7d`. */
  readonly keep: string;
  /** The servers to take snapshots from: `auto` (the default), `master` or `replica`. */
  readonly snapshotFrom?: string | undefined;
}

/** The backup that a new cluster starts with. */
export interface RestoreSpec extends ArchiveSpec {
  /** An RFC 3339 time. Defaults to the newest point, unless there has been a break. */
  readonly at?: string | undefined;
  /** Takes the newest data of each shard up to that time, even from different times. */
  readonly allowStale?: boolean | undefined;
  /** Also restores the cluster's settings. */
  readonly settings?: boolean | undefined;
}

/** The desired state of a cluster. The API server fills in defaults from the CRD. */
export interface UndermoonSpec {
  readonly clusterName: string;
  /** The number of chunks. Excludes `shards`, and defaults to 1 without it. */
  readonly chunkNumber?: number | undefined;
  /** The number of shards. Excludes `chunkNumber`. */
  readonly shards?: number | undefined;
  /** From 0 to 2, and only with `shards`. Defaults to 1. */
  readonly replicasPerShard?: number | undefined;
  /** `maxmemory` of each Redis server, in MB. */
  readonly maxMemory: number;
  readonly maxMemoryPolicy: string;
  /** `async` acknowledges a write once the master has it; the other modes also wait for the replica. */
  readonly durability: Durability;
  /** False limits the cluster to one shard, whose database 0 behaves as on a single server. Defaults to true. */
  readonly sharding?: boolean | undefined;
  /** Seconds that a replica may fall behind and still be promoted. If absent, the cluster's setting is left as it is. */
  readonly failoverMaxLoss?: number | undefined;
  readonly port: number;
  /** The image that the resource names, or else the operator's default. */
  readonly image: string;
  readonly redisImage: string;
  readonly imagePullPolicy: string;
  readonly brokers: number;
  readonly coordinators: number;
  readonly persistence: {
    readonly enabled: boolean;
    readonly size: string;
    readonly storageClassName?: string | undefined;
  };
  readonly deletionPolicy: 'Retain' | 'Delete';
  readonly separateNodes: 'Required' | 'Preferred';
  /** Name of a Secret that replaces the generated client password. */
  readonly passwordSecret?: string | undefined;
  /** Name of a Secret that replaces all generated credentials. */
  readonly credentialsSecret?: string | undefined;
  /** Requires TLS on every connection. The Secret has `tls.crt`, `tls.key` and `ca.crt`. */
  readonly tls?: { readonly secretName: string } | undefined;
  readonly users: readonly UserSpec[];
  readonly backup?: BackupSpec | undefined;
  readonly restore?: RestoreSpec | undefined;
  /** Additional settings for `proxy`, `broker` and `coordinator`, by setting key. */
  readonly settings: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** Additional command-line arguments for the Redis servers. */
  readonly redisArgs: readonly string[];
  /** Kubernetes resource requests and limits for each container type. */
  readonly resources: Readonly<
    Partial<Record<ContainerType, Partial<Record<'requests' | 'limits', object | undefined>>>>
  >;
  readonly nodeSelector: Readonly<Record<string, string>>;
  readonly tolerations: readonly Readonly<Record<string, unknown>>[];
  /** A Kubernetes `Affinity` for all pods. */
  readonly affinity: {
    readonly nodeAffinity?: unknown;
    readonly podAffinity?: unknown;
    readonly podAntiAffinity?: Readonly<Record<string, readonly unknown[]>> | undefined;
  };
  readonly priorityClassName?: string | undefined;
  readonly podAnnotations: Readonly<Record<string, string>>;
  readonly podLabels: Readonly<Record<string, string>>;
  /** A Kubernetes `PodSecurityContext` for all pods. It replaces the default user and group. */
  readonly podSecurityContext?: Readonly<Record<string, unknown>> | undefined;
  /** Additional Kubernetes containers in each storage pod. */
  readonly sidecars: readonly Readonly<Record<string, unknown>>[];
  /** Exposes the cluster to clients outside Kubernetes. */
  readonly externalAccess?:
    | {
        readonly type: 'LoadBalancer' | 'NodePort';
        /** The `host:port` at which cluster clients reach the Service. */
        readonly clusterAddress?: string | undefined;
        readonly annotations: Readonly<Record<string, string>>;
        readonly loadBalancerSourceRanges: readonly string[];
      }
    | undefined;
  /** `allowFrom` lists the Kubernetes `NetworkPolicyPeer`s that may scrape metrics. Defaults to Prometheus pods. */
  readonly metrics: {
    readonly allowFrom?: readonly Readonly<Record<string, unknown>>[] | undefined;
  };
  readonly imagePullSecrets: readonly { readonly name: string }[];
  readonly clusterDomain: string;
  readonly paused: boolean;
}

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

const userSchema: z.ZodType<UserSpec> = z.object({
  name: z.string(),
  rules: z.string(),
  passwordSecret: z.object({ name: z.string(), key: z.string() }),
  maxConnections: z.int().min(0),
  maxCommandsPerSecond: z.int().min(0),
});

const archiveSchema = z.object({
  location: z.string(),
  keySecret: z.string(),
  claimName: z.string().optional(),
  credentialsSecret: z.string().optional(),
  serviceAccountName: z.string().optional(),
  endpoint: z.string().optional(),
  region: z.string().optional(),
});

const specSchema: z.ZodType<UndermoonSpec> = z.object({
  clusterName: z.string(),
  chunkNumber: z.int().min(1).optional(),
  shards: z.int().min(1).optional(),
  replicasPerShard: z.int().min(0).max(REPLICAS_MAX).optional(),
  maxMemory: z.int().min(1),
  maxMemoryPolicy: z.string(),
  durability: z.enum(DURABILITIES),
  sharding: z.boolean().optional(),
  failoverMaxLoss: z.int().min(0).optional(),
  port: z.int().min(1).max(65_535),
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
  passwordSecret: z.string().optional(),
  credentialsSecret: z.string().optional(),
  tls: z.object({ secretName: z.string() }).optional(),
  users: z.array(userSchema).default([]),
  backup: archiveSchema
    .extend({ keep: z.string(), snapshotFrom: z.string().optional() })
    .optional(),
  restore: archiveSchema
    .extend({
      at: z.string().optional(),
      allowStale: z.boolean().optional(),
      settings: z.boolean().optional(),
    })
    .optional(),
  settings: z.record(z.string(), stringMapSchema).default({}),
  redisArgs: z.array(z.string()).default([]),
  resources: z
    .partialRecord(
      z.enum(['proxy', 'redis', 'broker', 'coordinator', 'backup']),
      z.looseObject({ requests: recordSchema.optional(), limits: recordSchema.optional() }),
    )
    .default({}),
  nodeSelector: stringMapSchema.default({}),
  tolerations: z.array(recordSchema).default([]),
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
  podSecurityContext: recordSchema.optional(),
  sidecars: z.array(recordSchema).default([]),
  externalAccess: z
    .object({
      type: z.enum(['LoadBalancer', 'NodePort']),
      clusterAddress: z.string().optional(),
      annotations: stringMapSchema.default({}),
      loadBalancerSourceRanges: z.array(z.string()).default([]),
    })
    .optional(),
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
