// Changes the login of a backend connection that is already in use: to switch users, or to renew a password that
// expires.

import { encodeCommand } from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import type { BackendConnection } from './backend-connection.ts';
import { type BackendCredentials, logHandshakeFailure } from './backend-handshake.ts';
import { sendOnce } from './reply-text.ts';

const HELLO = encodeCommand(['HELLO']);
/**
 * The connections with a renewal in flight. Each has only one at a time, or expired passwords would pile up behind a
 * blocked command.
 */
const renewing = new WeakSet<BackendConnection>();

/**
 * Sends AUTH in the middle of a pipeline. Redis 8 may leave out the reply to a failed one. So HELLO follows, whose
 * reply cannot be mistaken for that of AUTH (see `ReplyDelimiters.check`).
 * @param callback Receives the raw reply, or `null` if the connection was lost.
 * @returns `false`, without calling `callback`, if the server is unreachable.
 */
export function logIn(
  connection: BackendConnection,
  login: BackendCredentials,
  callback: (reply: string | null) => void,
): boolean {
  const isSent = sendOnce(
    connection,
    ['AUTH', login.username ?? 'default', login.password],
    callback,
  );
  sendOnce(connection, HELLO);
  return isSent;
}

/**
 * Logs in with a new password. If the server rejects it, the previous login stays in effect.
 * @param login The current credentials. Their owner changes this object when the password rotates.
 */
export function renewLogin(connection: BackendConnection, login: BackendCredentials): void {
  // A mirror's connection must not get the rights of the proxy.
  if (renewing.has(connection) || connection.binding.mirror !== null) return;
  const { username, password } = login;
  const isSent = logIn(connection, login, (reply) => {
    renewing.delete(connection);
    if (reply === null) return;
    // The credentials may have changed again while this AUTH was in flight.
    if (username !== login.username || password !== login.password) renewLogin(connection, login);
    else if (reply.startsWith('-'))
      logHandshakeFailure(connection.options, omitEchoedArguments(reply));
  });
  if (isSent) renewing.add(connection);
}
