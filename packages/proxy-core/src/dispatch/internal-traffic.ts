// Decides which traffic is the cluster's own. Every statistic follows `Session.isInternal`; authorization never does.
//
// A connection is internal if it is to the control port, has logged in as a system user, or has sent nothing but UMCTL,
// as probes of the client ports do. A forwarded command therefore counts once, where its client is connected. Only
// statistics about keys and servers count it where it runs.
import { COMMAND_ID } from '@undermoon/commands';
import type { Client } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { CLIENTS_CONNECTED, CLIENTS_RECEIVED } from '../stats/loop-counters.ts';

/** A probe looks like any new connection until it sends its command or disconnects, which it does within this time. */
const SILENT_PROBE_MS = 1000;
/** With TLS it sends nothing until the handshake is over, which takes seconds on a busy machine. */
const SILENT_TLS_PROBE_MS = 5000;

/** Classifies the connection before a command runs on the slow path, which every command of a probe takes. */
export function classifyConnection(client: Client, id: number): void {
  const { session } = client;
  if (id === COMMAND_ID.UMCTL) {
    // `isUnused`: this is the connection's first command.
    if (!session.isInternal && client.meter.isUnused) session.setProbe(true);
  } else if ((session.slowPath & SLOW_PATH.PROBE) !== 0) session.setProbe(false);
  // Only connections that are not internal count as clients, so equal flags mean that the count is out of date.
  if (session.isCounted === session.isInternal) countConnection(client);
}

/** Counts the connections that have been silent for too long to be probes. */
export function countSilentClients(
  clients: Iterable<Client>,
  nowMs: number,
  hasTls: boolean,
): void {
  const limitMs = hasTls ? SILENT_TLS_PROBE_MS : SILENT_PROBE_MS;
  for (const client of clients) {
    const { isCounted, isInternal, createdMs } = client.session;
    if (!isCounted && !isInternal && nowMs - createdMs > limitMs) countConnection(client);
  }
}

/** Updates the number of clients after a connection has been classified or closed. */
export function countConnection({ session, context: { counters }, isClosed }: Client): void {
  const isClient = !session.isInternal && !session.isPlugin && !isClosed;
  if (isClient === session.isCounted) return;
  session.isCounted = isClient;
  counters[CLIENTS_CONNECTED] = (counters[CLIENTS_CONNECTED] ?? 0) + (isClient ? 1 : -1);
  if (isClient) counters[CLIENTS_RECEIVED] = (counters[CLIENTS_RECEIVED] ?? 0) + 1;
}
