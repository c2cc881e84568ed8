// Commands that clients send when they connect must not hang on one shard. They wait only briefly for each server, and
// then use what the others have sent. The wait counts from the oldest unanswered request, so only the first client
// pays.
import { type Clock, getOrCreate } from '@undermoon/runtime';

/** Multiplies `briefWaitMs` where a reply without one server is less useful, or the command is not a health check. */
export const LONGER_WAIT_FACTOR = 3;

/** The requests in flight for each source, oldest first. */
const IN_FLIGHT = new WeakMap<object, Set<{ readonly sentAtMs: number }>>();

/**
 * Watches a request, and calls `onDone` once: when the returned function reports its reply, or when `source` has left a
 * request unanswered for `waitMs`. That function must also be called if the reply is late or lost.
 * @param source Identifies the connection.
 */
export function startBriefWait(
  clock: Clock,
  source: object,
  waitMs: number,
  onDone: () => void,
): () => void {
  const requests = getOrCreate(IN_FLIGHT, source, () => new Set());
  const request = { sentAtMs: clock.monotonicMs() };
  const [oldest = request] = requests;
  requests.add(request);
  let isDone = false;
  const finish = (): void => {
    if (isDone) return;
    isDone = true;
    onDone();
  };
  // After a stall of this process, timers run before the replies that have arrived are read.
  const cancel = clock.after(Math.max(0, oldest.sentAtMs + waitMs - request.sentAtMs), () =>
    setImmediate(finish),
  );
  return () => {
    requests.delete(request);
    cancel();
    finish();
  };
}

/** Like `startBriefWait`. Resolves with `reply`, which must not reject, or with `null` if it is late. */
export function waitBriefly<T>(
  clock: Clock,
  source: object,
  waitMs: number,
  reply: Promise<T>,
): Promise<T | null> {
  return new Promise((resolve) => {
    const end = startBriefWait(clock, source, waitMs, () => resolve(null));
    void reply.then(resolve).then(end);
  });
}
