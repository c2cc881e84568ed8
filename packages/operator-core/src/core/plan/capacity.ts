import { fitsInMemory } from '@undermoon/broker-api/internal';
import { parseMemorySize } from '@undermoon/cluster-meta';
import { formatBytes } from '@undermoon/runtime';
import type { Undermoon } from '../resource.ts';
import { getLayout, getShape } from '../shape.ts';
import { findCluster, getCurrentShape, hasIdleShards, isMigrating } from './members.ts';
import type { ObservedState } from './observed-state.ts';

const MIB = 1024 * 1024;

/** Describes why the requested size cannot be applied. */
export interface ShrinkBlocker {
  /** Status message that gives the reason and the remedy. */
  readonly message: string;
  /** The resource with the reduced values reset to their current ones. */
  readonly resource: Undermoon;
}

/** Checks whether the spec asks for fewer shards or less memory than the cluster has. */
export function isShrinking(state: ObservedState): boolean {
  return isScalingIn(state) || isReducingMemory(state);
}

function isScalingIn(state: ObservedState): boolean {
  const cluster = findCluster(state);
  if (cluster === null || isMigrating(cluster) || hasIdleShards(cluster)) return false;
  return getCurrentShape(state).size > getShape(state.resource).size;
}

function isReducingMemory(state: ObservedState): boolean {
  const current = getCurrentMaxMemory(state);
  return current !== null && current > state.resource.spec.maxMemory;
}

/** Returns the `maxmemory` that the cluster stores for each Redis server, in MB, or `null` if it is unknown. */
export function getCurrentMaxMemory(state: ObservedState): number | null {
  const bytes = parseMemorySize(findCluster(state)?.config.redis?.['maxmemory'] ?? '') ?? 0;
  return bytes === 0 ? null : Math.ceil(bytes / MIB);
}

/**
 * Checks that the data fits the requested size.
 * @returns The reason shrinking is blocked, or `null` if the data fits or an eviction policy is set.
 */
export function findShrinkBlocker(state: ObservedState): ShrinkBlocker | null {
  const { resource } = state;
  const { spec } = resource;
  if (!isShrinking(state) || spec.maxMemoryPolicy !== 'noeviction') return null;
  const { field } = getLayout(resource);
  const { size } = getShape(resource);
  const message = describeShortage(state);
  if (message === null) return null;
  const kept = {
    [field]: isScalingIn(state) ? getCurrentShape(state).size : size,
    maxMemory: isReducingMemory(state)
      ? (getCurrentMaxMemory(state) ?? spec.maxMemory)
      : spec.maxMemory,
  };
  return { message, resource: { ...resource, spec: { ...spec, ...kept } } };
}

function describeShortage(state: ObservedState): string | null {
  const { resource, memory } = state;
  if (memory === null) return 'cannot shrink until all masters report their memory usage';
  const { field, redisPorts } = getLayout(resource);
  const { size } = getShape(resource);
  const { usedBytes, largestBytes = 0 } = memory;
  const maxBytes = resource.spec.maxMemory * MIB;
  const capacity = size * redisPorts.length * maxBytes;
  if (!fitsWithoutEviction(usedBytes, capacity))
    return `cannot shrink: the data uses about ${formatRoughly(usedBytes)}, but ${field} ${size} provides only ${formatBytes(capacity)}; increase ${field} or maxMemory`;
  // Added shards first take over some of the data.
  const isFinal = isReducingMemory(state) && getCurrentShape(state).size >= size;
  if (!isFinal || fitsWithoutEviction(largestBytes, maxBytes)) return null;
  return `cannot shrink: the largest shard uses about ${formatRoughly(largestBytes)}, but maxMemory provides only ${formatBytes(maxBytes)}; increase maxMemory`;
}

/** Ignores the policy of the running servers, which may not be that of the spec. */
function fitsWithoutEviction(usedBytes: number, maxBytes: number): boolean {
  return fitsInMemory({ usedBytes, maxBytes, isEvicting: false }, maxBytes);
}

/** Keeps the status from changing with every write. */
function formatRoughly(bytes: number): string {
  return formatBytes(Number(Math.ceil(bytes / MIB).toPrecision(2)) * MIB);
}

/** Checks whether the remaining shards need their new `maxmemory` before a scale-in can fit the data. */
export function needsMemoryFirst(state: ObservedState): boolean {
  const { resource, memory } = state;
  if (memory === null || memory.maxBytes === null || !isScalingIn(state)) return false;
  const capacity = (memory.maxBytes / getCurrentShape(state).size) * getShape(resource).size;
  return !fitsWithoutEviction(memory.usedBytes, capacity);
}
