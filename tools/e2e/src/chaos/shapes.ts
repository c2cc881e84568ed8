import type { SeededRandom } from '@undermoon/testkit';

/** The numbers that a cluster can change online. */
export interface Counts {
  readonly shards: number;
  /** Per shard. */
  readonly replicas: number;
}

/** A cluster and the hosts that it may use. */
export interface Shape extends Counts {
  readonly layout: 'chunks' | 'shards';
  /** The number of Redis servers on each host. */
  readonly hosts: readonly number[];
}

/** The parts of the initial shape that are not left to the seed. `chunks` excludes the others. */
export interface ShapeFlags {
  readonly chunks?: number | undefined;
  readonly shards?: number | undefined;
  readonly replicas?: number | undefined;
  /** Per host. */
  readonly servers?: number | undefined;
}

/** Enough for three chunks and a spare. */
export const DATA_HOSTS = 7;
const SHARDS_MAX = 5;
export const SERVERS_MAX = 4;
/** The threads per proxy that a seed chooses from. */
export const THREAD_COUNTS: readonly number[] = [1, 3];
const CHUNKS_PROBABILITY = 0.2;

/** Returns the shape that `undermoon up` creates: one host with two servers for each shard, and further hosts as spares. */
export function createShards(shards: number, spares: number): Shape {
  const hosts = Array.from({ length: shards + spares }, () => 2);
  return { layout: 'shards', shards, replicas: 1, hosts };
}

/** Returns the shape of a cluster of chunks, with further hosts as spares. */
export function createChunks(chunks: number, spares: number): Shape {
  return { ...createShards(2 * chunks, spares), layout: 'chunks' };
}

/**
 * Draws an initial shape that can be repaired after the loss of as many hosts as it has replicas.
 * @throws Error if the flags allow none
 */
export function drawShape(random: SeededRandom, flags: ShapeFlags, durability: string): Shape {
  const isPinned = (flags.shards ?? flags.replicas ?? flags.servers) !== undefined;
  const chunks = flags.chunks ?? (!isPinned && random.chance(CHUNKS_PROBABILITY) ? 2 : null);
  if (chunks !== null) return createChunks(chunks, DATA_HOSTS - 2 * chunks);
  const replicas =
    flags.replicas ?? random.pick([0, 1, 1, 2, 2].filter((n) => n >= getReplicasMin(durability)));
  const drawServers = (): number => flags.servers ?? 1 + random.int(SERVERS_MAX);
  for (let attempt = 0; attempt < 100; attempt++) {
    const shards = flags.shards ?? 1 + random.int(SHARDS_MAX);
    const equal = random.chance(0.5) ? drawServers() : null;
    const hosts = Array.from({ length: DATA_HOSTS }, () => equal ?? drawServers());
    if (canRepair(hosts, { shards, replicas }, replicas))
      return { layout: 'shards', shards, replicas, hosts };
  }
  throw new Error(`${DATA_HOSTS} hosts have too few servers for this shape; raise --servers`);
}

/** Returns the fewest replicas per shard that a durability mode accepts. */
export function getReplicasMin(durability: string): number {
  return durability === 'replicated_strict' ? 1 : 0;
}

/** Lists the counts that a cluster can be scaled to, and still be repaired after the loss of `losses` hosts. */
export function listScalingTargets(shape: Shape, replicasMin: number, losses: number): Counts[] {
  if (shape.layout === 'chunks') return [4, 6].map((shards) => ({ shards, replicas: 1 }));
  return Array.from({ length: Math.max(SHARDS_MAX, shape.shards) }, (_, index) => index + 1)
    .flatMap((shards) => [0, 1, 2].map((replicas) => ({ shards, replicas })))
    .filter((counts) => counts.replicas >= replicasMin && canRepair(shape.hosts, counts, losses));
}

/** Checks that a shard that lacks a server always finds a free one on another host, wherever the other servers are. */
function canRepair(
  hosts: readonly number[],
  { shards, replicas }: Counts,
  losses: number,
): boolean {
  const others = hosts.toSorted((a, b) => b - a).slice(losses + replicas);
  const servers = others.reduce((sum, count) => sum + count, 0);
  return others.some((count) => count >= shards) || servers > (shards - 1) * (replicas + 1);
}

export function formatShape({ layout, shards, replicas, hosts }: Shape): string {
  if (layout === 'chunks') return `chunks ${shards / 2}`;
  return `shards ${shards}, replicas ${replicas}, servers ${hosts.join('+')}`;
}
