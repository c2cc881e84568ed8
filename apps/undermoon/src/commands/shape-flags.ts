import { REPLICAS_MAX } from '@undermoon/broker-api/internal';
import { DURABILITIES, type Durability } from '@undermoon/cluster-meta';

import { readInteger, usage, type Flag, type Invocation } from '../command-line.ts';

/** The highest values of the flags. A cluster cannot have more shards than slots. */
const LIMITS = { shards: 16_384, nodes: 100_000 };

/** Creates a cluster of chunks, the layout of undermoon 0.6. */
export const NODES_FLAG: Flag = {
  name: 'nodes',
  value: 'number',
  doc: 'Create chunks, as undermoon 0.6 did, with this many Redis servers, a multiple of 4',
  isAdvanced: true,
};

/** The setting `recreate_lost_shards` of a new cluster. */
export const RECREATE_FLAG: Flag = {
  name: 'recreate-lost-shards',
  doc: 'For a cache with --replicas 0: recreate the shards of a lost host on free servers, without their data',
};

/** The setting `sharding` of a new cluster. */
export const NO_SHARDING_FLAG: Flag = {
  name: 'no-sharding',
  doc: 'Use one shard, whose database 0 behaves as on a single server',
};

export const DURABILITY_FLAG: Flag = {
  name: 'durability',
  value: 'mode',
  doc: 'replicated (default), replicated_strict or async. The replicated modes acknowledge a write once the replicas have it',
};

/** Reads `--durability`. */
export function readDurability(invocation: Invocation): Durability | undefined {
  const value = invocation.text(DURABILITY_FLAG.name);
  const mode = DURABILITIES.find((each) => each === value);
  if (value === null || mode !== undefined) return mode;
  throw usage(`--durability: expected ${DURABILITIES.join(', ')}, got ${JSON.stringify(value)}`);
}

/** Reads `--recreate-lost-shards`. */
export function readRecreateFlag(
  invocation: Invocation,
  replicas: number | undefined,
): true | undefined {
  if (!invocation.has(RECREATE_FLAG.name)) return undefined;
  if (replicas !== 0) throw usage('--recreate-lost-shards requires --replicas 0');
  return true;
}

/** The counts that were given. `nodes` excludes the other two. */
export interface ShapeFlags {
  readonly shards: number | undefined;
  readonly replicas: number | undefined;
  readonly nodes: number | undefined;
  /** Set by `--no-sharding`, which implies one shard. */
  readonly sharding?: false;
}

/** Reads `--shards`, `--replicas`, `--nodes` and `--no-sharding`. */
export function readShapeFlags(invocation: Invocation, max: typeof LIMITS = LIMITS): ShapeFlags {
  const read = (flag: string, bounds: { min: number; max: number; also?: string }) =>
    invocation.has(flag) ? readInteger(invocation, flag, { ...bounds, otherwise: 0 }) : undefined;
  const other = ['shards', 'replicas', 'no-sharding'].find((flag) => invocation.has(flag));
  if (invocation.has('nodes') && other !== undefined) {
    throw usage(`--nodes and --${other} are mutually exclusive`);
  }
  const shards = read('shards', { min: 1, max: max.shards });
  if (invocation.has('no-sharding') && (shards ?? 1) > 1)
    throw usage('--no-sharding allows only one shard; omit it or --shards');
  return {
    ...(invocation.has('no-sharding') ? { shards: shards ?? 1, sharding: false } : { shards }),
    replicas: read('replicas', { min: 0, max: REPLICAS_MAX }),
    nodes: read('nodes', { min: 4, max: max.nodes, also: 'a multiple of 4' }),
  };
}
