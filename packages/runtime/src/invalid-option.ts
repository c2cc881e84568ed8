/** Creates the error for a wrong option. Commands print errors with this code without a stack trace. */
export function invalidOption(message: string, cause?: unknown): Error {
  return Object.assign(new Error(message, { cause }), { code: 'INVALID_OPTION' });
}

/** Creates the error for a wrong line, counted from 1, in the file of an option. */
export function invalidLine(file: string, line: number, reason: string): Error {
  return invalidOption(`${file}, line ${line}: ${reason}`);
}
