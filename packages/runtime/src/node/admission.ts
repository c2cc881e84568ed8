// The admission policy of the control plane's listeners. Failed logins are handled by `LoginThrottle`.
import type * as Http from 'node:http';
import type { Server, Socket } from 'node:net';

// An import would evaluate every export, including `WebSocket`, for which Node.js loads its own copy of undici.
const http: typeof Http = process.getBuiltinModule('node:http');

/** How many connections a listener keeps open that have not logged in. */
export const UNAUTHENTICATED_CONNECTIONS_MAX = 1000;
/** For ports that only probes and scrapers use. */
const PUBLIC_CONNECTIONS_MAX = 64;
/** How many requests may wait behind the current one on an HTTP connection. */
const PIPELINED_REQUESTS_MAX = 16;

/**
 * Limits the connections of a server. At a limit, a new connection replaces the oldest one that has not logged in, or
 * else the oldest one that is not protected. Idle connections therefore cannot lock out callers with credentials.
 */
export class ConnectionLimit {
  readonly #sockets = new Set<Socket>();
  /** Oldest first. The key is the same for a TLS socket and the socket that it wraps. */
  readonly #unauthenticated = new Map<string, Socket>();
  readonly #authenticated = new Map<string, Socket>();
  readonly #connectionsMax: number;

  constructor(connectionsMax: number) {
    this.#connectionsMax = connectionsMax;
  }

  /** Applies the limits to the connections that `server` accepts from now on. */
  watch(server: Server): this {
    server.on('connection', (socket) => this.#add(socket));
    return this;
  }

  /** Records that a connection has logged in. */
  authenticate(socket: Socket): void {
    const key = getKey(socket);
    const accepted = this.#unauthenticated.get(key);
    if (accepted === undefined) return;
    this.#unauthenticated.delete(key);
    this.#authenticated.set(key, accepted);
  }

  /** Records that a connection has logged in, and must never be closed to make room for another. */
  protect(socket: Socket): void {
    const key = getKey(socket);
    this.#unauthenticated.delete(key);
    this.#authenticated.delete(key);
  }

  #add(socket: Socket): void {
    // A connection that has already been reset has no address, and so no key of its own.
    if (socket.remotePort === undefined) {
      socket.destroy();
      return;
    }
    const key = getKey(socket);
    const isFull =
      this.#sockets.size >= this.#connectionsMax ||
      this.#unauthenticated.size >= UNAUTHENTICATED_CONNECTIONS_MAX;
    if (isFull && !this.#evictOldest()) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    this.#unauthenticated.set(key, socket);
    socket.once('close', () => this.#remove(key, socket));
  }

  #evictOldest(): boolean {
    const [oldest] = this.#unauthenticated.size > 0 ? this.#unauthenticated : this.#authenticated;
    if (oldest === undefined) return false;
    const [key, socket] = oldest;
    this.#remove(key, socket.destroy());
    return true;
  }

  #remove(key: string, socket: Socket): void {
    this.#sockets.delete(socket);
    if (this.#unauthenticated.get(key) === socket) this.#unauthenticated.delete(key);
    if (this.#authenticated.get(key) === socket) this.#authenticated.delete(key);
  }
}

function getKey({ localAddress, remoteAddress, remotePort }: Socket): string {
  return [localAddress, remoteAddress, remotePort].join(' ');
}

const pipelinedCounts = new WeakMap<Socket, number>();

/** Counts a response until it is its turn, and closes a connection on which too many wait. */
function limitPipelining(socket: Socket, response: Http.ServerResponse): void {
  const count = (change: number): number => {
    const total = (pipelinedCounts.get(socket) ?? 0) + change;
    pipelinedCounts.set(socket, total);
    return total;
  };
  if (count(1) > PIPELINED_REQUESTS_MAX) socket.destroy();
  else response.once('socket', () => count(-1));
}

/**
 * The `ServerResponse` option for an HTTP server. It extends the limit of `admitRequest` to requests that Node.js or a
 * framework rejects before any handler runs.
 */
export class LimitedResponse<
  Request extends Http.IncomingMessage = Http.IncomingMessage,
> extends http.ServerResponse<Request> {
  // Node.js passes more arguments than its types declare.
  constructor(...args: [request: Request]) {
    super(...args);
    limitPipelining(this.req.socket, this);
  }
}

/**
 * Calls `handle` once the connection's earlier responses have been written, so that a client that does not read holds
 * at most one response in memory. Closes a connection on which more than 16 requests wait.
 */
export function admitRequest(
  { socket }: Http.IncomingMessage,
  response: Http.ServerResponse,
  handle: () => void,
): void {
  // Node.js gives a response the socket when it is its turn.
  if (response.socket !== null) return handle();
  if (!(response instanceof LimitedResponse)) limitPipelining(socket, response);
  // Node.js flushes the response right after this event, and would finish a complete one twice.
  if (!socket.destroyed) response.once('socket', () => queueMicrotask(handle));
}

/** Creates an HTTP server for a port without authentication, such as for metrics or health checks. */
export function createPublicServer(handle: Http.RequestListener): Http.Server {
  const server = http.createServer({ ServerResponse: LimitedResponse }, (request, response) =>
    admitRequest(request, response, () => handle(request, response)),
  );
  new ConnectionLimit(PUBLIC_CONNECTIONS_MAX).watch(server);
  return server;
}
