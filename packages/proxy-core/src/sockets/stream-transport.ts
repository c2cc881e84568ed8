// The two transports that use `net.Socket`, for runtimes on which raw libuv handles do not work. See `SocketKind`.

import net from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import type { Arena } from './slab.ts';
import {
  type AcceptedConnection,
  type ConnectHandler,
  type SocketTarget,
  LINGER_MS,
  formatPeer,
  type Transport,
  type TransportFactory,
  type TransportHandler,
} from './transport.ts';

const EMPTY = new Uint8Array(0);

/** A transport over a `net.Socket`. The factory that creates it arranges how its input reaches the handler. */
class SocketTransport implements Transport {
  readonly #socket: net.Socket;
  readonly #reportDrain: () => void;
  /** True after `destroy`. The handler gets no further events. */
  #isDropped = false;
  /** Closes the socket if the peer has not closed its side within `LINGER_MS` of the shutdown. */
  #linger: NodeJS.Timeout | null = null;

  constructor(socket: net.Socket, handler: TransportHandler) {
    this.#socket = socket;
    let failure: Error | null = null;
    socket.on('error', (error) => {
      failure = error;
    });
    this.#reportDrain = () => {
      if (!socket.destroyed && !socket.writableEnded && socket.writableLength === 0)
        handler.onDrain();
    };
    socket.on('drain', this.#reportDrain);
    socket.on('end', () => {
      if (!this.#isDropped) handler.onEnd();
    });
    socket.on('close', () => {
      if (this.#linger !== null) clearTimeout(this.#linger);
      if (!this.#isDropped) handler.onClose(failure);
    });
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  get unsentBytes(): number {
    // The stream's buffered bytes overlap with those of its handle, so report only the handle's queue.
    const handle: unknown = Reflect.get(this.#socket, '_handle');
    if (typeof handle !== 'object' || handle === null) return 0;
    const size: unknown = Reflect.get(handle, 'writeQueueSize');
    return typeof size === 'number' ? size : 0;
  }

  get peer(): string {
    return formatPeer(this.#socket.remoteAddress, this.#socket.remotePort);
  }

  /** Returns `true` if nothing stays queued, so that the caller may reuse the memory. */
  write(bytes: Uint8Array): boolean {
    const socket = this.#socket;
    const isBelowMark = socket.write(bytes);
    if (socket.writableLength === 0) return true;
    // A stream emits 'drain' only if its queue has reached the high-water mark. Below it, the callback of an empty
    // write reports the drain.
    if (isBelowMark) socket.write(EMPTY, this.#reportDrain);
    return false;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    const socket = this.#socket;
    if (socket.writableEnded) return;
    socket.end(() => {
      if (!socket.destroyed) this.#linger = setTimeout(() => socket.destroy(), LINGER_MS);
    });
  }

  destroy(): void {
    this.#isDropped = true;
    this.#socket.destroy();
  }
}

/**
 * Detaches and returns the handle of an accepted socket, and destroys the socket. This relies on Node.js internals;
 * runtimes without them use `DataEventTransports`.
 */
export function takeHandle(socket: net.Socket): object | null {
  const handle: unknown = Reflect.get(socket, '_handle');
  if (typeof handle !== 'object' || handle === null) return null;
  Reflect.set(socket, '_handle', null);
  // Remove the empty socket from the server's connection count. The handle lives on in a new socket.
  socket.destroy();
  return handle;
}

/** Creates a half-open socket around a libuv handle, which is not a public API. */
export function wrapHandle(handle: object, onread?: net.OnReadOpts): net.Socket {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the option also takes a raw handle
  return new net.Socket({ handle: handle as net.BoundSocket, allowHalfOpen: true, onread });
}

/**
 * Checks that a socket created around a handle makes the handle read into the `onread` buffer. Bun accepts both
 * options, but such a socket never receives anything.
 */
export function canAdoptHandles(): boolean {
  const buffer = Buffer.alloc(1);
  let used: unknown = null;
  const handle = {
    useUserBuffer: (given: unknown) => (used = given),
    readStart: () => 0,
    close: (callback?: () => void) => callback?.(),
  };
  try {
    wrapHandle(handle, { buffer, callback: () => true })
      .on('error', () => undefined)
      .destroy();
  } catch {
    return false;
  }
  return used === buffer;
}

/**
 * Reads all sockets into one buffer, so that reads allocate nothing and idle connections need no read buffer.
 * `onread` is public only for outgoing sockets, so the handle of an accepted socket is moved to a new one.
 */
export class SharedBufferTransports implements TransportFactory {
  readonly kind = 'shared-buffer';
  readonly #buffer: Buffer;

  /** Uses the arena's read buffer. */
  constructor(arena: Arena) {
    this.#buffer = arena.readBuffer;
  }

  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void {
    server.on('connection', onAccepted);
  }

  // Not possible with the public API.
  async acceptPerTurn(): Promise<void> {}

  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport {
    const socket = acceptedSocket(connection);
    const handle = takeHandle(socket);
    // If the connection has already closed, the empty socket emits 'close' by itself.
    if (handle === null) return new SocketTransport(socket, handler);
    const taken = wrapHandle(handle, this.#onread(handler));
    const transport = new SocketTransport(taken, handler);
    taken.resume();
    return transport;
  }

  connect(target: SocketTarget, handler: ConnectHandler): Transport {
    return connectSocket(target, handler, this.#onread(handler));
  }

  #onread(handler: TransportHandler): net.OnReadOpts {
    const buffer = this.#buffer;
    return {
      buffer,
      callback: (length) => {
        handler.onBytes(buffer, length);
        // Returning `false` would pause the socket.
        return true;
      },
    };
  }
}

/** The fallback, which uses only public stream events. */
export class DataEventTransports implements TransportFactory {
  readonly kind = 'data-events';

  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void {
    server.on('connection', onAccepted);
  }

  // Not possible with the public API.
  async acceptPerTurn(): Promise<void> {}

  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport {
    const socket = acceptedSocket(connection);
    const transport = new SocketTransport(socket, handler);
    socket.allowHalfOpen = true;
    socket.on('data', (bytes: Buffer) => handler.onBytes(bytes, bytes.length));
    socket.resume();
    return transport;
  }

  connect(target: SocketTarget, handler: ConnectHandler): Transport {
    return connectSocket(target, handler);
  }
}

function acceptedSocket(connection: AcceptedConnection): net.Socket {
  if (connection instanceof net.Socket) return connection;
  throw new TypeError('connection was accepted by a different transport');
}

function connectSocket(
  { address, timeoutMs }: SocketTarget,
  handler: ConnectHandler,
  onread?: net.OnReadOpts,
): Transport {
  const onConnect = (): void => handler.onConnect(transport);
  const socket = openConnection(address, { timeoutMs, onread, onConnect });
  if (onread === undefined) {
    socket.on('data', (bytes: Buffer) => handler.onBytes(bytes, bytes.length));
  }
  const transport = new SocketTransport(socket, handler);
  return transport;
}
