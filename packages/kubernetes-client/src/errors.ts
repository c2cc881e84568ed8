import { tryParseJson } from '@undermoon/runtime';
import * as z from 'zod';

/** Schema of the `Status` object in an error response. */
const statusSchema = z.object({ reason: z.string().optional(), message: z.string().optional() });

/** An error response from the API server, or a failure to reach it. */
export class KubernetesError extends Error {
  override readonly name = 'KubernetesError';
  readonly code = 'KUBERNETES';
  /** The HTTP status code, or 0 if there was no response. */
  readonly status: number;
  /** The API's reason, such as `Conflict` or `AlreadyExists`. Without a response it is `Unreachable`, `Timeout` or `Aborted`. */
  readonly reason: string;

  constructor(status: number, reason: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
    this.reason = reason;
  }
}

/** Converts the body of a response that reports a failure. */
export function parseErrorResponse(status: number, text: string): KubernetesError {
  const parsed = statusSchema.safeParse(tryParseJson(text));
  const { reason, message } = parsed.success ? parsed.data : {};
  return new KubernetesError(
    status,
    reason ?? `Status${status}`,
    message ?? `the API server responded with status ${status}`,
  );
}
