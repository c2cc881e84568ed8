import type { ClusterInfo } from '@undermoon/broker-api/client';
import { REPLICAS_MAX } from '@undermoon/broker-api/internal';

import { LocalClusterError } from './errors.ts';

/** The size of a cluster: shards with replicas, or the number of Redis servers in chunks of four. */
export type Shape =
  | { readonly shards: number; readonly replicas: number }
  | { readonly nodes: number };

/** The counts that `LocalCluster.scale` changes. An omitted one stays as it is. */
export interface ScaleTarget {
  readonly shards?: number | undefined;
  /** Replicas per shard, from 0 to 2. */
  readonly replicas?: number | undefined;
}

/** Describes the first count that no cluster can have, or returns `null`. */
export function findShapeProblem(shape: Shape, min: 0 | 1): string | null {
  const describe = (name: string, expected: string, value: unknown): string =>
    `${name}: expected ${expected}, got ${JSON.stringify(value)}`;
  if ('nodes' in shape) {
    const expected = `a ${min === 0 ? '' : 'positive '}multiple of 4 (two proxies with two Redis servers each)`;
    const isValid = shape.nodes >= min && shape.nodes % 4 === 0;
    return isValid ? null : describe('nodes', expected, shape.nodes);
  }
  const { shards, replicas } = shape;
  if (!(Number.isInteger(shards) && shards >= min)) {
    return describe('shards', `an integer of at least ${min}`, shards);
  }
  const isValid = Number.isInteger(replicas) && replicas >= 0 && replicas <= REPLICAS_MAX;
  return isValid ? null : describe('replicas', `an integer from 0 to ${REPLICAS_MAX}`, replicas);
}

/**
 * Completes the argument of `scale` with the cluster's current counts.
 * @throws LocalClusterError INVALID_ARGUMENT
 */
export function resolveTarget(
  target: ScaleTarget,
  { name, shape: current }: ClusterInfo,
): { shards: number; replicas: number } {
  if (current === undefined) {
    const message = `cannot scale: cluster ${name} consists of chunks. Start it with shards instead of nodes, or convert it with "undermoon cluster convert ${name}" or convertCluster() of @undermoon/admin`;
    throw new LocalClusterError('INVALID_ARGUMENT', message);
  }
  const { shards = current.desiredShards, replicas = current.desiredReplicas } = target;
  const shape = { shards, replicas };
  const problem =
    typeof target === 'object' ? findShapeProblem(shape, 1) : 'expected { shards, replicas }';
  if (problem === null) return shape;
  throw new LocalClusterError('INVALID_ARGUMENT', `cannot scale: ${problem}`);
}

/** Returns the number of servers per proxy that gives each master its own host and leaves no server unused. */
export function chooseServersPerProxy(shape: Shape): number {
  if ('nodes' in shape) return 2;
  return Math.min(shape.shards === 0 ? Infinity : shape.shards, shape.replicas + 1);
}

/** Counts the hosts that a shape needs, given that a host has at most one server of each shard. */
export function countHosts(shape: Shape, serversPerProxy: number): number {
  if ('nodes' in shape) return shape.nodes / 2;
  const { shards, replicas } = shape;
  if (shards === 0) return 0;
  return Math.ceil((shards * (replicas + 1)) / Math.min(serversPerProxy, shards));
}
