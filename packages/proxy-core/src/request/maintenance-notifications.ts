import { COMMAND_ID } from '@undermoon/commands';
import type { Client } from './proxy-context.ts';

/** Client libraries that read their sockets continuously, so that they handle a push as soon as it arrives. */
const EVENT_DRIVEN_LIBRARY = /^node-redis(?:$|\()/;

/**
 * Sends a push that changes the client's slot map.
 *
 * A push must not wait in the socket of an idle client. redis-py reads it when it takes the connection from its pool,
 * which is after it has routed the first command of a pipeline and before it routes the second. `SET k` and `GET k`
 * then go to different nodes, and the GET returns the old value. The push is therefore sent in front of the next
 * reply, which is also where Redis Cluster's MOVED changes a slot map.
 */
export function notifyClient(client: Client, push: Buffer): void {
  if (EVENT_DRIVEN_LIBRARY.test(client.session.libraryName)) client.push(push);
  else client.session.deferNotification(push);
}

/** Sends the deferred notifications in front of the reply to the current command, whose container id is `container`. */
export function sendDeferredNotifications(client: Client, container: number): void {
  // Clients send COMMAND GETKEYS while they route a pipeline.
  if (container === COMMAND_ID.COMMAND) return;
  const { session } = client;
  const notifications = session.drainNotifications();
  if (!session.wantsMigrationNotifications || session.protocol === 2) return;
  for (const push of notifications) client.push(push);
  client.flushPushes();
}
