import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { clusterNameSchema, countTextSchema, nodeAddressSchema } from './primitives.ts';

/** Selects part of a sorted listing. A `null` limit means no limit. */
export interface Page {
  readonly offset: number;
  readonly limit: number | null;
}

/** Response of the route that lists cluster names. */
export interface ClusterNamesPayload {
  readonly names: readonly ClusterName[];
}

/** Response of the routes that list proxy addresses. */
export interface AddressesPayload {
  readonly addresses: readonly NodeAddress[];
}

/** Parses `{"names": [...]}`. */
export const clusterNamesSchema: z.ZodType<ClusterNamesPayload> = z.object({
  names: z.array(clusterNameSchema),
});

/** Parses `{"addresses": [...]}`. */
export const addressesSchema: z.ZodType<AddressesPayload> = z.object({
  addresses: z.array(nodeAddressSchema),
});

/** Parses the `offset` and `limit` query parameters. */
export const pageSchema: z.ZodType<Page> = z
  .object({ offset: countTextSchema.optional(), limit: countTextSchema.optional() })
  .transform(({ offset, limit }) => ({ offset: offset ?? 0, limit: limit ?? null }));
