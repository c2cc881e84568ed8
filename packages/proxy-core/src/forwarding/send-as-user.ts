import type { BackendConnection } from '../backend/backend-connection.ts';
import type { Client } from '../request/context.ts';

/**
 * Calls `send`, whose commands on `connection` then run with the permissions of the user that `tag` names. With a
 * `null` tag, they run as the proxy.
 */
export function sendAsUser<T>(
  client: Client,
  connection: BackendConnection,
  tag: string | null,
  send: () => T,
): T {
  if (tag === null) return send();
  return client.context.mirrors.runAs(connection, tag, () => {
    // CLIENT CACHING applies to the next command, so it has to follow AUTH.
    client.tracking?.announceCaching(connection);
    return send();
  });
}
