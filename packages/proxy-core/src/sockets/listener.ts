import net from 'node:net';
import {
  getAddressHost,
  type NodeAddress,
  parseNodeAddress,
  getAddressPort,
} from '@undermoon/cluster-meta';
import { toListenHost } from '@undermoon/runtime/node';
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
import type { TlsAcceptor } from './tls-acceptor.ts';

/**
 * When many clients reconnect at once, accepting several per iteration lets their first requests share a backend
 * write.
 */
const ACCEPTS_PER_TURN = 4;

/** Listens on one address and hands over accepted connections without reading from them. */
export class Listener {
  readonly #server: net.Server;
  readonly #onAccepted: (connection: AcceptedConnection) => void;
  readonly #onError: (error: Error) => void;

  /** @param onError Receives accept errors such as EMFILE. The listener keeps running. */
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
   * Starts listening and resolves with the bound address.
   * @throws ProxyError `LISTEN_FAILED`, or `CLOSED` if `close` is called in the meantime.
   */
  async listen(address: NodeAddress, transports: TransportFactory): Promise<NodeAddress> {
    const host = toListenHost(getAddressHost(address));
    await new Promise<void>((resolve, reject) => {
      const onClosed = (): void => {
        reject(new ProxyError('CLOSED', 'the proxy was closed during startup'));
      };
      const onFailure = (error: NodeJS.ErrnoException): void => {
        this.#server.off('close', onClosed);
        const reason = error.code === 'EADDRINUSE' ? 'address already in use' : error.message;
        reject(
          new ProxyError('LISTEN_FAILED', `cannot listen on ${address}: ${reason}`, {
            cause: error,
          }),
        );
      };
      this.#server.once('error', onFailure);
      this.#server.once('close', onClosed);
      this.#server.listen({ host, port: getAddressPort(address), backlog: LISTEN_BACKLOG }, () => {
        this.#server.off('error', onFailure);
        this.#server.off('close', onClosed);
        this.#server.on('error', this.#onError);
        transports.acceptFrom(this.#server, this.#onAccepted);
        resolve(transports.acceptPerTurn(this.#server, ACCEPTS_PER_TURN));
      });
    });
    // Keep the configured host, but report the actual port, which the system chooses for port 0.
    const bound = this.#server.address();
    if (bound === null || typeof bound === 'string') return address;
    return parseNodeAddress(address.replace(/\d+$/, `${bound.port}`)) ?? address;
  }

  /** Stops accepting. Existing connections stay open. */
  close(): void {
    this.#server.close();
  }
}

/** Maximum number of rejected connections kept open so that their clients can read the error. */
const MAX_REJECTED = 32;

/**
 * Clients rejected because of the connection limit. Each gets an error, and its input is discarded until it
 * disconnects.
 */
export class RejectedClients {
  readonly #open = new Set<Transport>();

  add(connection: AcceptedConnection, acceptor: TlsAcceptor): void {
    // Each connection uses a file descriptor, so close the oldest at the limit.
    const [oldest] = this.#open;
    if (oldest !== undefined && this.#open.size >= MAX_REJECTED) {
      this.#open.delete(oldest);
      oldest.destroy();
    }
    const handler = { ...IGNORING_HANDLER, onClose: () => this.#open.delete(transport) };
    const transport = acceptor.accept(connection, handler);
    this.#open.add(transport);
    transport.write(REPLY_MAX_CLIENTS);
    transport.end();
  }

  destroy(): void {
    for (const transport of this.#open) transport.destroy();
    this.#open.clear();
  }
}
