import * as z from 'zod';
import { wireObject } from './wire-object.ts';

const text = z.string().optional();

/**
 * Unknown codes are accepted, because a newer broker may add some.
 * @internal
 */
export const errorBodySchema = wireObject({
  error: z.string(),
  message: text,
  /** Path of the invalid request field, such as `nodes[1]`. */
  field: text.describe('The invalid request field.'),
  key: text.describe('For INVALID_CONFIG, the configuration key.'),
  value: text.describe('For INVALID_CONFIG, the rejected value.'),
  /** For FAILOVER_BLOCKED, a `BlockedReasonCode`. */
  reason: text.describe('For FAILOVER_BLOCKED, the reason code.'),
  /** For FAILOVER_BLOCKED, the CLI command that forces the failover. */
  command: text,
  /** For ROLES_DIFFER, one sentence per conflict. */
  differences: z.array(z.string()).optional(),
});

/**
 * The body of an error response; `error` is the code. undermoon 0.6.2 sends no other fields except for
 * INVALID_CONFIG, which has `key`, `value` and a `message` of `FIELD_NOT_FOUND` or `INVALID_VALUE`.
 */
export interface ErrorBody extends z.output<typeof errorBodySchema> {}
