/** The base class of errors that callers tell apart by a code. */
export class CodedError<Code extends string> extends Error {
  /** Stable across versions, unlike the message. */
  readonly code: Code;

  constructor(code: Code, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
