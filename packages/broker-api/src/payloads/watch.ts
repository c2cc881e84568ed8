import {
  parseEpoch,
  type ClusterName,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromValueParser } from './parse-payload.ts';
import {
  clusterNameSchema,
  countTextSchema,
  epochSchema,
  nodeAddressSchema,
} from './primitives.ts';
import { toWire, wireObject } from './wire-names.ts';

/** A watcher's position: the last epoch it has seen, and the stream that the epoch belongs to. */
export interface WatchCursor {
  readonly epoch: Epoch;
  /** Identifies one uninterrupted history of one broker. If `null`, only the epoch is compared. */
  readonly stream: string | null;
}

/** The changes between a cursor and `epoch`. The next cursor is `{ epoch, stream }`. */
export interface WatchChanges {
  readonly stream: string;
  readonly epoch: Epoch;
  /** True if the broker cannot compute the changes. The lists are then empty and the watcher must reload everything. */
  readonly isResync: boolean;
  /** Clusters that were created or changed. */
  readonly clusters: readonly ClusterName[];
  readonly removedClusters: readonly ClusterName[];
  /** Proxies that were registered, joined or left a cluster, failed or recovered. */
  readonly proxies: readonly NodeAddress[];
  readonly removedProxies: readonly NodeAddress[];
}

/** The parameters of a watch request. */
export interface WatchQuery {
  /** The cursor, or `null` to get an immediate resync. */
  readonly since: WatchCursor | null;
  /** Maximum time to wait for a change, or `null` for the broker's default. */
  readonly waitMs: number | null;
}

/** Parses a watch response. */
export const watchChangesSchema: z.ZodType<WatchChanges> = wireObject({
  stream: z.string().min(1).max(64),
  epoch: epochSchema,
  resync: z.boolean(),
  clusters: z.array(clusterNameSchema),
  removed_clusters: z.array(clusterNameSchema),
  proxies: z.array(nodeAddressSchema),
  removed_proxies: z.array(nodeAddressSchema),
}).transform(({ resync: isResync, ...changes }) => ({ ...changes, isResync }));

const epochTextSchema = fromValueParser(
  (value) => (typeof value === 'string' ? parseEpoch(value) : null),
  `an integer from 0 to ${Number.MAX_SAFE_INTEGER}`,
  { type: 'string', pattern: '^[0-9]{1,16}$' },
);

/** Parses the `since`, `stream` and `wait_ms` query parameters. */
export const watchQuerySchema: z.ZodType<WatchQuery> = z
  .object({
    since: epochTextSchema.optional(),
    stream: z.string().min(1).max(64).optional(),
    wait_ms: countTextSchema.optional(),
  })
  .transform(({ since, stream, wait_ms: waitMs }) => ({
    since: since === undefined ? null : { epoch: since, stream: stream ?? null },
    waitMs: waitMs ?? null,
  }));

/** Converts `WatchChanges` to its JSON form. */
export function watchChangesToJson({ isResync: resync, ...changes }: WatchChanges): unknown {
  return toWire({ ...changes, resync });
}
