import { z } from 'zod';
import { countSchema } from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';

/** The memory of a cluster's masters, as their Redis servers tell it. */
export interface ClusterMemory {
  /** What the keys take, with all that belongs to them. */
  readonly usedBytes: number;
  /** Their `maxmemory`; null: one of them has none. */
  readonly maxBytes: number | null;
  /** Whether one of them removes keys of any kind when its memory is full, not only those that expire. */
  readonly isEvicting: boolean;
}

/** How full masters may be made: keys are never spread quite evenly, and clients go on writing. */
const FILLED_MAX = 0.9;

/** Whether all keys have room in masters with so much memory together, or are removed when they have none. */
export function hasRoomIn({ usedBytes, isEvicting }: ClusterMemory, maxBytes: number): boolean {
  return isEvicting || usedBytes <= FILLED_MAX * maxBytes;
}

/** `{"memory": {...}}`; null: a master does not tell. */
export interface ClusterMemoryPayload {
  readonly memory: ClusterMemory | null;
}

/** Reads the memory of a cluster. */
export const clusterMemorySchema: z.ZodType<ClusterMemoryPayload> = z.object({
  memory: z.nullable(
    wireObject({
      used_bytes: countSchema,
      max_bytes: z.nullable(countSchema),
      is_evicting: z.boolean(),
    }),
  ),
});

/** The wire form of `ClusterMemoryPayload`. */
export function clusterMemoryToJson({ memory }: ClusterMemoryPayload): unknown {
  return { memory: memory === null ? null : toWire(memory) };
}
