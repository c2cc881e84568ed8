/** The reason a measurement failed. */
export type BenchErrorCode =
  /** A load did not finish or received errors. The cause may be the server or the machine. */
  'LOAD_FAILED';

export class BenchError extends Error {
  readonly code: BenchErrorCode;

  constructor(code: BenchErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'BenchError';
    this.code = code;
  }
}
