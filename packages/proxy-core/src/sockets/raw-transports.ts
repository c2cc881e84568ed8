// Creates `RawTransport`s, which use the libuv handle of a socket without a stream. That relies on an internal native
// module of Node.js (a binding), so its shape is validated and a self-test runs before it is used.

import { once } from 'node:events';
import net from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import { getSystemErrorName } from 'node:util';
import { isInstance } from '@undermoon/runtime';
import {
  type RawContext,
  RawTransport,
  type StreamBinding,
  type StreamHandle,
} from './raw-transport.ts';
import type { Arena } from './slab.ts';
import { hasMethods, loadBinding } from './runtime-binding.ts';
import {
  type AcceptedConnection,
  type ConnectHandler,
  type SocketTarget,
  KEEP_ALIVE_DELAY_MS,
  LISTEN_BACKLOG,
  type Transport,
  type TransportFactory,
  type TransportHandler,
} from './transport.ts';
import { duplicateHandle } from './handle-channel.ts';

const SELF_TEST_BYTES = 1024 * 1024;
/** Its length is a prime, so that a chunk at a wrong offset does not match. */
const SELF_TEST_PATTERN = Uint8Array.from({ length: 251 }, (_, i) => i);
const SELF_TEST_TIMEOUT_MS = 2000;

/** The subset of the internal server handle that this module uses. */
interface ListeningHandle {
  onconnection: (status: number, accepted: AcceptedConnection) => void;
  setNoDelay(isOn: boolean): number;
  setKeepAlive(isOn: boolean, delayS: number): number;
  listen(backlog: number): number;
  close(): void;
}

class RawTransports implements TransportFactory {
  readonly kind = 'raw-handle';
  readonly #context: RawContext;
  /** The prototype of accepted handles, cached so that it is validated only once. */
  #prototype: object | null = null;

  constructor(context: RawContext) {
    this.#context = context;
  }

  /**
   * Accepts raw handles and bypasses `net.Server`, whose `net.Socket` per connection would dominate the cost of
   * accepting.
   */
  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void {
    const handle = getListeningHandle(server);
    // On Linux and BSD, accepted sockets inherit both options, which saves system calls per connection.
    handle.setNoDelay(true);
    handle.setKeepAlive(true, KEEP_ALIVE_DELAY_MS / 1000);
    handle.onconnection = (status, accepted) => {
      if (status === 0) onAccepted(accepted);
      else server.emit('error', new Error(`accept ${getSystemErrorName(status)}`));
    };
  }

