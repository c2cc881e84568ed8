/** The stable `code` of an `AdminError`. */
export type AdminErrorCode =
  /** An option is missing, unknown or malformed. */
  | 'INVALID_ARGUMENT'
  /** The broker of an import source could not be queried. */
  | 'BROKER'
  /** A precondition does not hold. */
  | 'REFUSED'
  /** Keys could not be imported. */
  | 'IMPORT'
  /** The import source did not reply in time. A retry may succeed. */
  | 'SOURCE_SLOW'
  /** The operation was aborted through its signal. */
  | 'INTERRUPTED';

/** An expected failure. Branch on `code`; the message is for people and may change. */
export class AdminError extends Error {
  readonly code: AdminErrorCode;

  constructor(code: AdminErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'AdminError';
    this.code = code;
  }
}
