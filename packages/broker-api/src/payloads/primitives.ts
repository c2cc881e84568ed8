import {
  JSON_SCHEMAS,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import { normalizeRanges, SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';
import * as z from 'zod';
import { convert, fromValueParser, orDefault, orNull, pairOf, typed } from './codecs.ts';
import { wireObject } from './wire-object.ts';

/** Parses a `host:port` address. */
export const nodeAddressSchema = fromValueParser(
  parseNodeAddress,
  'an address "host:port"',
  JSON_SCHEMAS.address,
);

/** Parses a cluster name. */
export const clusterNameSchema = fromValueParser(
  parseClusterName,
  'a cluster name of 1 to 31 characters out of A-Z a-z 0-9 @ - _',
  JSON_SCHEMAS.clusterName,
);

/** Parses an epoch from a JSON number. Strings are accepted only in URLs. */
export const epochSchema = fromValueParser(
  (value) => (typeof value === 'number' ? parseEpoch(value) : null),
  `an integer from 0 to ${Number.MAX_SAFE_INTEGER}`,
  JSON_SCHEMAS.count,
);

/** Parses a non-negative integer. */
export const countSchema: z.ZodType<number> = z.int().min(0);

/** Parses a zone label of 1 to 255 characters. */
export const zoneSchema: z.ZodType<string> = z.string().min(1).max(255);

/** Parses a proxy weight, an integer from 1 to 1,000. */
export const weightSchema: z.ZodType<number> = z.int().min(1).max(1000);

const slotSchema = z
  .int()
  .min(0)
  .max(SLOT_COUNT - 1);

/** Parses and normalizes a list of `[first, last]` slots. */
export const rangesSchema: z.ZodType<SlotRanges> = convert(
  typed<readonly SlotRange[]>(z.array(pairOf(slotSchema)).max(SLOT_COUNT)),
  (ranges) => normalizeRanges(ranges) ?? [],
  (ranges) => ranges,
);

/** Parses a non-negative integer from a query parameter. */
export const countTextSchema: z.ZodType<number> = convert(
  z.string().regex(/^\d{1,15}$/, 'expected an integer'),
  Number,
  String,
);

/** Parses a page size from a query parameter. */
export const limitUpTo = (max: number) =>
  countTextSchema.refine((limit) => limit >= 1 && limit <= max, `expected 1 to ${max}`);

/** Parses an optional boolean query parameter. It is sent only if it is true. */
export const flagSchema = convert(
  z.enum(['true', '1', 'false', '0']).optional(),
  (text) => text === 'true' || text === '1',
  (isSet) => (isSet ? ('true' as const) : undefined),
);

/** Parses the `force` query parameter. */
export const forceSchema = wireObject({ isForced: flagSchema }, { isForced: 'force' });

export const pageSchema = wireObject({
  offset: orDefault(countTextSchema, 0),
  limit: orNull(countTextSchema),
});

/** Selects part of a sorted listing. A `null` limit means no limit. */
export interface Page extends z.output<typeof pageSchema> {}

/** The response of the routes that list proxies. */
export const addressesSchema = wireObject({ addresses: z.array(nodeAddressSchema) });
