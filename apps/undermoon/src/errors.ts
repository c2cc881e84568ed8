import { CodedError } from '@undermoon/runtime';

/** `USAGE` is a wrong command line (exit code 2); `FAILED` is any other expected failure (exit code 1, or 4 after a change). */
export type CommandErrorCode = 'USAGE' | 'FAILED';

/** An expected failure, which is printed without a stack trace. */
export class CommandError extends CodedError<CommandErrorCode> {
  override readonly name = 'CommandError';
}
