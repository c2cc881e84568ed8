import { omitEchoedArguments } from '@undermoon/resp';
import type { BackendConnection } from './backend-connection.ts';
import { type BackendCredentials, logHandshakeFailure } from './backend-handshake.ts';
import { sendOnce } from './reply-text.ts';

/** One renewal at a time, or expired passwords would pile up behind a blocked command. */
const renewing = new WeakSet<BackendConnection>();

/**
 * Sends AUTH in the middle of a pipeline. HELLO reveals whether the server left out the reply: see `ScriptFences.check`.
 * @returns `false`, without calling `callback`, if the server is unreachable.
 */
export function logIn(
  connection: BackendConnection,
  username: string,
  password: string,
  callback: (reply: string | null) => void,
): boolean {
  const isSent = sendOnce(connection, ['AUTH', username, password], callback);
  sendOnce(connection, ['HELLO'], () => undefined);
  return isSent;
}

/**
 * Logs in with a new password. If the server rejects it, the previous login stays in effect.
 * @param login Updated in place.
 */
export function renewLogin(connection: BackendConnection, login: BackendCredentials): void {
  if (renewing.has(connection)) return;
  const { username, password } = login;
  const isSent = logIn(connection, username ?? 'default', password, (reply) => {
    renewing.delete(connection);
    if (reply === null) return;
    if (username !== login.username || password !== login.password) renewLogin(connection, login);
    else if (reply.startsWith('-'))
      logHandshakeFailure(connection.options, omitEchoedArguments(reply));
  });
  if (isSent) renewing.add(connection);
}
