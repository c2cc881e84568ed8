import { CodedError } from '@undermoon/runtime';

/** The stable `code` of an `AdminError`. */
export type AdminErrorCode =
  /** An option is unknown. The message suggests the nearest name. */
  | 'INVALID_OPTION'
  /** An option is missing or malformed. */
  | 'INVALID_ARGUMENT'
  /** The broker has no such cluster. */
  | 'CLUSTER_NOT_FOUND'
  /** No such proxy is registered. */
  | 'PROXY_NOT_FOUND'
  /** The request conflicts with the state of the cluster. The message says how. */
  | 'REFUSED'
  /** A replica is not known to be in sync, so the change could lose writes. `force` overrides this. */
  | 'DATA_LOSS_RISK'
  /** The data does not fit into the masters that remain after scaling in. `force` overrides this. */
  | 'INSUFFICIENT_MEMORY'
  /** There are too few free servers. The message says how many are missing, and where. */
  | 'INSUFFICIENT_SERVERS'
  /** The slot migrations were paused before they finished. */
  | 'MIGRATION_PAUSED'
  /** Some slot migrations were cancelled, or a change of shape was cancelled or replaced. */
  | 'MIGRATION_CANCELLED'
  /** A step of an upgrade, or the effect of a stored change such as a switchover, was not observed in time. */
  | 'TIMEOUT'
  /** Keys could not be imported. */
  | 'IMPORT'
  /** The broker of an import source could not be queried. */
  | 'BROKER'
  /** The import source did not reply in time. A retry may succeed. */
  | 'SOURCE_SLOW'
  /** The operation was aborted through its signal. */
  | 'INTERRUPTED';

/**
 * An expected failure of an operation. Branch on `code`; the message may change. Other failed
 * broker requests throw the `BrokerClientError` of `@undermoon/broker-api/client`.
 */
export class AdminError extends CodedError<AdminErrorCode> {
  override readonly name = 'AdminError';
}
