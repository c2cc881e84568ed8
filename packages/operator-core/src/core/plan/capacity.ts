import { fitsInMemory } from '@undermoon/broker-api';
import type { Undermoon } from '../resource.ts';
import { storageSetName } from '../names.ts';
import { countChunks, findCluster, hasFreeChunks, isMigrating } from './members.ts';
import type { ObservedState } from './observed-state.ts';

const MASTERS_PER_CHUNK = 2;
const MIB = 1024 * 1024;

/** Describes reason the requested size cannot be applied. */
export interface ShrinkBlocker {
  /** Status message that gives the reason and the remedy. */
  readonly message: string;
  /** The resource with the reduced values reset to their current ones. */
  readonly resource: Undermoon;
}

/** Checks whether the spec asks for fewer chunks or less memory than the cluster has. */
export function isShrinking(state: ObservedState): boolean {
  return isScalingIn(state) || isReducingMemory(state);
}

function isScalingIn(state: ObservedState): boolean {
  const cluster = findCluster(state);
  if (cluster === null || isMigrating(cluster) || hasFreeChunks(cluster)) return false;
  return countChunks(cluster) > state.resource.spec.chunkNumber;
}

function isReducingMemory(state: ObservedState): boolean {
  const current = getCurrentMaxMemory(state);
  const wasCreated = findCluster(state) !== null || state.resource.status['created'] === true;
  return wasCreated && current !== null && current > state.resource.spec.maxMemory;
}

/** Returns the `maxmemory` currently configured for each Redis server, in MB. */
function getCurrentMaxMemory({ resource, sets }: ObservedState): number | null {
  return sets.find(({ name }) => name === storageSetName(resource, 'a'))?.maxMemory ?? null;
}

/**
 * Checks that the data fits the requested size.
 * @returns The reason shrinking is blocked, or `null` if the data fits or an eviction policy is set.
 */
export function findShrinkBlocker(state: ObservedState): ShrinkBlocker | null {
  const { resource, memory } = state;
  const { spec } = resource;
  if (!isShrinking(state) || spec.maxMemoryPolicy !== 'noeviction') return null;
  const capacity = spec.chunkNumber * MASTERS_PER_CHUNK * spec.maxMemory;
  // Use the eviction policy from the spec; the running servers may still have the previous one.
  if (memory !== null && fitsInMemory({ ...memory, isEvicting: false }, capacity * MIB))
    return null;
  const used = memory === null ? null : Math.ceil(memory.usedBytes / MIB);
  const chunks = countChunks(findCluster(state));
  const size = {
    chunkNumber: isScalingIn(state) ? chunks : spec.chunkNumber,
    maxMemory: isReducingMemory(state)
      ? (getCurrentMaxMemory(state) ?? spec.maxMemory)
      : spec.maxMemory,
  };
  const message =
    used === null
      ? 'cannot shrink until all masters report their memory usage'
      : `cannot shrink: the data uses about ${Number(used.toPrecision(2))} MB, but chunkNumber ${spec.chunkNumber} provides only ${capacity} MB; increase chunkNumber or maxMemory`;
  return { message, resource: { ...resource, spec: { ...spec, ...size } } };
}

/** Checks whether the remaining chunks need their new `maxmemory` before a scale-in can fit the data. */
export function needsMemoryFirst(state: ObservedState): boolean {
  const { resource, memory } = state;
  const chunks = countChunks(findCluster(state));
  if (memory === null || memory.maxBytes === null || !isScalingIn(state)) return false;
  const capacity = (memory.maxBytes / chunks) * resource.spec.chunkNumber;
  return !fitsInMemory(memory, capacity);
}
