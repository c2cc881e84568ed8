import {
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type ClusterName,
  type Durability,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromValueParser } from './parse-payload.ts';

/** Parses a `host:port` address. */
export const nodeAddressSchema: z.ZodType<NodeAddress> = fromValueParser(
  parseNodeAddress,
  'an address "host:port"',
  { type: 'string', pattern: '^.+:[0-9]{1,5}$', examples: ['10.0.0.1:6001'] },
);

/** Parses a cluster name. */
export const clusterNameSchema: z.ZodType<ClusterName> = fromValueParser(
  parseClusterName,
  'a cluster name of 1 to 31 characters out of A-Z a-z 0-9 @ - _',
  { type: 'string', pattern: '^[A-Za-z0-9@_-]{1,31}$' },
);

/** Parses an epoch from a JSON number. Strings are accepted only in URLs. */
export const epochSchema: z.ZodType<Epoch> = fromValueParser(
  (value) => (typeof value === 'number' ? parseEpoch(value) : null),
  `an integer from 0 to ${Number.MAX_SAFE_INTEGER}`,
  { type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER },
);

/** Parses a non-negative integer. */
export const countSchema: z.ZodType<number> = z.int().min(0);

/** Parses a zone label of 1 to 255 characters. */
export const zoneSchema: z.ZodType<string> = z.string().min(1).max(255);

/** Parses a proxy weight, an integer from 1 to 1,000. */
export const weightSchema: z.ZodType<number> = z.int().min(1).max(1000);

/** Parses a non-negative integer from a query parameter. */
export const countTextSchema: z.ZodType<number, string> = z
  .string()
  .regex(/^\d{1,15}$/, 'expected an integer')
  .transform(Number);

/** Parses the `durability` setting of a cluster. */
export const durabilitySchema: z.ZodType<Durability> = z.enum([
  'async',
  'replicated',
  'replicated_strict',
]);
