import { setTimeout as delay } from 'node:timers/promises';
import { parseFeedSettings, type ChangeFeedOptions, type FeedSettings } from '../change-options.ts';
import type { Change } from '../core/change.ts';
import { ChangeCollector } from '../core/change-collector.ts';
import { isTransient, type ReplicationError } from '../core/errors.ts';
import type { ResolvedOptions } from '../options.ts';
import { Connection } from './replication-stream.ts';

/** The changes of a server, in order. `break`, `return()` and `await using` close the connection. */
export interface ChangeFeed extends AsyncIterableIterator<Change, void>, AsyncDisposable {}

/** Reading pauses while this much waits for the consumer. */
const QUEUE_BYTES_MAX = 256 * 1024;
const RETRY_DELAY_MS_MIN = 100;
const RETRY_DELAY_MS_MAX = 5000;

/**
 * Follows a Redis or Valkey server as a replica and yields its data and writes. It connects when the iteration
 * starts, reads only as fast as the loop consumes, and reconnects with exponential backoff (100 ms to 5 s).
 * @param url `redis://[user:password@]host[:port]`, or `rediss://` for TLS. To survive a failover, list a master and
 * its replicas; they are tried in turn.
 * @throws {@link ReplicationError} at once with the code INVALID_OPTION, and from the loop for an error that a retry
 * cannot fix, such as UNAUTHORIZED or HISTORY_LOST.
 */
export function readChanges(
  url: string | URL | readonly (string | URL)[],
  options: ChangeFeedOptions = {},
): ChangeFeed {
  const settings = parseFeedSettings([url].flat(), options);
  const stop = new AbortController();
  const changes = followServers(settings, stop, options.signal);
  // A generator alone would queue `return` behind a `next` that waits for an idle server.
  const close = (): Promise<IteratorResult<Change, void>> => {
    stop.abort();
    return changes.return();
  };
  const feed: ChangeFeed = {
    next: () => changes.next(),
    return: close,
    [Symbol.asyncIterator]: () => feed,
    [Symbol.asyncDispose]: async () => void (await close()),
  };
  return feed;
}

async function* followServers(
  { servers, from, acceptSnapshot }: FeedSettings,
  stop: AbortController,
  callerSignal: AbortSignal | undefined,
): AsyncGenerator<Change, void, undefined> {
  if (callerSignal?.aborted) return;
  const { signal } = stop;
  callerSignal?.addEventListener('abort', () => stop.abort(), { signal });
  let position = from;
  let failures = 0;
  try {
    for (const server of repeat(servers)) {
      if (signal.aborted) return;
      const end = yield* followServer(server, position, acceptSnapshot, signal);
      if (signal.aborted) return;
      if (!isTransient(end.error)) throw end.error;
      position = end.position;
      failures = end.wasReady ? 0 : failures + 1;
      const ceilingMs = Math.min(RETRY_DELAY_MS_MIN * 2 ** failures, RETRY_DELAY_MS_MAX);
      const retryDelayMs = Math.round(ceilingMs * (1 - Math.random() / 4));
      yield { type: 'disconnected', error: end.error, retryDelayMs };
      await delay(retryDelayMs, undefined, { signal }).catch(() => undefined);
    }
  } finally {
    stop.abort();
  }
}

function* repeat<T>(items: readonly T[]): Generator<T> {
  for (;;) yield* items;
}

interface ConnectionEnd {
  readonly error: ReplicationError;
  readonly position: FeedSettings['from'];
  readonly wasReady: boolean;
}

/** Yields the changes of one connection, including those that are still queued when it is lost. */
async function* followServer(
  server: ResolvedOptions,
  from: FeedSettings['from'],
  acceptSnapshot: boolean,
  signal: AbortSignal,
): AsyncGenerator<Change, ConnectionEnd, undefined> {
  const queue: Change[] = [];
  let queuedBytes = 0;
  let isEnded = false;
  let wake: (() => void) | undefined;
  const collector = new ChangeCollector(from, server.limits.commandBytesMax, (change, bytes) => {
    queue.push(change);
    queuedBytes += bytes;
    if (queuedBytes >= QUEUE_BYTES_MAX) stream.pause();
    wake?.();
  });
  const isResuming = typeof from === 'object';
  const stream = new Connection({
    ...server,
    ...collector.createHandlers(),
    // Unlike a partial resync at the current offset, an empty snapshot needs no backlog and reveals the database.
    from: isResuming ? from : 'snapshot',
    omitsData: from === 'now',
    acceptSnapshot: acceptSnapshot || !isResuming,
  });
  void stream.ended.finally(() => {
    isEnded = true;
    wake?.();
  });
  const abort = (): void => stream.destroy();
  signal.addEventListener('abort', abort);
  try {
    while (!signal.aborted) {
      if (queue.length === 0) {
        if (isEnded) break;
        await new Promise<void>((resolve) => (wake = resolve));
      }
      const batch = queue.splice(0);
      const isPaused = queuedBytes >= QUEUE_BYTES_MAX;
      queuedBytes = 0;
      if (isPaused) stream.resume();
      for (const change of batch) if (!signal.aborted) yield change;
    }
  } finally {
    signal.removeEventListener('abort', abort);
    await stream.close();
  }
  return { error: await stream.ended, position: collector.position, wasReady: collector.isReady };
}
