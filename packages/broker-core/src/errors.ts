import type { BrokerErrorCode } from '@undermoon/broker-api';
import { describeNewerData, parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { findUnknownOption, OptionValidator } from '@undermoon/runtime';

/**
 * An error code of the HTTP API, or one of these:
 * - `INVALID_OPTION`: an option of `createBroker` is invalid.
 * - `LISTEN_FAILED`: the broker cannot listen on its address.
 * - `STORE_DAMAGED`: the stored data is truncated, corrupt or inconsistent.
 * - `STORE_LOCKED`: another broker is using the same file.
 * - `STORE_UNREADABLE`: the store cannot be opened.
 * - `AUDIT_UNREADABLE`: the audit file cannot be opened.
 */
export type BrokerFailureCode =
  | BrokerErrorCode
  | 'INVALID_OPTION'
  | 'LISTEN_FAILED'
  | 'STORE_DAMAGED'
  | 'STORE_LOCKED'
  | 'STORE_UNREADABLE'
  | 'AUDIT_UNREADABLE';

/** An error from the broker or its storage, identified by a stable `code`. */
export class BrokerError extends Error {
  readonly code: BrokerFailureCode;
  /** The invalid request field, or `null`. */
  readonly field: string | null;

  constructor(
    code: BrokerFailureCode,
    message: string,
    detail: { readonly cause?: unknown; readonly field?: string } = {},
  ) {
    super(message, detail.cause === undefined ? {} : { cause: detail.cause });
    this.name = 'BrokerError';
    this.code = code;
    this.field = detail.field ?? null;
  }
}

/** Creates the error for a store that this release cannot read, and therefore must not write. Its `cause` is the message without the advice. */
export function createTooNewError(what: string, reason: string): BrokerError {
  const cause = describeNewerData(what, reason);
  return new BrokerError('STORE_TOO_NEW', `${cause}. Nothing was changed. Upgrade this broker`, {
    cause,
  });
}

/** Validates option tables, and throws INVALID_OPTION. */
export const validator: OptionValidator<NodeAddress> = new OptionValidator(
  (message) => new BrokerError('INVALID_OPTION', message),
  parseNodeAddress,
);

/** Throws INVALID_OPTION if `options` has a property that `known` lacks. `path` names a nested option. */
export function checkOptionNames<T extends object>(
  options: T,
  known: Record<keyof T, 0>,
  path?: string,
): void {
  const unknown = findUnknownOption(options, Object.keys(known), path);
  if (unknown !== null) throw new BrokerError('INVALID_OPTION', unknown);
}
