import * as z from 'zod';

// The JSON encoding of the etcd v3 API: keys and values are base64, 64-bit integers are strings, and zero values
// are omitted.

/** A condition of a transaction. */
export type EtcdCompare = {
  readonly key: string;
  readonly result: 'EQUAL';
} & (
  | { readonly target: 'CREATE'; readonly create_revision: string }
  | { readonly target: 'MOD'; readonly mod_revision: string }
);

/** An operation in a transaction. */
export type EtcdOperation =
  | { readonly request_delete_range: { readonly key: string } }
  | {
      readonly request_put: {
        readonly key: string;
        readonly value: string;
        readonly lease?: string;
      };
    }
  | {
      readonly request_range: {
        readonly key: string;
        readonly range_end?: string;
        readonly min_mod_revision?: string;
      };
    };

/** Runs `success` if all comparisons hold, and `failure` otherwise. */
export interface EtcdTransaction {
  readonly compare: readonly EtcdCompare[];
  readonly success: readonly EtcdOperation[];
  readonly failure: readonly EtcdOperation[];
}

/** A key-value pair with its revisions. */
export interface EtcdEntry {
  readonly key: string;
  readonly value: Buffer;
  readonly modRevision: string;
}

/** The result of a transaction. `reads` has one entry per range operation, in order. */
export interface EtcdResponse {
  readonly clusterId: string;
  readonly revision: string;
  readonly succeeded: boolean;
  readonly reads: readonly (readonly EtcdEntry[])[];
}

/** A member of an etcd cluster. */
export interface EtcdMember {
  /** A 64-bit integer in decimal. `etcdctl` shows it in hexadecimal. */
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Empty until the member has started. */
  readonly clientUrls: readonly string[];
  /** A learner does not vote and does not count towards the quorum. */
  readonly isLearner: boolean;
}

/** What one member reports about itself. */
export interface EtcdStatus {
  readonly memberId: string;
  /** `null` if the member knows of no leader. */
  readonly leaderId: string | null;
}

const memberSchema = z
  .object({
    ID: z.string(),
    name: z.string().default(''),
    peerURLs: z.array(z.string()),
    clientURLs: z.array(z.string()).default([]),
    isLearner: z.boolean().default(false),
  })
  .transform(({ ID, peerURLs, clientURLs, ...member }) => ({
    id: ID,
    peerUrls: peerURLs,
    clientUrls: clientURLs,
    ...member,
  }));

/** Extracts the members from a membership response. */
export const membersSchema: z.ZodType<EtcdMember[]> = z
  .object({ members: z.array(memberSchema) })
  .transform(({ members }) => members);

/** Parses a status response. */
export const statusSchema: z.ZodType<EtcdStatus> = z
  .object({ header: z.object({ member_id: z.string() }), leader: z.string().optional() })
  .transform(({ header, leader }) => ({ memberId: header.member_id, leaderId: leader ?? null }));

const revision = z.string().regex(/^\d{1,19}$/);

const entrySchema: z.ZodType<EtcdEntry> = z
  .object({
    key: z.string(),
    value: z.string().default(''),
    mod_revision: revision,
  })
  .transform((entry) => ({
    key: Buffer.from(entry.key, 'base64').toString(),
    value: Buffer.from(entry.value, 'base64'),
    modRevision: entry.mod_revision,
  }));

/** Parses a transaction response. */
export const transactionSchema: z.ZodType<EtcdResponse> = z
  .object({
    header: z.object({ cluster_id: z.string(), revision }),
    succeeded: z.boolean().default(false),
    responses: z
      .array(
        z.object({
          response_range: z.object({ kvs: z.array(entrySchema).default([]) }).optional(),
        }),
      )
      .default([]),
  })
  .transform(({ header, succeeded, responses }) => ({
    clusterId: header.cluster_id,
    revision: header.revision,
    succeeded,
    reads: responses.flatMap(({ response_range: range }) =>
      range === undefined ? [] : [range.kvs],
    ),
  }));

/** Extracts the lease ID from a grant response. */
export const leaseSchema: z.ZodType<string> = z
  .object({ ID: z.string().regex(/^\d{1,19}$/) })
  .transform(({ ID }) => ID);

/** Extracts the token from an authentication response. */
export const tokenSchema: z.ZodType<string> = z
  .object({ token: z.string().min(1) })
  .transform(({ token }) => token);

/** Extracts the remaining TTL in seconds from a keep-alive response. It is 0 for an expired lease. */
export const keepAliveSchema: z.ZodType<number> = z
  .object({ result: z.object({ TTL: z.coerce.number().default(0) }) })
  .transform(({ result }) => result.TTL);

/** Encodes a key or value for the JSON gateway. */
export function base64(value: string | Buffer): string {
  return Buffer.from(value).toString('base64');
}

/** Returns the `range_end` that selects all keys with `prefix`. Its last character must be below U+007F. */
export function endOfPrefix(prefix: string): string {
  const last = prefix.length - 1;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}
