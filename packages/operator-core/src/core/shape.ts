// In both layouts, the storage pods with the same ordinal replicate each other: they are a chunk, or a shard.

import type { StoredCluster } from '@undermoon/broker-api';
import { CLUSTER_DEFAULTS, HOST_PORTS } from '@undermoon/cluster-meta';
import { SIDES, storageSetName, type Side } from './names.ts';
import type { Undermoon } from './resource.ts';

/** How the pods of a cluster are arranged. */
export interface Layout {
  readonly name: StoredCluster['layout'];
  /** The field of the spec that has the size. */
  readonly field: 'chunkNumber' | 'shards';
  /** The StatefulSets. The proxy in pod n of the kth one has the index `sides.length * n + k`. */
  readonly sides: readonly Side[];
  /** One for each Redis server of a pod, and so for each shard that the pod has a copy of. */
  readonly redisPorts: readonly number[];
}

/** The ports of the Redis servers in a pod of a chunk. */
export const REDIS_PORTS: readonly number[] = [HOST_PORTS.firstRedis, HOST_PORTS.firstRedis + 1];

/** Where a proxy serves cluster clients from outside Kubernetes. */
export const SINGLE_NODE_PORT = 6007;

/** Where the Redis servers of a standby replicate from its pod. */
export const STANDBY_PORT = 6007;

const LAYOUTS: Readonly<Record<Layout['name'], Layout>> = {
  chunks: { name: 'chunks', field: 'chunkNumber', sides: ['a', 'b'], redisPorts: REDIS_PORTS },
  shards: { name: 'shards', field: 'shards', sides: SIDES, redisPorts: [HOST_PORTS.firstRedis] },
};

/** The size of a cluster. */
export interface Shape {
  /** The number of chunks or shards, depending on the layout. */
  readonly size: number;
  /** Per shard. */
  readonly replicas: number;
}

/** The number of pods in each storage StatefulSet, starting with `a`. */
export type SetSizes = readonly number[];

/** Returns the layout of a resource. One without any size consists of chunks. */
export const getLayout = ({ spec }: Undermoon): Layout =>
  LAYOUTS[spec.shards === undefined ? 'chunks' : 'shards'];

/** Returns the shape that a resource asks for. */
export const getShape = ({ spec }: Undermoon): Shape => ({
  size: spec.shards ?? spec.chunkNumber ?? 1,
  replicas: spec.replicasPerShard ?? CLUSTER_DEFAULTS.replicas,
});

/** Returns the number of pods that the shape of a resource needs in each StatefulSet. */
export function getSetSizes(resource: Undermoon): SetSizes {
  const { size, replicas } = getShape(resource);
  return getLayout(resource).sides.map((_, copy) => (copy <= replicas ? size : 0));
}

/** Returns the number of storage pods of a shape. */
export const countPods = ({ size, replicas }: Shape): number => size * (replicas + 1);

/** Returns the names of the storage pods. */
export const listStoragePods = (resource: Undermoon, sizes: SetSizes): readonly string[] =>
  getLayout(resource).sides.flatMap((side, copy) =>
    Array.from({ length: sizes[copy] ?? 0 }, (_, n) => `${storageSetName(resource, side)}-${n}`),
  );

/** Returns the StatefulSet, as a position in `sides`, and the ordinal of the pod with a proxy index. */
export function locateProxy(resource: Undermoon, index: number): [copy: number, ordinal: number] {
  const { length } = getLayout(resource).sides;
  return [index % length, Math.floor(index / length)];
}
