import { CodedError } from '@undermoon/runtime';

/** The `code` of a `ProxyError`. */
export type ProxyErrorCode =
  /** An option has an invalid value. The message names the option. */
  | 'INVALID_OPTION'
  /** The proxy cannot listen on the address. */
  | 'LISTEN_FAILED'
  /** The call needs `listen()` to have resolved, or needs a port that the proxy does not have. */
  | 'NOT_LISTENING'
  /** `setMetadata` rejected the metadata. The message says why. */
  | 'METADATA_REJECTED'
  /**
   * `listen` cannot reach or use the `upstream`. The message has the URL without its password, the cause and the fix.
   */
  | 'UPSTREAM_UNAVAILABLE'
  /** `keyStats` could not scan a Redis server. The message says why. */
  | 'SCAN_FAILED'
  /** The proxy has already been closed or destroyed. */
  | 'CLOSED';

/** An error from the proxy's API. Failures of individual commands are RESP error replies instead. */
export class ProxyError extends CodedError<ProxyErrorCode> {
  override readonly name = 'ProxyError';
}

/** Creates the error for a member of a proxy that is used before `listen`. */
export function notStarted(member: string): ProxyError {
  const text = `${member} is not available before the proxy has started: await listen() first`;
  return new ProxyError('NOT_LISTENING', text);
}
