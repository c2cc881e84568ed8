import type net from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import { hasMethods } from './runtime-binding.ts';
import type { Arena, Slab } from './slab.ts';
import {
  type ConnectHandler,
  type SocketTarget,
  formatPeer,
  LINGER_MS,
  type TlsTarget,
  type Transport,
  type TransportHandler,
} from './transport.ts';

/** Maximum size of one write. Encryption is synchronous and doubles the memory of what it encrypts. */
const WRITE_BYTES_MAX = 4 * 1024 * 1024;
/** More than the TLS records without payload, such as key updates, that can be queued for the kernel. */
const OVERHEAD_BYTES_MAX = 1024;

/**
 * A TLS connection. Node.js allows one TLS write at a time and completes it no sooner than at the end of the event
 * loop iteration, even if the kernel has accepted it. Such a write is reported as done at once, so that it holds no
 * slab and causes no backpressure. Later writes of the same iteration are combined into one.
 */
export class TlsTransport implements Transport {
  queuedBytes = 0;
  readonly #socket: net.Socket;
  readonly #handler: TransportHandler;
  readonly #arena: Arena;
  /** The TCP handle below the TLS handle, or `null` if the runtime hides it. */
  #tcp: { readonly writeQueueSize: number } | null = null;
  /** Bytes that wait for the current write. */
  #queue: Uint8Array[] = [];
  /** True until Node.js completes the current write, even if `write` has already reported it as done. */
  #isWriting = false;
  /** The part of `queuedBytes` that belongs to the current write. */
  #writingBytes = 0;
  /** True after `end`. The socket is shut down after the last write. */
  #isEnding = false;
  /** True after `destroy`. The handler gets no further events. */
  #isDropped = false;
  #failure: Error | null = null;
  /** Closes the socket if the peer has not closed its side within `LINGER_MS` of the shutdown. */
  #linger: NodeJS.Timeout | null = null;
  readonly #onWritten = (error?: Error | null): void => this.#afterWrite(error ?? null);

