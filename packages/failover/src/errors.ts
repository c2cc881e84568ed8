/**
 * Error codes of this package, which also appear in notices:
 * - `INVALID_OPTION`: an option of `createCoordinator` is invalid; the message names it;
 * - `LISTEN_FAILED`: `metricsAddress` cannot be listened on; the cause is the operating system's error;
 * - `CLOSED`: the coordinator, or the connection, was closed meanwhile;
 * - `PROXY_UNREACHABLE`, `PROXY_TIMEOUT`, `PROXY_CONNECTION_LOST`: a proxy did not reply;
 * - `PROXY_NOT_MY_META`: the proxy announces another host than the metadata gives it;
 * - `PROXY_AUTH_FAILED`: the proxy rejected `controlPassword`;
 * - `PROXY_RESTARTED`: the metadata was meant for an earlier process of the proxy;
 * - `PROXY_TRY_AGAIN`, `PROXY_REFUSED`, `PROXY_BAD_REPLY`: the proxy rejected the command or sent an invalid reply;
 * - `EFFECT_TIMEOUT`: an operation timed out;
 * - `UNEXPECTED`: a bug; the log has the details.
 */
export type FailoverErrorCode =
  | 'INVALID_OPTION'
  | 'LISTEN_FAILED'
  | 'CLOSED'
  | 'PROXY_UNREACHABLE'
  | 'PROXY_TIMEOUT'
  | 'PROXY_CONNECTION_LOST'
  | 'PROXY_NOT_MY_META'
  | 'PROXY_AUTH_FAILED'
  | 'PROXY_RESTARTED'
  | 'PROXY_TRY_AGAIN'
  | 'PROXY_REFUSED'
  | 'PROXY_BAD_REPLY'
  | 'EFFECT_TIMEOUT'
  | 'UNEXPECTED';

/** An error with a stable `code`. */
export class FailoverError extends Error {
  readonly code: FailoverErrorCode;

  constructor(code: FailoverErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    this.name = 'FailoverError';
    this.code = code;
  }
}
