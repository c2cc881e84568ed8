import * as z from 'zod';
import { listOf, omitDefault, orNull } from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countSchema,
  countTextSchema,
  epochSchema,
  limitUpTo,
  nodeAddressSchema,
} from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';

const DEFAULT_LIMIT = 100;
const LIMIT_MAX = 1000;

/** Maximum length of each string in an audit entry. */
export const AUDIT_TEXT_LENGTH_MAX = 512;

const text = z.string().max(AUDIT_TEXT_LENGTH_MAX);

/** @internal */
export const auditEntrySchema = wireObject({
  /** Increases monotonically and is never reused within a log. */
  id: countSchema,
  /** Unix milliseconds. */
  time: countSchema,
  /** The requested operation, such as `create-cluster`; `read` for a read of sensitive data; or `denied` for a request that got 401 or 403. */
  command: text,
  cluster: clusterNameSchema.nullable(),
  proxy: nodeAddressSchema.nullable(),
  /** The reporter ID, for failure reports. */
  reporter: text.nullable(),
  /** Other arguments as `name=value` pairs, or `null` if there are none. */
  detail: text.nullable(),
  /** `ok`, or the error code. */
  outcome: text,
  epochBefore: epochSchema,
  epochAfter: epochSchema,
  /**
   * The caller: `token:<name>`, `bootstrap` for the configured token, or `anonymous`. This and the next three fields
   * describe the HTTP request, and are `null` for the broker's own actions.
   */
  actor: text.nullable(),
  requestId: text.nullable(),
  remoteAddress: text.nullable(),
  userAgent: text.nullable(),
});

/** One mutation, read of sensitive data or denied request in the audit log. */
export interface AuditEntry extends z.output<typeof auditEntrySchema> {}

const auditQuerySchema = wireObject({
  /** Maximum number of entries, from 1 to 1000. The newest are returned. */
  limit: omitDefault(limitUpTo(LIMIT_MAX), DEFAULT_LIMIT),
  /** Matches entries at or after this time, in Unix milliseconds. */
  since: orNull(countTextSchema),
  /** Matches entries with a lower ID. Used for pagination. */
  before: orNull(countTextSchema),
  cluster: orNull(clusterNameSchema),
  proxy: orNull(nodeAddressSchema),
  command: orNull(text),
  outcome: orNull(text),
});

/** Filters for the audit log. A `null` field matches every entry. */
export interface AuditQuery extends z.output<typeof auditQuerySchema> {}

/** The route of the audit log. */
export const AUDIT_ROUTES = defineRoutes('broker', {
  audit: {
    method: 'GET',
    path: '/api/v3/audit',
    role: 'read',
    summary: 'Returns the audit log of recent mutations, with their callers and outcomes.',
    query: auditQuerySchema,
    response: wireObject({
      /** Newest first. */
      entries: listOf<AuditEntry>(auditEntrySchema).max(LIMIT_MAX),
    }),
  },
});
