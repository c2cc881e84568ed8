import { UNAUTHENTICATED_CONNECTIONS_MAX } from '@undermoon/runtime/node';
import type { LoopClients } from '../commands/local/client-directory.ts';

/** Above this share of `clientsMax`, connections get less time to log in. */
const CROWDED_RATIO = 0.9;
const CROWDED_GRACE_MS = 2000;
/** Long enough for thousands of clients that reconnect at once to get through the queue of TLS handshakes. */
const GRACE_MS = 10_000;

/**
 * Closes the connections of one event loop that are late with their login, if there are too many of them or if clients
 * with credentials may soon need their place.
 */
export function closeUnauthenticated(clients: LoopClients, threads: number, nowMs: number): void {
  const isCrowded = clients.count * threads >= CROWDED_RATIO * clients.clientsMax;
  const allowedCount = isCrowded ? 0 : UNAUTHENTICATED_CONNECTIONS_MAX / threads;
  if (clients.count <= allowedCount) return;
  const graceMs = isCrowded ? CROWDED_GRACE_MS : GRACE_MS;
  let lateCount = 0;
  for (const client of clients.all()) {
    const { principal, createdMs } = client.session;
    const isLate = principal.permissions === 0 && nowMs - createdMs > graceMs;
    if (isLate && ++lateCount > allowedCount) client.destroy();
  }
}
