import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';

/**
 * Returns the connection for a client's next command to a server: its tracking connection, its WATCH connection
 * unless that was lost, or else a shared one.
 */
export function connectionFor(
  client: Client,
  group: BackendGroup,
  slot: number,
): BackendConnection {
  return findWatchConnection(client, group) ?? client.getBackend(group, slot);
}

/** Returns the client's WATCH connection if its commands to this server must use it. */
export function findWatchConnection(
  { watching, tracking }: Client,
  group: BackendGroup,
): BackendConnection | null {
  // With key tracking, all of the client's commands use one connection anyway.
  if (watching === null || tracking !== null || watching.address !== group.address) return null;
  return watching.connection.state === 'closed' ? null : watching.connection;
}
