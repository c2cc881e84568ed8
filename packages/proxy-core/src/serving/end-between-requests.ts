// Clients retry a pipeline or transaction that got no reply at all, but report an error if it got only some. A
// stopping proxy therefore closes each connection between two requests.
import type { Client } from '../request/context.ts';

const CHECK_INTERVAL_MS = 10;
/** Some clients write each command of a pipeline separately, so only a pause shows where it ends. */
const PAUSE_CHECKS_MAX = 10;
/** A client may never finish its command or transaction. */
const CHECKS_MAX = 100;

/** Keeps serving each client until it pauses, for at most about a second, and closes it after its pending replies. */
export function endBetweenRequests(clients: readonly Client[], checkCount = 0): void {
  const remaining: Client[] = [];
  for (const client of clients) {
    if (client.isClosed || client.isEnding) continue;
    if (shouldWait(client, checkCount)) remaining.push(client);
    else client.endAfterReplies();
    client.hasNewInput = false;
  }
  if (remaining.length === 0) return;
  // After a stall of this process, timers run before the input that has arrived is read.
  const check = () => setImmediate(endBetweenRequests, remaining, checkCount + 1);
  setTimeout(check, CHECK_INTERVAL_MS).unref();
}

function shouldWait(client: Client, checkCount: number): boolean {
  const { session } = client;
  if (session.port === 'control' || client.blocked !== null || client.isPaused) return false;
  if (client.inputBytes > 0 || session.transaction !== null || !client.isAccepting)
    return checkCount < CHECKS_MAX;
  return (client.hasNewInput || client.pendingReplies > 0) && checkCount < PAUSE_CHECKS_MAX;
}
