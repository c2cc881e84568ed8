import type { ControlResult } from '@undermoon/resp/node';

/**
 * Matches the errors that a retry would not change. Temporary ones have codes of their own, such as BUSY and OOM,
 * except for "ERR max number of clients".
 */
const PERMANENT_ERROR = /^(?:NOPERM|ERR (?!max number of clients))/;

/**
 * Checks whether the server does not support or allow a command or its arguments. Only such a failure may be read as
 * the absence of a feature. Any other proves nothing, and the command must be sent again.
 */
export function isRejected(
  reply: ControlResult,
): reply is { readonly ok: false; readonly code: 'ERROR_REPLY'; readonly message: string } {
  return !reply.ok && reply.code === 'ERROR_REPLY' && PERMANENT_ERROR.test(reply.message);
}
