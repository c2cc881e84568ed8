import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';

import { getErrorMessage, getOrCreate, withDeadline } from '@undermoon/runtime';
import { systemClock, type TlsContext } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';
import { acceptReplica, type ReplicaLink } from '../replay/replica-link.ts';
import type { StandbyServer } from './standby-server.ts';

/** A server retries once a second. */
const CONNECT_TIMEOUT_MS = 5000;

interface PortOptions {
  /** Default: the address from which this process reaches each server. */
  readonly host: string | undefined;
  /** 0 picks a free one. */
  readonly port: number;
  /** Set if the servers replicate with TLS. */
  readonly tls: TlsContext | null;
}

/** Where the standby's servers connect to replicate from this process. They log in with a password that only they get. */
export class ReplicaPort {
  readonly #options: PortOptions;
  readonly #password = randomBytes(20).toString('hex');
  /** By local address. */
  readonly #listeners = new Map<string, Promise<net.Server>>();
  /** By the server's address, which is its user name. */
  readonly #waiting = new Map<string, (link: ReplicaLink) => void>();
  readonly #sockets = new Set<net.Socket>();

  constructor(options: PortOptions) {
    this.#options = options;
  }

  /**
   * Makes a server replicate from this process. Any earlier link of it must be closed.
   * @throws BackupError REPLAY
   */
  async connect(server: StandbyServer): Promise<ReplicaLink> {
    const host = this.#options.host ?? (await server.fetchClientHost());
    const bound = (await getOrCreate(this.#listeners, host, () => this.#listen(host))).address();
    const port = typeof bound === 'string' ? 0 : (bound?.port ?? 0);
    const { promise, resolve } = Promise.withResolvers<ReplicaLink>();
    this.#waiting.set(server.address, resolve);
    try {
      await server.follow(host, port, { username: server.address, password: this.#password });
      const link = await withDeadline(systemClock, CONNECT_TIMEOUT_MS, promise, () => null);
      if (link !== null) return link;
      throw server.createError(
        `did not connect to this process at ${host} port ${port}. Open that port, or set options.listenHost and options.listenPort`,
      );
    } finally {
      this.#waiting.delete(server.address);
    }
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    for (const result of await Promise.allSettled(this.#listeners.values()))
      if (result.status === 'fulfilled') result.value.close();
  }

  async #listen(host: string): Promise<net.Server> {
    const listener = net.createServer({ noDelay: true }, (socket) => {
      this.#sockets.add(socket.on('close', () => this.#sockets.delete(socket)));
      socket.on('error', () => socket.destroy());
      this.#accept(socket).catch(() => socket.destroy());
    });
    try {
      await once(listener.listen(this.#options.port, host), 'listening');
      return listener;
    } catch (cause) {
      this.#listeners.delete(host);
      const message = `cannot listen for the standby's servers: ${getErrorMessage(cause)}. Check options.listenHost and options.listenPort`;
      throw new BackupError('REPLAY', message, { cause });
    }
  }

  async #accept(plain: net.Socket): Promise<void> {
    const timer = setTimeout(() => plain.destroy(), CONNECT_TIMEOUT_MS).unref();
    const socket = (await this.#options.tls?.handshake(plain)) ?? plain;
    socket.on('error', () => socket.destroy());
    const link = await acceptReplica(
      socket,
      this.#password,
      (address) => new BackupError('REPLAY', `Redis server ${address} has stopped replaying`),
    );
    const deliver = link && this.#waiting.get(link.handshake.user);
    if (!link || !deliver) return void socket.destroy();
    clearTimeout(timer);
    this.#waiting.delete(link.handshake.user);
    deliver(link);
  }
}
