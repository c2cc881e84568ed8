import type { Duplex } from 'node:stream';
import { isInstance } from '@undermoon/runtime';
import type { ParsedGrant } from '../auth/grant.ts';
import { type Arena, READ_BYTES, type Slab } from './slab.ts';
import { LINGER_MS, type Transport, type TransportHandler } from './transport.ts';

/** Maximum size of one write, so that the progress of a slow reader is visible in `unsentBytes`. */
const WRITE_BYTES_MAX = 262_144;

/** The `AcceptedConnection` for a stream that the application passed to `ProxyServer.handle`. */
export class HandedStream {
  readonly stream: Duplex;
  /** The client's address as "host:port". */
  readonly peer: string;
  /** The rights with which the application has logged the client in, or `null` if the client logs in itself. */
  readonly grant: ParsedGrant | null;

  constructor(stream: Duplex, peer: string, grant: ParsedGrant | null) {
    this.grant = grant;
    this.stream = stream;
    this.peer = peer;
  }
}

/**
 * A client connection over an arbitrary duplex stream.
 *
 * Reading and writing run application code, which may throw, close the proxy or write to another client, while the
 * event loop's scanner and output batch are not re-entrant. So the stream's events and the proxy's calls only record
 * state, and all I/O happens in `#pump`, on a stack of its own. That also keeps an in-memory client from starving
 * the event loop.
 */
export class DuplexTransport implements Transport {
  queuedBytes = 0;
  readonly peer: string;
  readonly #stream: Duplex;
  readonly #handler: TransportHandler;
  readonly #arena: Arena;
  #queue: Uint8Array[] = [];
  /** The part of `queuedBytes` that the stream is writing. There is one write at a time. */
  #writingBytes = 0;
  /** True from the stream's write callback until `#pump` has accounted for that write. */
  #isWritten = false;
  /** True while a call of `#pump` is pending. */
  #isScheduled = false;
  #isPaused = false;
  /** True after `end`. The stream is ended once the queue is empty. */
  #isEnding = false;
  #hasPeerEnded = false;
  #isClosed = false;
  /** The first error. The next `#pump` closes the connection with it. */
  #failure: Error | null = null;
  /** Set once the stream has been ended. It closes the connection if the peer does not. */
  #linger: NodeJS.Timeout | undefined;

  constructor({ stream, peer }: HandedStream, handler: TransportHandler, arena: Arena) {
    this.peer = peer;
    this.#stream = stream;
    this.#handler = handler;
    this.#arena = arena;
    // A client may half-close the connection and still read its replies.
    stream.allowHalfOpen = true;
    stream.on('error', (error) => this.#fail(error));
    for (const event of ['readable', 'end', 'close']) stream.on(event, () => this.#schedule());
    this.#schedule();
  }

  get unsentBytes(): number {
    return this.queuedBytes - this.#writingBytes;
  }

  /**
   * Queues the bytes, and returns `false` unless there is nothing to send. If they are in `slab`, a pooled output
   * buffer, they are copied so that it can return to its pool (the arena) at once.
   */
  write(bytes: Uint8Array, slab: Slab | null = null): boolean {
    if (bytes.length === 0 || this.#isEnding || this.#isClosed) return true;
    this.#queue.push(slab === null ? bytes : Buffer.from(bytes));
    this.queuedBytes += bytes.length;
    if (slab !== null) this.#arena.release(slab);
    this.#schedule();
    return false;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  end(): void {
    this.#isEnding = true;
    // Keep reading, which is the only way to detect that the peer has closed its side.
    this.resume();
  }

  destroy(): void {
    this.#isClosed = true;
    this.#queue = [];
    clearTimeout(this.#linger);
    process.nextTick(() => {
      // Destroying one side of a `duplexPair` does not notify the other.
      if (this.#stream.writable) this.#stream.end();
      this.#stream.destroy();
    });
  }

  #fail(error: unknown): void {
    this.#failure ??= isInstance(error, Error) ? error : new Error(String(error));
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isClosed) return;
    this.#isScheduled = true;
    setImmediate(() => this.#pump());
  }

  /** Does one round of I/O. Each step may close the connection, so `#isClosed` is checked again after it. */
  #pump(): void {
    this.#isScheduled = false;
    if (this.#isClosed) return;
    if (this.#failure !== null || this.#stream.destroyed) {
      this.#close();
      return;
    }
    if (this.#isWritten) this.#completeWrite();
    if (!this.#isPaused && !this.#isClosed) this.#read();
    if (this.#writingBytes > 0 || this.#isClosed) return;
    try {
      if (this.#queue.length > 0) this.#writeQueue();
      else if (this.#isEnding) this.#shutDown();
    } catch (error) {
      this.#fail(error);
    }
  }

  #read(): void {
    let bytes: Buffer | null = null;
    try {
      bytes = readChunk(this.#stream);
    } catch (error) {
      this.#fail(error);
    }
    if (this.#isClosed) return;
    if (bytes !== null) {
      // 'readable' is not emitted again until a read has returned nothing.
      this.#schedule();
      if (bytes.length > 0) this.#handler.onBytes(bytes, bytes.length);
    } else if (this.#stream.readableEnded && !this.#hasPeerEnded) {
      this.#hasPeerEnded = true;
      this.#handler.onEnd();
    }
  }

  /** Writes up to `WRITE_BYTES_MAX` of the queue as one chunk. The excess of the last entry stays queued. */
  #writeQueue(): void {
    const queue = this.#queue;
    let count = 0;
    let size = 0;
    while (size < WRITE_BYTES_MAX && count < queue.length) size += queue[count++]?.length ?? 0;
    const parts = queue.splice(0, count);
    const excess = size - WRITE_BYTES_MAX;
    if (excess > 0) queue.unshift(...parts.slice(-1).map((last) => last.subarray(-excess)));
    this.#writingBytes = Math.min(size, WRITE_BYTES_MAX);
    // Always a copy: the stream may keep or modify the chunk, and some replies are shared between clients.
    this.#stream.write(Buffer.concat(parts, this.#writingBytes), (error) => {
      if (error) this.#fail(error);
      else this.#isWritten = true;
      this.#schedule();
    });
  }

  #completeWrite(): void {
    this.#isWritten = false;
    this.queuedBytes -= this.#writingBytes;
    this.#writingBytes = 0;
    if (this.queuedBytes === 0) this.#handler.onDrain();
  }

  #shutDown(): void {
    if (this.#linger !== undefined) return;
    this.#linger = setTimeout(() => this.#close(), LINGER_MS);
    this.#stream.end();
  }

  #close(): void {
    this.destroy();
    this.#handler.onClose(this.#failure);
  }
}

/** Returns the next chunk as bytes, or `null` if none is buffered. Throws if it is neither bytes nor text. */
function readChunk(stream: Duplex): Buffer | null {
  const { readableEncoding, readableLength, readableObjectMode } = stream;
  // Limit the size of a read as for a socket. Only a byte stream can be read by a number of bytes.
  const isSplit = readableLength > READ_BYTES && readableEncoding === null && !readableObjectMode;
  const chunk: unknown = stream.read(isSplit ? READ_BYTES : undefined);
  if (chunk === null || Buffer.isBuffer(chunk)) return chunk;
  if (typeof chunk === 'string') return Buffer.from(chunk, readableEncoding ?? 'utf8');
  if (isInstance(chunk, Uint8Array))
    return Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
  throw new TypeError('the stream produced a chunk that is not a Buffer, Uint8Array or string');
}
