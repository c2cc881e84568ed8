// How many servers and threads a machine runs, and which shape a set of machines can hold. The servers of a cluster have
// equal `maxmemory`, so a larger machine runs more of them. Everything here is pure.

import { fitsInMemory } from '@undermoon/broker-api/internal';
import { SERVERS_MAX } from './layout.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
export const MAX_MEMORY_BYTES_MIN: number = 16 * MIB;
/** The least memory that is left for the kernel, the proxy and the control plane. On a small machine, a third is not enough. */
const RESERVED_BYTES_MIN = 512 * MIB;
/**
 * The preferred range of a server's `maxmemory`. A smaller server is mostly buffers, and a larger one takes more than
 * a minute to sync.
 */
const SERVER_BYTES = { min: 256 * MIB, max: 10 * GIB };
/**
 * The factor by which memory sizes may differ and still count as equal. Machines of one type report slightly different
 * amounts of memory.
 */
const TOLERANCE = 1.05;

export interface Resources {
  readonly cores: number;
  readonly memoryBytes: number;
}

export interface Size {
  readonly servers: number;
  readonly maxMemoryBytes: number;
}

/** The size of the first machine, to which the others are proportional. */
export interface ReferenceSize extends Size {
  readonly memoryBytes: number;
}

export interface Shape {
  readonly shards: number;
  readonly replicas: number;
}

/** A cluster, as a machine that joins it sees it. */
export interface ClusterUsage extends Shape {
  readonly maxMemoryBytes: number;
  /** The cluster's setting. With false, it keeps its only shard. */
  readonly sharding?: boolean | undefined;
  /** The memory that each master uses. */
  readonly usedBytes: readonly number[];
  /** The number of servers of each working machine. */
  readonly machines: readonly number[];
}

/**
 * Returns the total `maxmemory` of a machine's servers. The remaining third is for the pages that are copied during a
 * fork, for replication and client buffers, for fragmentation, and for the other services.
 */
function getDataBytes(memoryBytes: number): number {
  return Math.max(
    memoryBytes / 3,
    Math.min((2 * memoryBytes) / 3, memoryBytes - RESERVED_BYTES_MIN),
  );
}

/**
 * Returns the fewest servers for a machine. Two ensure that one server's fork fits even if it copies every page, and
 * `replicas + 1` give the cluster as many shards as machines.
 */
function getServersMin(replicas: number): number {
  return Math.max(2, replicas + 1);
}

function divideMemory(memoryBytes: number, servers: number): number {
  return Math.floor(getDataBytes(memoryBytes) / servers / MIB) * MIB;
}

/** Gives the proxy half of the cores, and at most one thread for each GiB. */
export function countThreads({ cores, memoryBytes }: Resources): number {
  const threads = Math.floor(Math.min(cores / 2, memoryBytes / GIB));
  // With TLS, the first of several threads serves no clients.
  return threads < 3 ? 1 : threads;
}

/** Gives the servers half of the cores. Their number is a multiple of the copies, so that equal machines leave none unused. */
export function sizeFirstMachine(
  { cores, memoryBytes }: Resources,
  replicas: number,
  chosen: { readonly [Key in keyof Size]?: number | undefined } = {},
): Size {
  const dataBytes = getDataBytes(memoryBytes);
  const countGroups = (servers: number): number => servers / (replicas + 1);
  const groups = Math.min(
    Math.max(countGroups(cores / 2), Math.ceil(countGroups(dataBytes / SERVER_BYTES.max))),
    countGroups(dataBytes / (chosen.maxMemoryBytes ?? SERVER_BYTES.min)),
    countGroups(SERVERS_MAX),
  );
  const { servers = Math.max(getServersMin(replicas), Math.floor(groups) * (replicas + 1)) } =
    chosen;
  return { servers, maxMemoryBytes: chosen.maxMemoryBytes ?? divideMemory(memoryBytes, servers) };
}

