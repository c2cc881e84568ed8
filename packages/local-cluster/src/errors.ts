import { CodedError } from '@undermoon/runtime';

/** The stable `code` of a `LocalClusterError`. */
export type LocalClusterErrorCode =
  /** An option is unknown or malformed. */
  | 'INVALID_OPTION'
  /** The argument of a method is invalid, such as an unknown host. */
  | 'INVALID_ARGUMENT'
  /** Another cluster is running in the directory. */
  | 'DIRECTORY_IN_USE'
  /** The directory contains files that do not belong to a local cluster. */
  | 'DIRECTORY_NOT_EMPTY'
  /** The directory cannot be created or read. */
  | 'DIRECTORY_UNUSABLE'
  /** A port is not available. */
  | 'PORT_TAKEN'
  /** No Redis or Valkey server was found, or `secure` is set and the server was built without TLS. */
  | 'NO_ENGINE'
  /** The proxy, broker or coordinator package is not installed or not built. */
  | 'PROGRAM_MISSING'
  /** A process could not be started, or exited during start-up. */
  | 'CHILD_FAILED'
  /** The broker rejected a request. */
  | 'BROKER'
  /** The cluster did not become healthy in time. */
  | 'NOT_READY'
  /** A cluster client could not write and read keys. */
  | 'SMOKE_TEST_FAILED'
  /** The operation was aborted through its signal. */
  | 'INTERRUPTED';

/** An expected failure. Branch on `code`; the message is for people and may change. */
export class LocalClusterError extends CodedError<LocalClusterErrorCode> {
  override readonly name = 'LocalClusterError';
}
