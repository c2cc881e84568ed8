import { z } from 'zod';
import { brokerAddressSchema } from './broker-address.ts';
import { wireObject } from './wire-names.ts';

/** The broker's runtime configuration: the standby brokers that receive its metadata. */
export interface BrokerConfig {
  readonly replicaAddresses: readonly string[];
}

/** Parses `{"replica_addresses": [...]}` with at most 64 addresses. */
export const brokerConfigSchema: z.ZodType<BrokerConfig> = wireObject({
  replica_addresses: z.array(brokerAddressSchema).max(64),
});

/** Converts a `BrokerConfig` to its JSON form. */
export function brokerConfigToJson(config: BrokerConfig): unknown {
  return { replica_addresses: config.replicaAddresses };
}
