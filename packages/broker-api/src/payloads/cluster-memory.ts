import { z } from 'zod';
import { countSchema } from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';

/** The total memory of a cluster's masters, as reported by their Redis servers. */
export interface ClusterMemory {
  /** Memory used by the data, including per-key overhead. */
  readonly usedBytes: number;
  /** Sum of the `maxmemory` limits, or `null` if any master has no limit. */
  readonly maxBytes: number | null;
  /** True if any master has an `allkeys-*` eviction policy. */
  readonly isEvicting: boolean;
}

/** Leaves headroom, because keys are never spread evenly and clients keep writing. */
const MAX_FILL_RATIO = 0.9;

/** Checks whether the data fits into 90% of `maxBytes`. Always true if the cluster evicts keys. */
export function fitsInMemory({ usedBytes, isEvicting }: ClusterMemory, maxBytes: number): boolean {
  return isEvicting || usedBytes <= MAX_FILL_RATIO * maxBytes;
}

/** Returns how many more bytes fit into 90% of `maxBytes`. */
export function getFreeBytes(usedBytes: number, maxBytes: number): number {
  return Math.max(0, MAX_FILL_RATIO * maxBytes - usedBytes);
}

/** Response of the cluster memory route. `memory` is `null` if any master does not report its usage. */
export interface ClusterMemoryPayload {
  readonly memory: ClusterMemory | null;
}

/** Parses a `ClusterMemoryPayload`. */
export const clusterMemorySchema: z.ZodType<ClusterMemoryPayload> = z.object({
  memory: z.nullable(
    wireObject({
      used_bytes: countSchema,
      max_bytes: z.nullable(countSchema),
      is_evicting: z.boolean(),
    }),
  ),
});

/** Converts a `ClusterMemoryPayload` to its JSON form. */
export function clusterMemoryToJson({ memory }: ClusterMemoryPayload): unknown {
  return { memory: memory === null ? null : toWire(memory) };
}
