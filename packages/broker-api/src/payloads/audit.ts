import type { ClusterName, Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { orNull, toWire, wireObject } from './wire-names.ts';
import {
  clusterNameSchema,
  countSchema,
  countTextSchema,
  epochSchema,
  nodeAddressSchema,
} from './primitives.ts';

/** One mutation in the audit log. */
export interface AuditEntry {
  /** Increases monotonically and is never reused within a log. */
  readonly id: number;
  /** Unix milliseconds. */
  readonly time: number;
  /** The requested operation, such as `create-cluster`. */
  readonly command: string;
  readonly cluster: ClusterName | null;
  readonly proxy: NodeAddress | null;
  /** The reporter ID, for failure reports. */
  readonly reporter: string | null;
  /** Other arguments as `name=value` pairs, or `null` if there are none or an older broker wrote the entry. */
  readonly detail: string | null;
  /** `ok`, or the error code. */
  readonly outcome: string;
  readonly epochBefore: Epoch;
  readonly epochAfter: Epoch;
  /**
   * The caller: `token:<name>`, `bootstrap` for the configured token, or `anonymous`. This and the next three fields
   * describe the HTTP request, and are `null` for the broker's own actions.
   */
  readonly actor: string | null;
  readonly requestId: string | null;
  readonly remoteAddress: string | null;
  readonly userAgent: string | null;
}

/** A page of the audit log, newest entry first. */
export interface AuditPayload {
  readonly entries: readonly AuditEntry[];
}

/** Filters for the audit log. A `null` field matches every entry. */
export interface AuditQuery {
  /** Maximum number of entries, from 1 to 1000. The newest are returned. */
  readonly limit: number;
  /** Matches entries at or after this time, in Unix milliseconds. */
  readonly since: number | null;
  /** Matches entries with a lower ID. Used for pagination. */
  readonly before: number | null;
  readonly cluster: ClusterName | null;
  readonly proxy: NodeAddress | null;
  readonly command: string | null;
  readonly outcome: string | null;
}

const DEFAULT_LIMIT = 100;
const LIMIT_MAX = 1000;

/** Maximum length of each string in an audit entry. */
export const AUDIT_TEXT_LENGTH_MAX = 512;

const text = z.string().max(AUDIT_TEXT_LENGTH_MAX);

/** Parses one audit entry. */
export const auditEntrySchema: z.ZodType<AuditEntry> = wireObject({
  id: countSchema,
  time: countSchema,
  command: text,
  cluster: z.nullable(clusterNameSchema),
  proxy: z.nullable(nodeAddressSchema),
  reporter: z.nullable(text),
  detail: orNull(z.nullable(text)),
  outcome: text,
  epoch_before: epochSchema,
  epoch_after: epochSchema,
  actor: orNull(z.nullable(text)),
  request_id: z.nullable(text),
  remote_address: z.nullable(text),
  user_agent: z.nullable(text),
});

/** Parses `{"entries": [...]}`. */
export const auditPayloadSchema: z.ZodType<AuditPayload> = z.object({
  entries: z.array(auditEntrySchema).max(LIMIT_MAX),
});

/** Parses the query parameters of `GET /audit`. */
export const auditQuerySchema: z.ZodType<AuditQuery> = z.object({
  limit: countTextSchema
    .refine((limit) => limit >= 1 && limit <= LIMIT_MAX, `expected 1 to ${LIMIT_MAX}`)
    .optional()
    .transform((limit) => limit ?? DEFAULT_LIMIT),
  since: orNull(countTextSchema),
  before: orNull(countTextSchema),
  cluster: orNull(clusterNameSchema),
  proxy: orNull(nodeAddressSchema),
  command: orNull(text),
  outcome: orNull(text),
});

/** Converts an audit entry to its JSON form. */
export const auditEntryToJson: (entry: AuditEntry) => unknown = toWire;
