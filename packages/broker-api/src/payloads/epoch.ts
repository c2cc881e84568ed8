import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { epochSchema, nodeAddressSchema } from './primitives.ts';
import { wireObject } from './wire-names.ts';

/** Result of an epoch recovery. `failedAddresses` lists the proxies that could not be queried. */
export interface EpochRecovery {
  readonly failedAddresses: readonly NodeAddress[];
}

/** Parses the response of `GET /epoch`, a bare JSON number. */
export const epochPayloadSchema: z.ZodType<Epoch> = epochSchema;

/** Parses `{"failed_addresses": [...]}`. */
export const epochRecoverySchema: z.ZodType<EpochRecovery> = wireObject({
  failed_addresses: z.array(nodeAddressSchema),
});

/** Converts an `EpochRecovery` to its JSON form. */
export function epochRecoveryToJson(recovery: EpochRecovery): unknown {
  return { failed_addresses: recovery.failedAddresses };
}
