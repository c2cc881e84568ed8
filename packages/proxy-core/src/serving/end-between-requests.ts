// Clients retry a pipeline or transaction that got no reply at all, but report an error if it got only some. A
// stopping proxy therefore tries to close each connection between two requests.
import { commandName } from '@undermoon/commands';
import type { Clock } from '@undermoon/runtime';
import type { Client } from '../request/context.ts';

const CHECK_INTERVAL_MS = 10;
/**
 * Some clients write each command of a pipeline separately, so only a pause shows where it ends. Busy ones never pause.
 */
const PAUSE_WAIT_MS = 100;
/** Some clients do not retry if a connection closes before their first command, so a new one has this long to send it. */
const HANDSHAKE_MS = 500;
const HANDSHAKE_COMMAND = /^(?:auth|hello|client|select|readonly)\b/;

/** Keeps serving each client until it pauses, for at most `graceMs`, and closes it after its pending replies. */
export function endBetweenRequests(
  clients: readonly Client[],
  graceMs: number,
  clock: Clock,
): void {
  const remaining = new Set(clients);
  const startedAtMs = clock.monotonicMs();
  const check = (): void => {
    const elapsedMs = clock.monotonicMs() - startedAtMs;
    // Every read sets `hasNewInput`. If it is still clear at the next check, the client has stopped sending.
    for (const client of remaining) {
      if (client.isClosed || client.isEnding) remaining.delete(client);
      else if (elapsedMs < Math.min(graceMs, getWaitMs(client))) client.hasNewInput = false;
      else {
        remaining.delete(client);
        client.endAfterReplies();
      }
    }
    // After a stall of this process, timers run before the input that has arrived is read.
    if (remaining.size > 0) clock.after(CHECK_INTERVAL_MS, () => setImmediate(check));
  };
  check();
}

/**
 * Returns how long after the start of the shutdown the client may stay: 0 to end it now, or infinity while it is in the
 * middle of a request.
 */
function getWaitMs(client: Client): number {
  const { port, isAuthenticated, transaction, createdMs, lastCommand } = client.session;
  const isNew = port !== 'control' && client.context.loop.nowMs - createdMs < HANDSHAKE_MS;
  if (isNew && (lastCommand < 0 || HANDSHAKE_COMMAND.test(commandName(lastCommand))))
    return Infinity;
  // Otherwise only logged-in data clients get extra time, and not while they wait in a blocking command or CLIENT PAUSE.
  if (port === 'control' || !isAuthenticated || client.blocked !== null || client.isPaused)
    return 0;
  // It has unprocessed input or an open MULTI, or cannot run further commands yet.
  if (client.inputBytes > 0 || transaction !== null || !client.isAccepting) return Infinity;
  return client.hasNewInput || client.pendingReplies > 0 ? PAUSE_WAIT_MS : 0;
}
