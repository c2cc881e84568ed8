import { isInstance } from './realms.ts';

/** Returns the message of a thrown `Error`, or any other thrown value as a string. */
export function getErrorMessage(error: unknown): string {
  return isInstance(error, Error) ? error.message : String(error);
}

/** Returns the `code` of a thrown value, such as `ENOENT`, or an empty string if it has none. */
export function getErrorCode(error: unknown): string {
  if (typeof error !== 'object' || error === null || !('code' in error)) return '';
  return typeof error.code === 'string' ? error.code : '';
}
