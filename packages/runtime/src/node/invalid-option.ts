/** Creates the error for a wrong option. Commands print errors with this code without a stack trace. */
export function invalidOption(message: string, cause?: unknown): Error {
  return Object.assign(new Error(message, { cause }), { code: 'INVALID_OPTION' });
}
