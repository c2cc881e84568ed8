import { omitEchoedArguments } from '@undermoon/resp';
import type { BackendConnection } from './backend-connection.ts';
import { type BackendCredentials, logHandshakeFailure } from './backend-handshake.ts';
import { sendOnce } from './reply-text.ts';

/** Sends AUTH in the middle of a pipeline. HELLO reveals whether the server left out the reply: see `ScriptFences.check`. */
export function logIn(
  connection: BackendConnection,
  username: string,
  password: string,
  callback: (reply: string | null) => void,
): void {
  sendOnce(connection, ['AUTH', username, password], callback);
  sendOnce(connection, ['HELLO'], () => undefined);
}

/** Logs in with a new password. If the server rejects it, the previous login stays in effect. */
export function renewLogin(connection: BackendConnection, login: BackendCredentials): void {
  logIn(connection, login.username ?? 'default', login.password, (reply) => {
    if (reply?.startsWith('-')) logHandshakeFailure(connection.options, omitEchoedArguments(reply));
  });
}
