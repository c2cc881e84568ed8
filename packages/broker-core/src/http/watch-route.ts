import type { ServerResponse } from 'node:http';
import {
  BROKER_ROUTES,
  encodePayload,
  parseRequest,
  type WatchChanges,
  type WatchCursor,
} from '@undermoon/broker-api';
import { parseEpoch } from '@undermoon/cluster-meta';
import { ok, type Clock } from '@undermoon/runtime';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { BrokerError } from '../errors.ts';
import type { WatchHub } from '../store/watch-hub.ts';
import { sendError } from './http-errors.ts';
import { isFromMonitor } from './in-process-client.ts';
import { sendReply } from './send-reply.ts';

export interface WatchRouteOptions {
  readonly hub: WatchHub;
  /** Throws a `BrokerError` if the request's token is no longer valid. */
  readonly authorize: (request: FastifyRequest) => void;
  /** Runs the application's `authorize` callback again, for later calls of `authorize`. */
  readonly identify: (request: FastifyRequest) => Promise<void>;
  readonly clock: Clock;
  readonly heartbeatMs: number;
  readonly waitMsMax: number;
  /** A subscriber with more unsent bytes than this is disconnected. */
  readonly bufferBytesMax: number;
}

const WAIT_MS = 25_000;

/** Adds `GET /watch`: server-sent events for clients that accept `text/event-stream`, and long polling for the rest. */
export function addWatchRoute(app: FastifyInstance, options: WatchRouteOptions): void {
  app.get(
    BROKER_ROUTES.watch.path,
    { config: { access: BROKER_ROUTES.watch } },
    (request, reply) => {
      const parsed = parseRequest('watch', { query: request.query });
      if (!parsed.ok) return sendError(reply, parsed);
      const { since, stream, waitMs } = parsed.value.query;
      const cursor = since === null ? null : { epoch: since, stream };
      // The client may have left during authorization, and nothing would then end its watch.
      if (request.raw.socket.destroyed) return reply.send();
      return acceptsEvents(request)
        ? streamEvents(request, reply, options, cursor)
        : longPoll(request, reply, options, cursor, waitMs);
    },
  );
  // End the watches before the server starts waiting for requests in flight.
  app.addHook('preClose', async () => options.hub.close());
}

async function longPoll(
  request: FastifyRequest,
  reply: FastifyReply,
  options: WatchRouteOptions,
  since: WatchCursor | null,
  waitMs: number | null,
): Promise<FastifyReply> {
  const { hub, waitMsMax } = options;
  const gone = new AbortController();
  // A watch can be idle for longer than the normal connection timeout.
  const { timeout = 0 } = request.raw.socket;
  request.raw.socket.setTimeout(0);
  request.raw.socket.once('close', onGone);
  const stopChecking = hub.onTokenChange(() => {
    if (isRevoked(request, options)) gone.abort();
  });
  const changes = await hub
    .next(
      since,
      Math.min(waitMs ?? WAIT_MS, waitMsMax),
      gone.signal,
      isFromMonitor(request.raw.socket),
    )
    .finally(stopChecking);
  request.raw.socket.off('close', onGone);
  request.raw.socket.setTimeout(timeout);
  options.authorize(request);
  return sendReply(reply.header('cache-control', 'no-store'), BROKER_ROUTES.watch, ok(changes));

  function onGone(): void {
    gone.abort();
  }
}

// Writes directly to the response, without compression, so that events are never buffered.
function streamEvents(
  request: FastifyRequest,
  reply: FastifyReply,
  options: WatchRouteOptions,
  since: WatchCursor | null,
): FastifyReply {
  const response = reply.raw;
  request.raw.socket.setTimeout(0);
  const cursor = parseLastEventId(request.headers['last-event-id']) ?? since;
  let cancelHeartbeat = (): void => undefined;
  // Buffer the initial events until the response headers have been written.
  const waiting: WatchChanges[] = [];
  let emit = (changes: WatchChanges): void => void waiting.push(changes);
  const unsubscribe = options.hub.subscribe(
    cursor,
    (changes) => emit(changes),
    () => response.end(),
  );
  const endIfRevoked = (): void => {
    if (isRevoked(request, options)) response.end();
  };
  const stopChecking = options.hub.onTokenChange(endIfRevoked);
  reply.hijack();
  response.once('close', () => {
    stopChecking();
    unsubscribe();
    cancelHeartbeat();
  });
  for (const [name, value] of Object.entries(reply.getHeaders())) {
    if (value !== undefined) response.setHeader(name, value);
  }
  response.writeHead(200, {
    'content-type': 'text/event-stream',
    'cache-control': 'no-store',
    connection: 'close',
  });
  emit = (changes) => {
    // The token may have expired since the last heartbeat.
    endIfRevoked();
    write(response, formatEvent(changes), options.bufferBytesMax);
  };
  write(response, ': undermoon\n\n', options.bufferBytesMax);
  for (const changes of waiting) emit(changes);
  scheduleHeartbeat();
  return reply;

  function scheduleHeartbeat(): void {
    cancelHeartbeat = options.clock.after(options.heartbeatMs, () => {
      // A session can end, and a token can expire or be removed from the token file. None of these causes an event.
      endIfRevoked();
      options.identify(request).then(endIfRevoked, () => response.end());
      write(response, ':\n\n', options.bufferBytesMax);
      scheduleHeartbeat();
    });
  }
}

function isRevoked(request: FastifyRequest, { authorize }: WatchRouteOptions): boolean {
  try {
    authorize(request);
    return false;
  } catch (error) {
    if (error instanceof BrokerError) return true;
    throw error;
  }
}

// Disconnect a subscriber that does not read, to bound memory use. It can resume with `Last-Event-ID`.
function write(response: ServerResponse, text: string, bufferBytesMax: number): void {
  if (response.destroyed || response.writableEnded) return;
  response.write(text);
  if (response.writableLength > bufferBytesMax) response.destroy();
}

function formatEvent(changes: WatchChanges): string {
  const name = changes.isResync ? 'resync' : 'change';
  const id = `${changes.stream}:${changes.epoch}`;
  const data = JSON.stringify(encodePayload(BROKER_ROUTES.watch.response, changes));
  return `event: ${name}\nid: ${id}\ndata: ${data}\n\n`;
}

// On reconnect, EventSource clients send the ID of the last event they received.
function parseLastEventId(id: string | string[] | undefined): WatchCursor | null {
  const [, stream, epochText] = /^([\w-]{1,64}):(\d{1,16})$/.exec(String(id ?? '')) ?? [];
  const epoch = parseEpoch(epochText);
  return stream === undefined || epoch === null ? null : { stream, epoch };
}

function acceptsEvents(request: FastifyRequest): boolean {
  return (request.headers.accept ?? '').toLowerCase().includes('text/event-stream');
}
