import { CodedError, isInstance } from '@undermoon/runtime';

/**
 * The reason a stream ended or its input was rejected.
 *
 * | code                 | meaning                                                                        |
 * | -------------------- | ------------------------------------------------------------------------------ |
 * | `INVALID_OPTION`     | an option or URL is unknown or invalid                                         |
 * | `CONNECTION_FAILED`  | the server could not be reached                                                |
 * | `CONNECTION_LOST`    | the connection closed unexpectedly                                             |
 * | `TIMED_OUT`          | the server did not respond in time                                             |
 * | `UNAUTHORIZED`       | the credentials are wrong or lack a permission                                 |
 * | `BUSY`               | the server is running a slow script                                            |
 * | `LOADING`            | the server is still loading its data                                           |
 * | `NO_MASTER_LINK`     | the server is a replica that is disconnected from its master                   |
 * | `MISCONF`            | the server cannot save to its disk                                             |
 * | `REFUSED`            | the server replied with another error, which the message quotes                |
 * | `NO_BACKLOG`         | the server has no replication backlog, which `from: 'now'` requires            |
 * | `HISTORY_LOST`       | a partial resync is impossible and `acceptSnapshot` is false                   |
 * | `MALFORMED`          | the server violated the replication protocol                                   |
 * | `UNKNOWN_FORMAT`     | the snapshot has an unsupported RDB version or type                            |
 * | `CORRUPT_SNAPSHOT`   | the snapshot has an invalid structure, length or checksum                      |
 * | `LIMIT_EXCEEDED`     | a key, value or command exceeds one of the configured limits                   |
 * | `HANDLER_FAILED`     | a handler threw an error, available as `cause`                                 |
 * | `CLOSED`             | `close` or `destroy(reason)` was called; `cause` is that reason                |
 */
export type ReplicationErrorCode =
  | 'INVALID_OPTION'
  | 'CONNECTION_FAILED'
  | 'CONNECTION_LOST'
  | 'TIMED_OUT'
  | 'UNAUTHORIZED'
  | 'BUSY'
  | 'LOADING'
  | 'NO_MASTER_LINK'
  | 'MISCONF'
  | 'REFUSED'
  | 'NO_BACKLOG'
  | 'HISTORY_LOST'
  | 'MALFORMED'
  | 'UNKNOWN_FORMAT'
  | 'CORRUPT_SNAPSHOT'
  | 'LIMIT_EXCEEDED'
  | 'HANDLER_FAILED'
  | 'CLOSED';

/** The error class of this library. Match on `code`; the message may change. */
export class ReplicationError extends CodedError<ReplicationErrorCode> {
  override readonly name = 'ReplicationError';
}

export function corruptSnapshot(reason: string): ReplicationError {
  return new ReplicationError('CORRUPT_SNAPSHOT', `the snapshot is corrupt: ${reason}`);
}

export function invalidOption(message: string): ReplicationError {
  return new ReplicationError('INVALID_OPTION', message);
}

const TRANSIENT_CODES = new Set<ReplicationErrorCode>([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'TIMED_OUT',
  'BUSY',
  'LOADING',
  'NO_MASTER_LINK',
  'MISCONF',
]);
/** Node.js error codes for a rejected certificate, or for a server without TLS. */
const TLS_MISMATCH = /CERT|UNABLE_TO_VERIFY|UNKNOWN_CA|WRONG_VERSION/;
/** Transient errors that Redis sends with the generic code ERR. */
const TRANSIENT_REPLY = /max number of clients|BGSAVE failed/;

/** Checks whether another attempt with the same options can succeed. */
export function isTransient({ code, message, cause }: ReplicationError): boolean {
  if (isInstance(cause, Error) && 'code' in cause && TLS_MISMATCH.test(String(cause.code)))
    return false;
  return TRANSIENT_CODES.has(code) || (code === 'REFUSED' && TRANSIENT_REPLY.test(message));
}
