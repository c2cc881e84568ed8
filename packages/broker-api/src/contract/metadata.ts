import { parseEpoch, type Epoch } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { convert, orNull, reject, toJsonSchema } from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countTextSchema,
  epochSchema,
  forceSchema,
  nodeAddressSchema,
} from '../payloads/primitives.ts';
import { wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { META_STORE_VERSIONS, metaStoreSchema } from './meta-store.ts';
import { defineRoutes } from './route.ts';

// A dump passes through unchanged, because it may be of another version. The broker checks it when it restores it.
const rawDumpSchema = z.unknown().meta({
  get allOf() {
    return [z.object({ version: z.enum(META_STORE_VERSIONS) }), metaStoreSchema].map(toJsonSchema);
  },
});

const trueSchema = convert(
  z.literal('true').optional(),
  (text) => text !== undefined,
  (isSet) => (isSet ? ('true' as const) : undefined),
);

const restoreQuerySchema = wireObject(
  {
    /** Marks a periodic push to a standby broker. */
    isStandby: trueSchema,
    /** Replaces the broker's tokens with those in the dump, even ones that have been revoked since. */
    withTokens: trueSchema,
  },
  { isStandby: 'standby', withTokens: 'tokens' },
);

/** The query parameters of `PUT /metadata`. */
export interface RestoreOptions extends RequestValue<typeof restoreQuerySchema> {}

const epochRecoverySchema = wireObject({
  failedAddresses: z.array(nodeAddressSchema),
});

/** Result of an epoch recovery. `failedAddresses` lists the proxies that could not be queried. */
export interface EpochRecovery extends z.output<typeof epochRecoverySchema> {}

/** A watcher's position: the last epoch it has seen, and the stream that the epoch belongs to. */
export interface WatchCursor {
  readonly epoch: Epoch;
  /** Identifies one uninterrupted history of one broker. If `null`, only the epoch is compared. */
  readonly stream: string | null;
}

const streamSchema = z.string().min(1).max(64);

const watchChangesSchema = wireObject(
  {
    stream: streamSchema,
    epoch: epochSchema,
    /** Clusters that were created or changed. */
    clusters: z.array(clusterNameSchema),
    removedClusters: z.array(clusterNameSchema),
    /** Proxies that were registered, joined or left a cluster, failed or recovered. */
    proxies: z.array(nodeAddressSchema),
    removedProxies: z.array(nodeAddressSchema),
    /** True if the broker cannot compute the changes. The lists are then empty and the watcher must reload everything. */
    isResync: z.boolean(),
  },
  { isResync: 'resync' },
);

/** The changes between a cursor and `epoch`. The next cursor is `{ epoch, stream }`. */
export interface WatchChanges extends z.output<typeof watchChangesSchema> {}

const epochTextSchema = convert(
  z.unknown().meta({ type: 'string', pattern: '^[0-9]{1,16}$' }),
  (text, payload) =>
    parseEpoch(text) ??
    reject(payload, `expected an integer from 0 to ${Number.MAX_SAFE_INTEGER}`, []),
  String,
);

const watchQuerySchema = wireObject({
  /** The epoch of the cursor, or `null` to get an immediate resync. */
  since: orNull(epochTextSchema),
  /** The stream of the cursor. */
  stream: orNull(streamSchema),
  /** Maximum time to wait for a change, or `null` for the broker's default. */
  waitMs: orNull(countTextSchema),
});

/** Routes that concern the entire metadata. */
export const METADATA_ROUTES = defineRoutes('broker', {
  metadata: {
    method: 'GET',
    path: '/api/v3/metadata',
    role: 'admin',
    reveals: 'metadata',
    summary: 'Returns a dump of all metadata.',
    response: rawDumpSchema,
    hasEtag: true,
  },
  restoreMetadata: {
    method: 'PUT',
    path: '/api/v3/metadata',
    role: 'admin',
    summary: 'Replaces all metadata with a dump.',
    query: restoreQuerySchema,
    body: rawDumpSchema,
    codes: ['INVALID_META_VERSION', 'INVALID_USER', 'EPOCH_SMALLER_THAN_CURRENT'],
    hasLargeBody: true,
  },
  topology: {
    method: 'GET',
    path: '/api/v3/topology',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the metadata without tokens and users. It cannot be restored.',
    response: metaStoreSchema,
    hasEtag: true,
  },
  epoch: {
    method: 'GET',
    path: '/api/v3/epoch',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the global epoch.',
    response: epochSchema,
  },
  recoverEpochs: {
    method: 'PUT',
    path: '/api/v3/epoch/recovery',
    role: 'admin',
    summary:
      'Adopts the roles from proxies with newer metadata and raises the epoch above theirs. Returns the unreachable proxies.',
    query: forceSchema,
    response: epochRecoverySchema,
  },
  setEpoch: {
    method: 'PUT',
    path: '/api/v3/epoch/:epoch',
    role: 'admin',
    summary: 'Raises the global epoch to the given value.',
    codes: ['EPOCH_SMALLER_THAN_CURRENT'],
  },
  watch: {
    method: 'GET',
    path: '/api/v3/watch',
    role: 'read',
    summary: 'Waits for changes after an epoch.',
    query: watchQuerySchema,
    response: watchChangesSchema,
    textType: 'text/event-stream',
    codes: ['OVERLOADED', 'SHUTTING_DOWN'],
  },
});
