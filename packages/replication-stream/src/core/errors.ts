/**
 * Why a stream ended, or a parser refused its bytes.
 *
 * | code                 | meaning                                                                        |
 * | -------------------- | ------------------------------------------------------------------------------ |
 * | `CONNECTION_FAILED`  | the server could not be reached                                                |
 * | `CONNECTION_LOST`    | the connection ended, perhaps in the middle of something                       |
 * | `TIMED_OUT`          | the server was silent for too long                                             |
 * | `UNAUTHORIZED`       | it wants another user, password or permission                                  |
 * | `BUSY`               | it is running a slow script                                                    |
 * | `LOADING`            | it is still loading its data                                                   |
 * | `NO_MASTER_LINK`     | it is a replica without its master                                             |
 * | `MISCONF`            | it refuses because it cannot save to its disk                                  |
 * | `REFUSED`            | it answered with another error, which the message quotes                       |
 * | `NO_BACKLOG`         | it keeps no backlog, so that its stream has no place to join                   |
 * | `HISTORY_LOST`       | it no longer has the asked position, and a snapshot was not wanted             |
 * | `MALFORMED`          | it sent what is not the replication protocol                                   |
 * | `UNKNOWN_FORMAT`     | the snapshot is of a version, or has a type, that this library does not know   |
 * | `CORRUPT_SNAPSHOT`   | the snapshot contradicts itself, its length or its checksum                    |
 * | `LIMIT_EXCEEDED`     | something is larger than a limit of the options                                |
 * | `HANDLER_FAILED`     | a handler of the options threw; `cause` is what                                |
 * | `CLOSED`             | this side ended it; after `destroy(reason)`, `cause` is the reason             |
 */
export type ReplicationErrorCode =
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

/** The one error of this library. `code` is for programs, `message` for people. */
export class ReplicationError extends Error {
  override readonly name = 'ReplicationError';
  readonly code: ReplicationErrorCode;

  constructor(code: ReplicationErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

export function corruptSnapshot(reason: string): ReplicationError {
  return new ReplicationError('CORRUPT_SNAPSHOT', `the snapshot is corrupt: ${reason}`);
}
