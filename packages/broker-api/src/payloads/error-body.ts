import { z } from 'zod';

/**
 * The body of an error response; `error` is the code. undermoon 0.6.2 sends no other fields except for
 * INVALID_CONFIG, which has `key`, `value` and a `message` of `FIELD_NOT_FOUND` or `INVALID_VALUE`.
 */
export interface ErrorBody {
  readonly error: string;
  readonly message?: string | undefined;
  /** Path of the invalid request field, such as `nodes[1]`. */
  readonly field?: string | undefined;
  readonly key?: string | undefined;
  readonly value?: string | undefined;
  /** For FAILOVER_BLOCKED, a `BlockedReasonCode`. */
  readonly reason?: string | undefined;
  /** For FAILOVER_BLOCKED, the CLI command that forces the failover. */
  readonly command?: string | undefined;
  /** For ROLES_DIFFER, one sentence per conflict. */
  readonly differences?: readonly string[] | undefined;
}

/** Parses an error body. Unknown codes are accepted, because a newer broker may add some. */
export const errorBodySchema: z.ZodType<ErrorBody> = z.object({
  error: z.string(),
  message: z.string().optional(),
  field: z.string().optional(),
  key: z.string().optional(),
  value: z.string().optional(),
  reason: z.string().optional(),
  command: z.string().optional(),
  differences: z.array(z.string()).optional(),
});
