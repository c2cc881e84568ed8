import type { Server, Socket } from 'node:net';

/**
 * Limits the connections of a server. At the limit, a new connection replaces the oldest one that is not protected, so
 * that idle connections without a token cannot lock out the coordinators and thereby stop failovers.
 */
export class ConnectionLimit {
  readonly #sockets = new Set<Socket>();
  /** Oldest first. The key is the same for a TLS socket and the socket that it wraps. */
  readonly #evictable = new Map<string, Socket>();
  readonly #connectionsMax: number;

  constructor(server: Server, connectionsMax: number) {
    this.#connectionsMax = connectionsMax;
    server.on('connection', (socket) => this.#add(socket));
  }

  /** Exempts a connection from eviction. */
  protect(socket: Socket): void {
    this.#evictable.delete(getKey(socket));
  }

  #add(socket: Socket): void {
    const key = getKey(socket);
    // A connection that has already been reset has no address, and so no key of its own.
    if (socket.remotePort === undefined) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    this.#evictable.set(key, socket);
    socket.once('close', () => this.#remove(key, socket));
    if (this.#sockets.size <= this.#connectionsMax) return;
    const [[oldestKey, oldest] = [key, socket]] = this.#evictable;
    this.#remove(oldestKey, oldest);
    oldest.destroy();
  }

  #remove(key: string, socket: Socket): void {
    this.#sockets.delete(socket);
    if (this.#evictable.get(key) === socket) this.#evictable.delete(key);
  }
}

function getKey({ localAddress, remoteAddress, remotePort }: Socket): string {
  return [localAddress, remoteAddress, remotePort].join(' ');
}
