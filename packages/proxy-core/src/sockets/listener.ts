import net from 'node:net';
import { hostOf, type NodeAddress, parseNodeAddress, portOf } from '@undermoon/cluster-meta';
import { ProxyError } from '../errors.ts';
import {
  type AcceptedConnection,
  KEEP_ALIVE_DELAY_MS,
  LISTEN_BACKLOG,
  type TransportFactory,
  IGNORING_HANDLER,
  type Transport,
} from './transport.ts';
import { REPLY_MAX_CLIENTS } from '../protocol/replies.ts';

/**
 * When all clients come back at the same moment, accepting several at a time lets more of their first requests share
 * a write to the server.
 */
const ACCEPTS_PER_TURN = 4;

/** Listens on one address and passes on accepted connections. Nothing is read from them. */
export class Listener {
  readonly #server: net.Server;
  readonly #onAccepted: (connection: AcceptedConnection) => void;
  readonly #onError: (error: Error) => void;

  /** `onError`: gets errors of accepting, such as too many open files. The listener goes on. */
  constructor(
    onAccepted: (connection: AcceptedConnection) => void,
    onError: (error: Error) => void,
  ) {
    this.#onAccepted = onAccepted;
    this.#onError = onError;
    this.#server = net.createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS,
      pauseOnConnect: true,
      allowHalfOpen: true,
    });
  }

  /**
   * Resolves with the address that it listens on. Throws ProxyError CANNOT_LISTEN, or CLOSED if `close` was called
   * before.
   */
  async listen(address: NodeAddress, transports: TransportFactory): Promise<NodeAddress> {
    await new Promise<void>((resolve, reject) => {
      const onClosed = (): void => {
        reject(new ProxyError('CLOSED', 'the proxy was closed while it started'));
      };
      const onFailure = (error: NodeJS.ErrnoException): void => {
        this.#server.off('close', onClosed);
        const reason = error.code === 'EADDRINUSE' ? 'address already in use' : error.message;
        reject(
          new ProxyError('CANNOT_LISTEN', `cannot listen on ${address}: ${reason}`, {
            cause: error,
          }),
        );
      };
      this.#server.once('error', onFailure);
      this.#server.once('close', onClosed);
      this.#server.listen(
        { host: hostOf(address), port: portOf(address), backlog: LISTEN_BACKLOG },
        () => {
          this.#server.off('error', onFailure);
          this.#server.off('close', onClosed);
          this.#server.on('error', this.#onError);
          transports.acceptFrom(this.#server, this.#onAccepted);
          resolve(transports.acceptPerTurn(this.#server, ACCEPTS_PER_TURN));
        },
      );
    });
    const bound = this.#server.address();
    if (bound === null || typeof bound === 'string') return address;
    const host = address.slice(0, address.lastIndexOf(':'));
    return parseNodeAddress(`${host}:${bound.port}`) ?? address;
  }

  /** Stops accepting. Connections that were accepted before stay open. */
  close(): void {
    this.#server.close();
  }
}

/** At most so many connections stay open until their clients have read why they are refused. */
const REFUSED_MAX = 32;

/** Clients for which there is no room. Each gets an error, and its input is dropped until it is gone. */
export class RefusedClients {
  readonly #open = new Set<Transport>();

  add(connection: AcceptedConnection, transports: TransportFactory): void {
    // Each connection takes one of the files that the process may open, so the oldest is closed first.
    const [oldest] = this.#open;
    if (oldest !== undefined && this.#open.size >= REFUSED_MAX) {
      this.#open.delete(oldest);
      oldest.destroy();
    }
    const handler = { ...IGNORING_HANDLER, onClose: () => this.#open.delete(transport) };
    const transport = transports.accepted(connection, handler);
    this.#open.add(transport);
    transport.write(REPLY_MAX_CLIENTS);
    transport.end();
  }

  destroy(): void {
    for (const transport of this.#open) transport.destroy();
    this.#open.clear();
  }
}
