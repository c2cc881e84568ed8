import {
  clusterToJson,
  parseClusterJson,
  type ClusterMeta,
  type ClusterName,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser, createMapSchema } from './parse-payload.ts';
import { clusterNameSchema, countSchema } from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';
import { clusterShape } from './wire-shapes.ts';

/** Response of the cluster metadata route. `cluster` is `null` if the cluster does not exist. */
export interface ClusterPayload {
  readonly cluster: ClusterMeta | null;
}

/** A summary of a cluster, computed after applying the migration limit. */
export interface ClusterInfo {
  readonly name: ClusterName;
  /** Total number of nodes, four per chunk. */
  readonly nodeNumber: number;
  /** Number of masters that own slots, plus their replicas. */
  readonly nodeNumberWithSlots: number;
  readonly isMigrating: boolean;
}

/** Changes to a cluster's configuration, as field and value pairs that are applied in order. */
export type ConfigChanges = readonly (readonly [field: string, value: string])[];

/**
 * Parses `{"cluster": …}`. A missing field is read as `null`, so check the HTTP status first: error bodies would
 * parse as a missing cluster.
 */
export const clusterSchema: z.ZodType<ClusterPayload> = z
  .object({ cluster: z.nullable(fromDocumentParser(parseClusterJson, clusterShape)).optional() })
  .transform(({ cluster }) => ({ cluster: cluster ?? null }));

/** Parses a `ClusterInfo`. */
export const clusterInfoSchema: z.ZodType<ClusterInfo> = wireObject({
  name: clusterNameSchema,
  node_number: countSchema,
  node_number_with_slots: countSchema,
  is_migrating: z.boolean(),
});

/** Parses an object of strings into `ConfigChanges`, preserving key order. */
export const configChangesSchema: z.ZodType<ConfigChanges> = createMapSchema(
  (key) => key,
  'a field name',
  z.string(),
).transform((changes) => [...changes]);

/** Converts a `ClusterPayload` to its JSON form. */
export function clusterPayloadToJson(payload: ClusterPayload): unknown {
  return { cluster: payload.cluster === null ? null : clusterToJson(payload.cluster) };
}

/** Converts a `ClusterInfo` to its JSON form. */
export const clusterInfoToJson: (info: ClusterInfo) => unknown = toWire;
