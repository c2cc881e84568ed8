import type { NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { nodeAddressSchema } from './primitives.ts';
import { wireObject } from './wire-names.ts';

/** The broker's runtime configuration: the standby brokers that receive its metadata. */
export interface BrokerConfig {
  readonly replicaAddresses: readonly NodeAddress[];
}

/** Parses `{"replica_addresses": [...]}` with at most 64 addresses. */
export const brokerConfigSchema: z.ZodType<BrokerConfig> = wireObject({
  replica_addresses: z.array(nodeAddressSchema).max(64),
});

/** Converts a `BrokerConfig` to its JSON form. */
export function brokerConfigToJson(config: BrokerConfig): unknown {
  return { replica_addresses: config.replicaAddresses };
}
