import {
  migrationTaskToJson,
  nodeToJson,
  parseMigrationTaskJson,
  parseNodeJson,
  type ClusterName,
  type Durability,
  type MigrationTask,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser } from './parse-payload.ts';
import {
  clusterNameSchema,
  countSchema,
  durabilitySchema,
  nodeAddressSchema,
} from './primitives.ts';
import { orNull, toWire, wireObject } from './wire-names.ts';
import { migrationTaskShape, nodeShape } from './wire-shapes.ts';

/** A node count. Depending on the route, it is the number of nodes to add or the desired total. */
export interface NodeNumberRequest {
  readonly nodeNumber: number;
}

/** Body of `POST /clusters/meta/<name>`. */
export interface CreateClusterRequest extends NodeNumberRequest {
  /** `null` for the broker's default. */
  readonly durability: Durability | null;
}

/** The effect that a cluster change would have, as returned for `dry_run=true`. */
export interface ClusterPlan {
  readonly clusterName: ClusterName;
  /** Number of nodes after the change. */
  readonly nodeNumber: number;
  /** Proxies that would join, in chunk order. */
  readonly addedProxies: readonly NodeAddress[];
  /** Proxies that would become free. */
  readonly removedProxies: readonly NodeAddress[];
  /** Total number of slots that would be migrated. */
  readonly slotCount: number;
  /** The migrations that would be planned, using the current master addresses. Their epochs are provisional. */
  readonly tasks: readonly MigrationTask[];
}

/** Parses `{"node_number": n, "durability": mode}`. The store validates the number. */
export const createClusterSchema: z.ZodType<CreateClusterRequest> = wireObject({
  node_number: countSchema,
  durability: orNull(z.nullable(durabilitySchema)),
});

/** Parses `{"node_number": n}`, the number of nodes to add. The store validates the value. */
export const addNodesSchema: z.ZodType<NodeNumberRequest> = wireObject({
  node_number: countSchema,
});

/** Parses `{"cluster_node_number": n}`, the desired total number of nodes. */
export const addNodesUpToSchema: z.ZodType<NodeNumberRequest> = z
  .object({ cluster_node_number: countSchema })
  .transform((request) => ({ nodeNumber: request.cluster_node_number }));

/** Parses the array of added nodes. */
export const nodesSchema: z.ZodType<readonly NodeMeta[]> = z.array(
  fromDocumentParser((value) => parseNodeJson(value), nodeShape),
);

/** Parses the optional `dry_run` query parameter: `true`, `1`, `false` or `0`. */
export const dryRunSchema: z.ZodType<{ readonly isDryRun: boolean }> = z
  .object({ dry_run: z.enum(['true', '1', 'false', '0']).optional() })
  .transform((query) => ({ isDryRun: query.dry_run === 'true' || query.dry_run === '1' }));

/** Parses the optional `force` query parameter: `true`, `1`, `false` or `0`. */
export const forceSchema: z.ZodType<{ readonly isForced: boolean }> = z
  .object({ force: z.enum(['true', '1', 'false', '0']).optional() })
  .transform((query) => ({ isForced: query.force === 'true' || query.force === '1' }));

/** Parses the response of a dry run. */
export const clusterPlanSchema: z.ZodType<ClusterPlan> = z
  .object({
    plan: wireObject({
      cluster_name: clusterNameSchema,
      node_number: countSchema,
      added_proxies: z.array(nodeAddressSchema),
      removed_proxies: z.array(nodeAddressSchema),
      slot_count: countSchema,
      tasks: z.array(
        fromDocumentParser((value) => parseMigrationTaskJson(value), migrationTaskShape),
      ),
    }),
  })
  .transform(({ plan }) => plan);

/** Converts a `ClusterPlan` to its JSON form. */
export function clusterPlanToJson(plan: ClusterPlan): unknown {
  return { plan: toWire({ ...plan, tasks: plan.tasks.map(migrationTaskToJson) }) };
}

/** Converts the added nodes to their JSON form. */
export function nodesToJson(nodes: readonly NodeMeta[]): unknown {
  return nodes.map(nodeToJson);
}

/** Builds the request body for adding nodes or creating a cluster. */
export function addNodesToJson(request: NodeNumberRequest): unknown {
  return { node_number: request.nodeNumber };
}

/** Builds the request body for adding nodes up to a total. */
export function addNodesUpToToJson(request: NodeNumberRequest): unknown {
  return { cluster_node_number: request.nodeNumber };
}
