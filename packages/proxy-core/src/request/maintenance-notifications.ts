// Delivers the RESP3 pushes that tell a client about a slot migration: `SMIGRATING` at its start and `SMIGRATED` at its
// end. In between, the client is "relaxed", which means that it uses longer timeouts.

import { COMMAND_ID } from '@undermoon/commands';
import type { Notification } from '../session/maintenance.ts';
import type { Client } from './context.ts';

/** Clients send these while they route a pipeline: to find keys, or in the handshake of a new connection. */
const ROUTING_COMMANDS: readonly number[] = [
  COMMAND_ID.COMMAND,
  COMMAND_ID.CLIENT,
  COMMAND_ID.READONLY,
];

/**
 * Sends a push that changes the client's slot map.
 *
 * A push must not wait in the socket of an idle client. redis-py reads it when it takes the connection from its pool,
 * which is after it has routed the first command of a pipeline and before it routes the second. `SET k` and `GET k`
 * then go to different nodes, and the GET returns the old value. The push is therefore sent in front of the next
 * reply, which is also where Redis Cluster's MOVED changes a slot map.
 */
export function notifyClient(client: Client, notification: Notification): void {
  if (client.session.details.quirks.isEventDriven === true) send(client, notification);
  else client.session.deferNotification(notification);
}

/**
 * Sends the deferred notifications in front of the reply to the current command. `container` is the ID of that command
 * without its subcommand, such as CLIENT for CLIENT SETNAME.
 */
export function sendDeferredNotifications(client: Client, container: number): void {
  if (ROUTING_COMMANDS.includes(container)) return;
  const { session } = client;
  const notifications = session.drainNotifications();
  // The client may have opted out since, or switched to RESP2, which has no pushes.
  if (!session.wantsMigrationNotifications || session.protocol === 2) return;
  for (const notification of notifications) send(client, notification);
  client.flushPushes();
}

/**
 * Makes one client get redirects again. For a while after `SMIGRATED`, its commands are forwarded to the new owner
 * instead. FLUSHDB, KEYS or SCAN would then apply to the whole cluster instead of this node, and a SCAN cursor would
 * change its meaning.
 */
export function stopForwarding(client: Client): void {
  const { port, isReadonly, isRedirected, forwardsPlacedKeys } = client.session;
  const mode = {
    port,
    isReadonly,
    isRedirected,
    forwardsPlacedKeys,
    wantsMigrationNotifications: false,
  };
  client.context = client.context.getContext(mode);
}

/** Sends a notification, but never two starts in a row, because node-redis counts starts and ends. */
function send(client: Client, { push, isStart }: Notification): void {
  if (isStart && client.session.maintenance.isRelaxed) return;
  client.session.maintenance.isRelaxed = isStart;
  client.push(push);
}
