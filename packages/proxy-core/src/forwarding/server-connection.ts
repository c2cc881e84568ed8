import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';

/**
 * Returns the connection for a client's next command to a server: its tracking connection, its WATCH connection
 * unless that was lost, or else a shared one.
 */
export function connectionFor(client: Client, group: BackendGroup): BackendConnection {
  const { watching, tracking } = client;
  const isWatched = watching !== null && tracking === null && watching.address === group.address;
  return isWatched && watching.connection.state !== 'closed'
    ? watching.connection
    : client.getBackend(group);
}
