import type { ClusterPlan, NewCluster } from '@undermoon/broker-api/client';
import { formatPrefixes, CLUSTER_DEFAULTS, DURABILITIES as MODES } from '@undermoon/cluster-meta';
import {
  checkPositiveInteger,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { countKeysWithFallback } from '../key-counts.ts';
import { checkShapeOptions, rethrowShapeError, type ShapeOptions } from './shape-request.ts';
import { readPrefixes } from './key-prefixes.ts';

/** The values of a cluster's `durability` setting. */
export const DURABILITIES: readonly string[] = MODES;

const OPTION_NAMES = [
  'cluster',
  'shards',
  'replicas',
  'nodes',
  'durability',
  'sharding',
  'recreateLostShards',
  'keyPrefixes',
] as const;

/** Options of `createCluster`. It needs `shards` or `nodes`, and `replicas` defaults to 1. */
export interface CreateClusterOptions extends ClusterOptions, ShapeOptions {
  /** Instead of `shards` and `replicas`: creates chunks, as undermoon 0.6 did, with this many Redis servers, a multiple of 4. */
  readonly nodes?: number | undefined;
  /** One of `DURABILITIES`. Default: `replicated`, or with `nodes`, `async` if a proxy or server supports nothing else. */
  readonly durability?: string | undefined;
  /** The setting `sharding`. With false, which needs one shard, database 0 behaves as on a single server. Default: true. */
  readonly sharding?: boolean | undefined;
  /** The setting `recreate_lost_shards`, which needs `replicas: 0`. Default: false. */
  readonly recreateLostShards?: boolean | undefined;
  /** The prefixes whose keys share a slot. Default: those of common job queues, or none with `nodes`. */
  readonly keyPrefixes?: readonly string[] | undefined;
}

/** The result of `createCluster`. */
export interface CreatedCluster {
  readonly proxies: readonly string[];
  /** Keys that the masters already held; `null` if one of them did not reply. */
  readonly existingKeys: number | null;
}

/**
 * Creates a cluster from free proxies. Coordinators configure the proxies shortly afterwards.
 * @throws AdminError INSUFFICIENT_SERVERS
 */
export function createCluster(options: CreateClusterOptions): Promise<CreatedCluster> {
  return runOperation(options, OPTION_NAMES, async ({ broker, access }) => {
    const request = readRequest(options);
    const name = toClusterName(options.cluster);
    const creation = broker.createCluster(name, request);
    await ('nodeNumber' in request ? creation : creation.catch(rethrowShapeError));
    const meta = await broker.cluster(name);
    if (meta === null) throw new AdminError('REFUSED', `cluster ${name} was deleted concurrently`);
    return {
      proxies: [...new Set(meta.nodes.map(({ proxyAddress }) => proxyAddress))],
      existingKeys: await countKeysWithFallback(meta.nodes, access),
    };
  });
}

/**
 * Returns where `createCluster` would place the shards, and what could then fail. It changes nothing.
 * @throws AdminError INSUFFICIENT_SERVERS
 */
export function previewCreation(options: CreateClusterOptions): Promise<ClusterPlan> {
  return runOperation(options, OPTION_NAMES, async ({ broker }) => {
    const request = readRequest(options);
    const name = toClusterName(options.cluster);
    const plan = broker.previewChange({ kind: 'createCluster', name, ...request });
    return 'nodeNumber' in request ? plan : plan.catch(rethrowShapeError);
  });
}

function readRequest(options: CreateClusterOptions): NewCluster {
  const durability = MODES.find((mode) => mode === options.durability);
  if (durability !== options.durability) {
    throw invalidArgument('durability', DURABILITIES.join(', '), options.durability);
  }
  const { sharding, recreateLostShards } = options;
  const keyPrefixes = options.keyPrefixes && formatPrefixes(readPrefixes(options.keyPrefixes));
  return { ...readSize(options), durability, sharding, recreateLostShards, keyPrefixes };
}

function readSize(options: CreateClusterOptions): NewCluster {
  checkShapeOptions(options);
  const { shards, replicas, nodes } = options;
  if (options.recreateLostShards && replicas !== 0)
    throw invalidArgument(
      'replicas',
      '0 in a cluster that recreates lost shards',
      replicas ?? CLUSTER_DEFAULTS.replicas,
    );
  if (nodes !== undefined) {
    checkPositiveInteger('nodes', nodes);
    if ((shards ?? replicas) === undefined) return { nodeNumber: nodes };
    throw new AdminError('INVALID_ARGUMENT', 'nodes: cannot be combined with shards or replicas');
  }
  if (shards !== undefined) return { shards, replicas };
  throw invalidArgument('shards', 'a positive integer', shards);
}
