import { AdminError } from '@undermoon/admin';
import { BrokerClientError } from '@undermoon/broker-api/client';
import { CodedError } from '@undermoon/runtime';

const STATUS = {
  INVALID_OPTION: 500,
  INVALID_REQUEST: 400,
  CONFIRMATION_REQUIRED: 400,
  CLUSTER_NOT_FOUND: 404,
  PREVIEW_EXPIRED: 409,
  LOADING: 503,
  NOT_RUNNING: 503,
  OVERLOADED: 503,
} as const;

/** An expected failure of the console. */
export class ConsoleError extends CodedError<keyof typeof STATUS> {
  override readonly name = 'ConsoleError';
}

interface Failure {
  readonly status: number;
  readonly error: string;
  readonly message: string;
}

/** Describes an expected error for the user. Returns `null` for any other. */
export function describeError(error: unknown): Failure | null {
  if (error instanceof ConsoleError) {
    return { status: STATUS[error.code], error: error.code, message: error.message };
  }
  if (error instanceof AdminError) {
    const status =
      error.code === 'INVALID_ARGUMENT' ? 400 : error.code.endsWith('_NOT_FOUND') ? 404 : 409;
    return { status, error: error.code, message: error.message };
  }
  if (!(error instanceof BrokerClientError)) return null;
  const message = error.explanation ?? error.message;
  return { status: error.status ?? 503, error: error.code, message };
}