  /** libuv accepts one connection per handle and iteration, so this duplicates the listening handle. */
  async acceptPerTurn(server: net.Server, count: number): Promise<void> {
    const handle = getListeningHandle(server);
    const copies = (await duplicateHandle(handle, count - 1)).filter(isListeningHandle);
    const close = (): void => {
      for (const copy of copies) copy.close();
    };
    if (!server.listening) {
      close();
      return;
    }
    // 'close' is emitted before the next event loop iteration.
    server.once('close', close);
    for (const copy of copies) {
      copy.onconnection = handle.onconnection;
      copy.listen(LISTEN_BACKLOG);
    }
  }

  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport {
    if (!this.#isOurs(connection)) throw new TypeError('connection is not a raw handle');
    const transport = new RawTransport(this.#context, handler);
    transport.start(connection, this.#context.arena.readBuffer);
    return transport;
  }

  connect(target: SocketTarget, handler: ConnectHandler): Transport {
    const onConnect = (): void => {
      const handle = takeStreamHandle(socket);
      if (handle === null) {
        socket.destroy(new Error('the connection has no handle'));
        return;
      }
      transport.start(handle, this.#context.arena.backendReadBuffer);
      handler.onConnect(transport);
    };
    const socket = openConnection(target.address, { timeoutMs: target.timeoutMs, onConnect });
    // The handle is used directly, so the socket itself must never read.
    socket.pause();
    const transport = new RawTransport(this.#context, handler, socket);
    let failure: Error | null = null;
    socket.once('error', (error) => {
      failure = error;
    });
    // This reports only a failed attempt: once connected, the socket has given up its handle.
    socket.once('close', () => transport.onRefused(failure));
    return transport;
  }

  /** Checks whether a connection is a raw stream handle. */
  #isOurs(connection: AcceptedConnection): connection is StreamHandle {
    const prototype: unknown = Object.getPrototypeOf(connection);
    if (prototype === this.#prototype) return true;
    if (!isStreamHandle(connection) || typeof prototype !== 'object') return false;
    this.#prototype = prototype;
    return true;
  }
}

/** Returns the stream binding, or `null` if this runtime lacks any part of it. */
function findBinding(): StreamBinding | null {
  const parts = loadBinding('stream_wrap');
  const binding = {
    WriteWrap: parts?.get('WriteWrap'),
    ShutdownWrap: parts?.get('ShutdownWrap'),
    streamBaseState: parts?.get('streamBaseState'),
    kReadBytesOrError: parts?.get('kReadBytesOrError'),
    kLastWriteWasAsync: parts?.get('kLastWriteWasAsync'),
  };
  return isBinding(binding) ? binding : null;
}

function isBinding(parts: Record<keyof StreamBinding, unknown>): parts is StreamBinding {
  return (
    typeof parts.WriteWrap === 'function' &&
    typeof parts.ShutdownWrap === 'function' &&
    isInstance(parts.streamBaseState, Int32Array) &&
    typeof parts.kReadBytesOrError === 'number' &&
    typeof parts.kLastWriteWasAsync === 'number'
  );
}

/** Detaches and returns the handle of a socket, which must not be used afterwards. */
function takeStreamHandle(socket: net.Socket): StreamHandle | null {
  const handle: unknown = Reflect.get(socket, '_handle');
  if (!isStreamHandle(handle)) return null;
  Reflect.set(socket, '_handle', null);
  return handle;
}

const STREAM_PARTS = [
  'useUserBuffer',
  'readStart',
  'readStop',
  'writeBuffer',
  'shutdown',
  'close',
] as const;

function isStreamHandle(value: unknown): value is StreamHandle {
  return hasMethods(value, STREAM_PARTS);
}

function isListeningHandle(value: unknown): value is ListeningHandle {
  return hasMethods(value, ['setNoDelay', 'setKeepAlive', 'listen', 'close']);
}

function getListeningHandle(server: net.Server): ListeningHandle {
  const handle: unknown = Reflect.get(server, '_handle');
  if (!isListeningHandle(handle)) throw new TypeError('server is not listening');
  return handle;
}

/**
 * Returns transports that use raw handles, or `null` if they fail a self-test. The test echoes more data over a
 * loopback connection than the kernel's buffers hold.
 */
export async function tryRawTransports(arena: Arena): Promise<TransportFactory | null> {
  const binding = findBinding();
  if (binding === null) return null;
  const transports = new RawTransports({ binding, arena });
  return (await runSelfTest(transports)) ? transports : null;
}

async function runSelfTest(transports: RawTransports): Promise<boolean> {
  const server = net.createServer({ pauseOnConnect: true, noDelay: true });
  const open: Transport[] = [];
  try {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = server.address();
    if (address === null || typeof address === 'string') return false;
    return await new Promise<boolean>((resolve) => {
      const timer = setTimeout(() => resolve(false), SELF_TEST_TIMEOUT_MS);
      const finish = (isOk: boolean): void => {
        clearTimeout(timer);
        resolve(isOk);
      };
      transports.acceptFrom(server, (connection) => {
        const echo = new SelfTestEndpoint((bytes) => accepted.write(Buffer.from(bytes)), finish);
        const accepted = transports.accepted(connection, echo);
        open.push(accepted);
      });
      const counting = new SelfTestEndpoint((bytes) => counting.count(bytes), finish);
      const target = {
        address: { host: '127.0.0.1', port: address.port },
        timeoutMs: SELF_TEST_TIMEOUT_MS,
      };
      open.push(transports.connect(target, counting));
    });
  } finally {
    for (const transport of open) transport.destroy();
    server.close();
  }
}

/** One end of the self-test. The connecting end sends a pattern and verifies the echo. */
class SelfTestEndpoint implements ConnectHandler {
  readonly #onChunk: (bytes: Buffer) => void;
  readonly #finish: (isOk: boolean) => void;
  #sent = Buffer.alloc(0);
  #received = 0;

  constructor(onChunk: (bytes: Buffer) => void, finish: (isOk: boolean) => void) {
    this.#onChunk = onChunk;
    this.#finish = finish;
  }

  onConnect(transport: Transport): void {
    this.#sent = Buffer.alloc(SELF_TEST_BYTES, SELF_TEST_PATTERN);
    transport.write(this.#sent);
  }

  onBytes(buffer: Buffer, length: number): void {
    this.#onChunk(buffer.subarray(0, length));
  }

  /** Compares the next part of the echo with what was sent, and ends the test at a mismatch or the last byte. */
  count(bytes: Buffer): void {
    const start = this.#received;
    this.#received += bytes.length;
    if (!bytes.equals(this.#sent.subarray(start, this.#received))) this.#finish(false);
    if (this.#received === SELF_TEST_BYTES) this.#finish(true);
  }

  onDrain(): void {}

  onEnd(): void {
    this.#finish(false);
  }

  onClose(): void {
    this.#finish(false);
  }
}
