// Serves the broker's API on a server that belongs to the application.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { BROKER_STATUS } from '@undermoon/broker-api';
import type { FastifyInstance } from 'fastify';
import { BrokerError } from '../errors.ts';
import { isUnder } from './api-paths.ts';

/** A request with the properties that Express and its body parsers add. */
interface HostRequest extends IncomingMessage {
  originalUrl?: string;
  body?: unknown;
}

const mountedRequests = new WeakSet<IncomingMessage>();

/** Checks whether a request came through `Mount`, as opposed to the broker's own port. */
export function isMounted(request: IncomingMessage): boolean {
  return mountedRequests.has(request);
}

/** Routes the requests of other servers, and tracks them so that a shutdown can wait for them. */
export class Mount {
  readonly #basePath: string;
  #app: FastifyInstance | null = null;
  #refusal = 'the broker has not started yet';
  /** Requests in flight. They are counted by socket, because a pipelined response may never emit `close`. */
  readonly #inFlight = new Map<Socket, number>();
  readonly #observed = new WeakSet<Socket>();
  #onDrained = (): void => undefined;

  constructor(basePath: string) {
    this.#basePath = basePath;
  }

  /** Starts passing requests to `app`. */
  open(app: FastifyInstance): void {
    this.#app = app;
  }

  handle(request: HostRequest, response: ServerResponse): void {
    if (request.socket.destroyed) return;
    if (this.#app === null) {
      response.writeHead(BROKER_STATUS.NOT_RUNNING, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ error: 'NOT_RUNNING', message: this.#refusal }));
      return;
    }
    mountedRequests.add(request);
    this.#track(request.socket, response);
    // Express has removed its mount path already. Put it back, so that `basePath` is removed exactly once.
    const { originalUrl } = request;
    if (this.#basePath !== '' && isUnder(originalUrl ?? '', this.#basePath)) {
      request.url = originalUrl;
    }
    this.#app.routing(request, response);
    // Fastify overwrites it, and the application's access log may need it.
    if (originalUrl !== undefined) request.originalUrl = originalUrl;
  }

  /** Rejects further requests, and resolves once those in flight have finished. */
  close(): Promise<void> {
    this.#app = null;
    this.#refusal = 'the broker has been closed';
    if (this.#inFlight.size === 0) return Promise.resolve();
    return new Promise((resolve) => (this.#onDrained = resolve));
  }

  /** Destroys the connections that have a request in flight. The server's other connections are left alone. */
  destroyConnections(): void {
    for (const socket of this.#inFlight.keys()) socket.destroy();
  }

  #track(socket: Socket, response: ServerResponse): void {
    const getCount = (): number => this.#inFlight.get(socket) ?? 0;
    this.#setCount(socket, getCount() + 1);
    response.once('close', () => this.#setCount(socket, getCount() - 1));
    if (!this.#observed.has(socket)) this.#observe(socket);
  }

  #observe(socket: Socket): void {
    this.#observed.add(socket);
    socket.once('close', () => this.#setCount(socket, 0));
  }

  #setCount(socket: Socket, count: number): void {
    if (count > 0) this.#inFlight.set(socket, count);
    else this.#inFlight.delete(socket);
    if (this.#inFlight.size === 0) this.#onDrained();
  }
}

/** Supports a body parser that runs before the broker. Waiting for a body that it has consumed would hang. */
export function addBodyReplay(app: FastifyInstance): void {
  app.addHook('preParsing', async ({ raw }, _reply, payload) => {
    if (!raw.readableDidRead && !raw.readableEnded) return payload;
    // Fastify compares this with Content-Length.
    const receivedEncodedLength = Number(raw.headers['content-length'] ?? 0);
    const hasBody = receivedEncodedLength > 0 || raw.headers['transfer-encoding'] !== undefined;
    const replay = Readable.from(hasBody ? [serializeBody(raw)] : [], { objectMode: false });
    return Object.assign(replay, { receivedEncodedLength });
  });
}

function serializeBody({ body }: HostRequest): Buffer {
  if (body === undefined) {
    const message =
      'the request body was read before broker.handler was called; call it before any body parser (in Fastify, from an onRequest hook)';
    throw new BrokerError('INTERNAL', message);
  }
  if (Buffer.isBuffer(body)) return body;
  return Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
}
