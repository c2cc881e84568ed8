import { CodedError } from '@undermoon/runtime';

/** The stable `code` of a `BackupError`. */
export type BackupErrorCode =
  /** An option is unknown. The message suggests the nearest name. */
  | 'INVALID_OPTION'
  /** An option is missing or malformed. */
  | 'INVALID_ARGUMENT'
  /** The request conflicts with the state of the cluster or the archive. The message says how. */
  | 'REFUSED'
  /** The store is unreachable or full, or denies access. */
  | 'STORE'
  /** A local file cannot be written, for example because its disk is full. The message names it. */
  | 'FILE'
  /** The location contains no archive. */
  | 'NO_ARCHIVE'
  /** The archive belongs to another cluster. */
  | 'WRONG_ARCHIVE'
  /** An object was encrypted with a key that was not given. */
  | 'WRONG_KEY'
  /** An object is missing, truncated or altered. The message names it. */
  | 'DAMAGED'
  /** A newer release wrote the archive, with a format or a setting that this one cannot read. */
  | 'ARCHIVE_TOO_NEW'
  /** The archive has no data for some slots at or before the requested time. */
  | 'NOT_COVERED'
  /** The requested time is in a gap. `allowStale` accepts the older data. */
  | 'STALE'
  /** A shard has lost its history or all selected databases were flushed, so there is no default point. The message offers values for `at`. */
  | 'BREAK'
  /** The scratch server could not be started, or could not replay the log. */
  | 'REPLAY'
  /** The operation made no progress in time. The message says what it waited for. */
  | 'TIMEOUT'
  /** The operation was aborted through its signal. */
  | 'INTERRUPTED';

/**
 * An expected failure of a backup operation. Branch on `code`; the message may change. Operations on a cluster can
 * also throw the errors of `@undermoon/admin`.
 */
export class BackupError extends CodedError<BackupErrorCode> {
  override readonly name = 'BackupError';
}

/** A failure that concerns one object of an archive, rather than the store. */
export class ObjectError extends BackupError {
  /** Its name. That of a missing part of the log ends with `*`. */
  readonly object: string;

  constructor(code: 'DAMAGED' | 'WRONG_KEY', object: string, message: string) {
    super(code, message);
    this.object = object;
  }
}
