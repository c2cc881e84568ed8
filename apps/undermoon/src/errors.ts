/** `USAGE` is a wrong command line (exit code 2); `FAILED` is any other expected failure (exit code 1). */
export type CommandErrorCode = 'USAGE' | 'FAILED';

/** An expected failure, which is printed without a stack trace. */
export class CommandError extends Error {
  readonly code: CommandErrorCode;

  constructor(code: CommandErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'CommandError';
    this.code = code;
  }
}
