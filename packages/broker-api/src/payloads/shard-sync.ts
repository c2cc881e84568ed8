import { parseSyncRequestJson, type ClusterName, type SyncRequest } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser } from './parse-payload.ts';
import { clusterNameSchema } from './primitives.ts';
import { syncRequestShape } from './wire-shapes.ts';

/** Parses the body of `POST /shards/sync`. */
export const syncRequestsSchema: z.ZodType<{ readonly requests: readonly SyncRequest[] }> =
  z.object({ requests: z.array(fromDocumentParser(parseSyncRequestJson, syncRequestShape)) });

/** Parses the response of `POST /shards/sync`: the clusters that changed. */
export const syncResultSchema: z.ZodType<{ readonly clusters: readonly ClusterName[] }> = z.object({
  clusters: z.array(clusterNameSchema),
});