  constructor(socket: net.Socket, handler: TransportHandler, arena: Arena) {
    this.#socket = socket;
    this.#handler = handler;
    this.#arena = arena;
    socket.allowHalfOpen = true;
    socket.on('error', (error) => {
      this.#failure = error;
      // A TLS error after the handshake does not close the socket by itself.
      socket.destroy();
    });
    socket.on('end', () => {
      if (!this.#isDropped) handler.onEnd();
    });
    socket.on('close', () => {
      if (this.#linger !== null) clearTimeout(this.#linger);
      if (!this.#isDropped) handler.onClose(this.#failure);
    });
  }

  /** Starts reading, once the handshake is complete. The handler may be called before this returns. */
  start(): void {
    const socket = this.#socket;
    const { memory, readBuffer } = this.#arena;
    this.#tcp = findTcpHandle(socket);
    const onData = (bytes: Buffer): void => this.#deliver(bytes, bytes.length);
    const isShared = useReadBuffer(socket, readBuffer, (length) => this.#deliver(memory, length));
    // Input that came with the end of the handshake is already in the stream's own buffer. Without a size, `read`
    // would return only its first chunk.
    const early: unknown = socket.readableLength > 0 ? socket.read(socket.readableLength) : null;
    if (!isShared) socket.on('data', onData);
    socket.resume();
    if (Buffer.isBuffer(early)) onData(early);
  }

  /**
   * A lower bound on the bytes that have not reached the kernel. The queue of the TCP handle holds ciphertext, which is
   * longer than its plaintext.
   */
  get unsentBytes(): number {
    const encrypted = this.#socket.destroyed ? 0 : (this.#tcp?.writeQueueSize ?? 0);
    // Halving is a generous allowance for that growth. Too high a result could get a command sent twice.
    const unsent = Math.max(0, Math.floor(encrypted / 2) - OVERHEAD_BYTES_MAX);
    return this.queuedBytes - this.#writingBytes + Math.min(unsent, this.#writingBytes);
  }

  get peer(): string {
    return formatPeer(this.#socket.remoteAddress, this.#socket.remotePort);
  }

  /** Returns `true` if the caller may reuse the memory. Otherwise the bytes count as queued, and `slab` is released. */
  write(bytes: Uint8Array, slab: Slab | null = null): boolean {
    const { length } = bytes;
    if (length === 0 || this.#isEnding) return true;
    const tcp = this.#tcp;
    // Queue the bytes unless they can be written now in one piece, and the TCP handle can show that they were.
    if (this.#isWriting || tcp === null || length > WRITE_BYTES_MAX || this.#socket.destroyed) {
      this.#queue.push(slab === null ? bytes : Buffer.from(bytes));
      this.queuedBytes += length;
      if (!this.#isWriting) this.#writeQueue();
    } else {
      this.#isWriting = true;
      // OpenSSL has consumed the bytes when this returns.
      this.#socket.write(bytes, this.#onWritten);
      if (tcp.writeQueueSize === 0) return true;
      this.#writingBytes = length;
      this.queuedBytes = length;
    }
    if (slab !== null) this.#arena.release(slab);
    return false;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    // Keep reading, which is the only way to detect that the peer has closed its side.
    this.resume();
    if (!this.#isWriting) this.#shutDown();
  }

  destroy(): void {
    this.#isDropped = true;
    this.#socket.destroy();
  }

  #deliver(buffer: Buffer, length: number): void {
    // One read can hold several records, and the handler may have closed the connection after the first.
    if (!this.#isDropped) this.#handler.onBytes(buffer, length);
  }

  /** Writes up to `WRITE_BYTES_MAX` of the queue at once. The rest of a larger entry stays queued. */
  #writeQueue(): void {
    if (this.#socket.destroyed) return;
    const queue = this.#queue;
    let count = 0;
    let size = 0;
    for (const { length } of queue) {
      if (count > 0 && size + length > WRITE_BYTES_MAX) break;
      count++;
      size += length;
    }
    const parts = queue.splice(0, count);
    const bytes = (count === 1 ? parts[0] : undefined) ?? Buffer.concat(parts);
    if (size > WRITE_BYTES_MAX) queue.unshift(bytes.subarray(WRITE_BYTES_MAX));
    this.#isWriting = true;
    this.#writingBytes = Math.min(size, WRITE_BYTES_MAX);
    this.#socket.write(bytes.subarray(0, WRITE_BYTES_MAX), this.#onWritten);
  }

  #afterWrite(error: Error | null): void {
    // The socket's 'close' event reports the failure.
    if (error !== null || this.#socket.destroyed) return;
    const wasQueued = this.queuedBytes > 0;
    this.#isWriting = false;
    this.queuedBytes -= this.#writingBytes;
    this.#writingBytes = 0;
    if (this.#queue.length > 0) {
      this.#writeQueue();
      return;
    }
    if (this.#isEnding) this.#shutDown();
    if (wasQueued) this.#handler.onDrain();
  }

  #shutDown(): void {
    const socket = this.#socket;
    socket.end(() => {
      if (!socket.destroyed) this.#linger = setTimeout(() => socket.destroy(), LINGER_MS);
    });
  }
}

/** Opens a TLS connection. Calls the handler's `onConnect` after the handshake, or `onClose` on failure. */
export function connectWithTls(
  { address, timeoutMs }: SocketTarget,
  { options, onError }: TlsTarget,
  handler: ConnectHandler,
  arena: Arena,
): Transport {
  const onConnect = (): void => {
    transport.start();
    handler.onConnect(transport);
  };
  const socket = openConnection(address, { tls: options, timeoutMs, onConnect });
  // With TLS 1.3, a server rejects the client's certificate only after the handshake.
  socket.on('error', onError);
  const transport = new TlsTransport(socket, handler, arena);
  return transport;
}

function findTcpHandle(socket: net.Socket): { readonly writeQueueSize: number } | null {
  const handle: unknown = Reflect.get(Object(Reflect.get(socket, '_handle')), '_parent');
  return hasWriteQueue(handle) ? handle : null;
}

function hasWriteQueue(handle: unknown): handle is { readonly writeQueueSize: number } {
  return typeof Reflect.get(Object(handle), 'writeQueueSize') === 'number';
}

/**
 * Makes a socket read into `buffer`, as the option `onread` does, which Node.js ignores for accepted TLS sockets.
 * @returns `false` if the runtime lacks the internals that this needs.
 */
function useReadBuffer(
  socket: net.Socket,
  buffer: Buffer,
  callback: (length: number) => void,
): boolean {
  const symbols = Object.getOwnPropertySymbols(socket);
  const bufferKey = symbols.find(({ description }) => description === 'kBuffer');
  const callbackKey = symbols.find(({ description }) => description === 'kBufferCb');
  const handle: unknown = Reflect.get(socket, '_handle');
  if (bufferKey === undefined || callbackKey === undefined || !canUseBuffer(handle)) return false;
  Reflect.set(socket, bufferKey, buffer);
  Reflect.set(socket, callbackKey, callback);
  handle.useUserBuffer(buffer);
  return true;
}

function canUseBuffer(handle: unknown): handle is { useUserBuffer(buffer: Buffer): void } {
  return hasMethods(handle, ['useUserBuffer']);
}