/** Returns how many servers of this size a later machine runs, which may be none. */
export function countServers(
  { cores, memoryBytes }: Resources,
  reference: ReferenceSize,
  maxMemoryBytes: number,
): number {
  const proportional = (TOLERANCE * reference.servers * memoryBytes) / reference.memoryBytes;
  // Since the first machine was set up, `maxmemory` may have been lowered or raised.
  const lowered = Math.min((proportional * reference.maxMemoryBytes) / maxMemoryBytes, 2 * cores);
  const fitting = Math.min(reference.servers, getDataBytes(memoryBytes) / maxMemoryBytes);
  const servers = Math.max(proportional, lowered, fitting);
  return Math.floor(Math.min(servers, memoryBytes / maxMemoryBytes, SERVERS_MAX));
}

/**
 * Sizes a machine that joins while the cluster is still growing. For a small one, `maxmemory` is lowered if that is the
 * better way to a missing replica, or gives the cluster more memory.
 * @returns `null` if the machine can run no server, or the data leaves no room for the replicas that it should add.
 */
export function sizeEarlyMachine(
  resources: Resources,
  reference: ReferenceSize,
  cluster: ClusterUsage,
  desiredReplicas: number,
): Size | null {
  const { maxMemoryBytes } = cluster;
  const unchanged = { servers: countServers(resources, reference, maxMemoryBytes), maxMemoryBytes };
  const servers = Math.min(getServersMin(desiredReplicas), reference.servers);
  const lowered = {
    servers,
    maxMemoryBytes: Math.min(maxMemoryBytes, divideMemory(resources.memoryBytes, servers)),
  };
  const getCapacity = (size: Size): number => {
    if (size.servers === 0 || !canLowerMaxMemory(cluster, size.maxMemoryBytes)) return 0;
    const machines = [...cluster.machines, size.servers];
    const shape = planGrowth({ ...cluster, ...size, machines }, desiredReplicas);
    if (shape === null) return 0;
    const capacity = shape.shards * size.maxMemoryBytes;
    const isLoss =
      shape.replicas === cluster.replicas && capacity < cluster.shards * maxMemoryBytes;
    return isLoss ? 0 : capacity;
  };
  const capacity = getCapacity(unchanged);
  if (unchanged.servers < servers && TOLERANCE * getCapacity(lowered) > capacity) return lowered;
  return capacity > 0 ? unchanged : null;
}

/**
 * Checks whether the data fits into a lower `maxmemory`. An eviction policy does not count, because a join must not
 * delete data.
 */
export function canLowerMaxMemory(cluster: ClusterUsage, maxMemoryBytes: number): boolean {
  if (maxMemoryBytes >= cluster.maxMemoryBytes) return true;
  return (
    maxMemoryBytes >= MAX_MEMORY_BYTES_MIN && fits(Math.max(...cluster.usedBytes), maxMemoryBytes)
  );
}

/** Returns the largest shape that machines with these numbers of servers can hold. Replicas come first. */
export function findLargestShape(machines: readonly number[], desiredReplicas: number): Shape {
  const replicas = Math.max(0, Math.min(desiredReplicas, machines.length - 1));
  // A shard has at most one server on each machine.
  const canHold = (shards: number): boolean =>
    sum(machines.map((servers) => Math.min(servers, shards))) >= shards * (replicas + 1);
  let shards = Math.floor(sum(machines) / (replicas + 1));
  while (!canHold(shards)) shards--;
  return { shards, replicas };
}

/** Returns the shape for the cluster's machines, or `null` if its replicas need fewer shards than the data does. */
export function planGrowth(cluster: ClusterUsage, desiredReplicas: number): Shape | null {
  const largest = findLargestShape(cluster.machines, desiredReplicas);
  const shape = cluster.sharding === false ? { ...largest, shards: 1 } : largest;
  if (shape.replicas > cluster.replicas && shape.shards < cluster.shards)
    return fitsInShards(cluster, shape.shards) ? shape : null;
  const isSmaller = shape.replicas < cluster.replicas || shape.shards < cluster.shards;
  return isSmaller ? { shards: cluster.shards, replicas: cluster.replicas } : shape;
}

export function fitsInShards(cluster: ClusterUsage, shards: number): boolean {
  return shards >= cluster.shards || fits(sum(cluster.usedBytes), shards * cluster.maxMemoryBytes);
}

function fits(usedBytes: number, maxBytes: number): boolean {
  return fitsInMemory({ usedBytes, maxBytes, isEvicting: false }, maxBytes);
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
