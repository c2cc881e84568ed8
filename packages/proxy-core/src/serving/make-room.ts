// Decides who gives way when connections run short: clients that have closed their side, and those that do not log in.
//
// A client that has timed out and closed looks like one that has half-closed and waits for its replies, as `nc` does.
// So both are served until their place is needed. Each new client that does not fit then replaces the oldest of them.
import { UNAUTHENTICATED_CONNECTIONS_MAX } from '@undermoon/runtime/node';
import type { LoopClients } from '../commands/local/client-directory.ts';
import type { ProxyContext } from '../request/context.ts';
import { countFreeDedicated } from '../stats/connection-budget.ts';
import { DEDICATED_CONNECTIONS, sumOverLoops } from '../stats/loop-counters.ts';

/** Above this share of a limit, connections are short. */
const CROWDED_RATIO = 0.9;
/** The time that a new client has to log in while connections are short. */
const CROWDED_GRACE_MS = 2000;
/** The time to log in otherwise. Thousands of clients that reconnect at once must get through the TLS handshakes. */
const GRACE_MS = 10_000;
/** How much input of a waiting client is searched for its EOF if it may time out, or half of `clientsMax` is in use. */
const READ_AHEAD_BYTES_MAX = 1_048_576;

/** Makes room for one new client. */
export function dropOldestHalfClosed({ halfClosed: [oldest] }: LoopClients): void {
  oldest?.destroy();
}

/** Frees the connections of one event loop that others may soon need. Called a few times per second. */
export function makeRoom(clients: LoopClients, context: ProxyContext): void {
  const { options, counters, dedicated, loop } = context;
  // This loop's count times the number of threads estimates the clients of the whole proxy.
  const isCrowded = 2 * clients.count * options.threads >= clients.clientsMax;
  for (const client of clients.all())
    if (isCrowded || client.isSilent) client.readAhead(READ_AHEAD_BYTES_MAX);
  // WATCH and tracking occupy dedicated backend connections. Half-closed clients lose theirs when few are left.
  const openCount = sumOverLoops(counters, DEDICATED_CONNECTIONS);
  const countMax = openCount + countFreeDedicated(options, counters);
  if (openCount - dedicated.idleCount >= CROWDED_RATIO * countMax) {
    for (const client of clients.halfClosed)
      if (client.watching !== null || client.tracking !== null) client.destroy();
  }
  closeUnauthenticated(clients, options.threads, loop.nowMs);
}

/**
 * Closes the connections of one event loop that are late with their login, if there are too many of them or if clients
 * with credentials may soon need their place.
 */
function closeUnauthenticated(clients: LoopClients, threads: number, nowMs: number): void {
  const isCrowded = clients.count * threads >= CROWDED_RATIO * clients.clientsMax;
  const allowedCount = isCrowded ? 0 : UNAUTHENTICATED_CONNECTIONS_MAX / threads;
  if (clients.count <= allowedCount) return;
  const graceMs = isCrowded ? CROWDED_GRACE_MS : GRACE_MS;
  let lateCount = 0;
  for (const client of clients.all()) {
    const { principal, createdMs } = client.session;
    // A client has no permissions until it has logged in.
    const isLate = principal.permissions === 0 && nowMs - createdMs > graceMs;
    if (isLate && ++lateCount > allowedCount) client.destroy();
  }
}
