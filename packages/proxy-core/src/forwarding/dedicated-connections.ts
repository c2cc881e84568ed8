import type { BackendGroup } from '../backend/backend-pool.ts';
import type { DedicatedConnection, DedicatedConnectionHolder } from '../backend/dedicated-pool.ts';
import type { Client } from '../request/context.ts';

// A client with key tracking already has a dedicated connection and must use it, because the server tracks the keys
// read on that connection.

/**
 * Reserves a dedicated connection for a command that cannot use a shared one. Returns `null` if the limit is
 * reached.
 */
export function reserveConnection(
  client: Client,
  group: BackendGroup,
  holder: DedicatedConnectionHolder,
): DedicatedConnection | null {
  const { tracking, context, session } = client;
  if (tracking !== null) return tracking.lend(group, holder);
  return context.dedicated.acquire(group.address, session.protocol, session.database, holder);
}

/** Releases the connection. It must have no watched keys and no open transaction. */
export function returnConnection(
  client: Client,
  dedicated: DedicatedConnection,
  holder: DedicatedConnectionHolder,
): void {
  if (client.tracking === null) client.context.dedicated.release(dedicated);
  else client.tracking.takeBack(holder, false);
}

/** Closes the connection, which also cancels its blocking command or WATCH on the server. */
export function closeConnection(
  client: Client,
  dedicated: DedicatedConnection,
  holder: DedicatedConnectionHolder,
): void {
  // The pending commands of a closed client do not count as failed. `true` has a tracking connection closed as well.
  if (client.tracking === null) client.context.dedicated.drop(dedicated, client.isClosed);
  else client.tracking.takeBack(holder, true);
}
