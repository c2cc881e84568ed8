import { createServer, type Server, type Socket } from 'node:net';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { RequestScanner } from '@undermoon/resp';
import { LoginThrottle, type Clock, type Logger } from '@undermoon/runtime';
import { ConnectionLimit, type TlsContext } from '@undermoon/runtime/node';
import { FailoverError } from '../errors.ts';
import type { AdminContext, AdminSessionInfo } from './admin-commands.ts';
import { AdminSession } from './admin-session.ts';

/** Options of the coordinator's admin port. */
export interface AdminApiOptions {
  readonly address: NodeAddress;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tls: TlsContext;
  readonly context: Omit<AdminContext, 'sessions'>;
  /** Idle timeout for connections. */
  readonly idleMs: number;
  readonly sessionsMax: number;
  readonly requestBytesMax: number;
  readonly outputBytesMax: number;
}

const REQUEST_ARGS_MAX = 1024;
/** Time that a plaintext client gets to read its error. */
const REFUSAL_TIMEOUT_MS = 5000;
const SWEEPS_PER_IDLE_TIME = 10;

/** The coordinator's RESP server. */
export class AdminApi {
  readonly #options: AdminApiOptions;
  readonly #context: AdminContext;
  readonly #server: Server;
  readonly #scanner: RequestScanner;
  readonly #sessions = new Map<Socket, AdminSession>();
  /** All connections, including those that have no session yet. */
  readonly #sockets = new Set<Socket>();
  readonly #throttle: LoginThrottle;
  readonly #limit: ConnectionLimit;
  #nextId = 0;
  #cancelSweep: () => void = () => undefined;

  constructor(options: AdminApiOptions) {
    this.#options = options;
    this.#context = { ...options.context, sessions: () => this.sessions() };
    this.#scanner = new RequestScanner({
      bulkBytesMax: options.requestBytesMax,
      inlineBytesMax: options.requestBytesMax,
      arrayLengthMax: REQUEST_ARGS_MAX,
    });
    this.#throttle = new LoginThrottle(options.clock, options.logger);
    this.#server = createServer((socket) => void this.#accept(socket));
    this.#limit = new ConnectionLimit(options.sessionsMax).watch(this.#server);
  }

  /** Open connections. */
  sessions(): readonly AdminSessionInfo[] {
    return [...this.#sessions.values()].map((session) => session.info);
  }

  /** Starts listening and resolves with the bound port. Rejects with LISTEN_FAILED. */
  listen(): Promise<number> {
    const { address, logger } = this.#options;
    return new Promise((resolve, reject) => {
      const onError = (error: Error): void => {
        reject(new FailoverError('LISTEN_FAILED', `address ${address}: ${error.message}`, error));
      };
      this.#server.once('error', onError);
      this.#server.once('close', () => {
        reject(new FailoverError('CLOSED', 'closed while the port was being opened'));
      });
      this.#server.listen({ host: getAddressHost(address), port: getAddressPort(address) }, () => {
        this.#server.off('error', onError);
        // A failed accept affects only that client, so keep the server running.
        this.#server.on('error', (error: Error) => logger.warn({ error }, 'accept failed'));
        this.#sweep();
        const bound = this.#server.address();
        resolve(bound !== null && typeof bound === 'object' ? bound.port : getAddressPort(address));
      });
    });
  }

  /** Closes the port and all connections. Safe to call twice. */
  async close(): Promise<void> {
    this.#cancelSweep();
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
    });
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async #accept(socket: Socket): Promise<void> {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    const accepted = await this.#options.tls.accept(socket, refusePlaintext);
    if (accepted !== null && !accepted.destroyed) this.#startSession(accepted);
  }

  #startSession(socket: Socket): void {
    const { clock, requestBytesMax, outputBytesMax } = this.#options;
    const session = new AdminSession({
      id: this.#nextId,
      socket,
      scanner: this.#scanner,
      context: this.#context,
      startedAt: clock.now(),
      requestBytesMax,
      outputBytesMax,
      clock,
      throttle: this.#throttle,
      limit: this.#limit,
    });
    this.#nextId += 1;
    this.#sessions.set(socket, session);
    socket.on('close', () => this.#sessions.delete(socket));
    socket.resume();
  }

  /** One coarse timer for all sessions. */
  #sweep(): void {
    const { clock, idleMs } = this.#options;
    const expired = clock.monotonicMs() - idleMs;
    for (const [socket, session] of this.#sessions) {
      if (session.activeAt <= expired) socket.destroy();
    }
    this.#cancelSweep = clock.after(idleMs / SWEEPS_PER_IDLE_TIME, () => this.#sweep());
  }
}

function refusePlaintext(socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), REFUSAL_TIMEOUT_MS);
  socket.once('close', () => clearTimeout(timer));
  // Closing with unread input would reset the connection before the client has seen the error.
  socket.resume().end('-ERR TLS required: this port does not accept plaintext\r\n');
}
