import net from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import type { Arena } from './slab.ts';
import {
  type AcceptedConnection,
  type ConnectHandler,
  type ConnectTarget,
  LINGER_MS,
  peerText,
  type Transport,
  type TransportFactory,
  type TransportHandler,
} from './transport.ts';

class SocketTransport implements Transport {
  readonly #socket: net.Socket;
  #isDropped = false;
  #linger: NodeJS.Timeout | null = null;

  constructor(socket: net.Socket, handler: TransportHandler) {
    this.#socket = socket;
    let failure: Error | null = null;
    socket.on('error', (error) => {
      failure = error;
    });
    socket.on('drain', () => {
      if (!this.#isDropped) handler.onDrain();
    });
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
    // Bytes that the stream still holds cannot be told apart from those that its handle has, so only the handle's
    // count.
    const handle: unknown = Reflect.get(this.#socket, '_handle');
    if (typeof handle !== 'object' || handle === null) return 0;
    const size: unknown = Reflect.get(handle, 'writeQueueSize');
    return typeof size === 'number' ? size : 0;
  }

  get peer(): string {
    return peerText(this.#socket.remoteAddress, this.#socket.remotePort);
  }

  write(bytes: Uint8Array): boolean {
    this.#socket.write(bytes);
    return this.#socket.writableLength === 0;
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

  detach(): null {
    return null;
  }

  destroy(): void {
    this.#isDropped = true;
    this.#socket.destroy();
  }
}

/**
 * Takes the handle out of an accepted socket. The socket then closes as if its connection was lost. This is not a
 * public API, so it is checked first, and a runtime without it uses the fallback.
 */
function takeHandle(socket: net.Socket): object | null {
  const handle: unknown = Reflect.get(socket, '_handle');
  if (typeof handle !== 'object' || handle === null) return null;
  Reflect.set(socket, '_handle', null);
  // The server forgets the empty socket. The handle lives on in a new one.
  socket.destroy();
  return handle;
}

/**
 * All sockets read into one buffer. So reads allocate nothing, and idle connections have no read buffer. `onread` is
 * a public API only for outgoing sockets, so an accepted socket gives its handle to a new one.
 */
export class SharedBufferTransports implements TransportFactory {
  readonly kind = 'shared-buffer';
  readonly #buffer: Buffer;

  /** Reads go into the first bytes of the arena. */
  constructor(arena: Arena) {
    this.#buffer = arena.readBuffer;
  }

  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void {
    server.on('connection', onAccepted);
  }

  // The public API cannot do this.
  async acceptPerTurn(): Promise<void> {}

  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport {
    const socket = acceptedSocket(connection);
    const handle = takeHandle(socket);
    // If the connection is gone already, the empty socket closes by itself.
    if (handle === null) return new SocketTransport(socket, handler);
    const options = { handle, allowHalfOpen: true, onread: this.#onread(handler) };
    const taken = new net.Socket(options);
    const transport = new SocketTransport(taken, handler);
    taken.resume();
    return transport;
  }

  connect(target: ConnectTarget, handler: ConnectHandler): Transport {
    return connectSocket(target, handler, this.#onread(handler));
  }

  #onread(handler: TransportHandler): net.OnReadOpts {
    const buffer = this.#buffer;
    return {
      buffer,
      callback: (length) => {
        handler.onBytes(buffer, length);
        return true;
      },
    };
  }
}

/** The fallback, which only uses the public events of streams. */
export class DataEventTransports implements TransportFactory {
  readonly kind = 'data-events';

  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void {
    server.on('connection', onAccepted);
  }

  // The public API cannot do this.
  async acceptPerTurn(): Promise<void> {}

  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport {
    const socket = acceptedSocket(connection);
    const transport = new SocketTransport(socket, handler);
    socket.allowHalfOpen = true;
    socket.on('data', (bytes: Buffer) => handler.onBytes(bytes, bytes.length));
    socket.resume();
    return transport;
  }

  connect(target: ConnectTarget, handler: ConnectHandler): Transport {
    return connectSocket(target, handler);
  }
}

function acceptedSocket(connection: AcceptedConnection): net.Socket {
  if (connection instanceof net.Socket) return connection;
  throw new TypeError('a connection that another kind of sockets accepted');
}

function connectSocket(
  { address, timeoutMs }: ConnectTarget,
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
