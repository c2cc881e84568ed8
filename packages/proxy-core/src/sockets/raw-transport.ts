// The fastest transport, built on internals of Node.js. The methods of a handle return 0 or a negative libuv error
// code. The read buffer is in the event loop's arena.

import { writeSync } from 'node:fs';
import type net from 'node:net';
import { getSystemErrorName } from 'node:util';
import type { Arena, Slab } from './slab.ts';
import { LINGER_MS, formatPeer, type Transport, type TransportHandler } from './transport.ts';

const UV_EOF = -4095;

/** An in-flight write request. Node.js adds further fields. */
interface WriteRequest {
  transport: RawTransport | null;
  /** Keeps the memory alive until the write completes. */
  bytes: Uint8Array | null;
  slab: Slab | null;
  oncomplete: (this: WriteRequest, status: number) => void;
}

interface ShutdownRequest {
  transport: RawTransport | null;
  oncomplete: (this: ShutdownRequest) => void;
}

/** The subset of the internal stream handle that this module uses. */
export interface StreamHandle {
  transport: RawTransport | null;
  onread: (this: StreamHandle) => void;
  useUserBuffer(buffer: Uint8Array): void;
  readStart(): number;
  readStop(): number;
  writeBuffer(request: WriteRequest, bytes: Uint8Array): number;
  shutdown(request: ShutdownRequest): number;
  close(onClosed: (this: StreamHandle) => void): void;
  /** The file descriptor, which is negative on Windows. */
  readonly fd?: number;
  /** Number of bytes not yet passed to the kernel. */
  readonly writeQueueSize?: number;
  /** Present only on TCP handles. */
  getpeername?(out: { address?: string; port?: number }): number;
}

/** The internal stream binding of Node.js. It is not a public API, so each member is validated before use. */
export interface StreamBinding {
  readonly WriteWrap: new () => WriteRequest;
  readonly ShutdownWrap: new () => ShutdownRequest;
  /** Where Node.js stores the result of the last read or write. The next two fields are indexes into it. */
  readonly streamBaseState: Int32Array;
  readonly kReadBytesOrError: number;
  readonly kLastWriteWasAsync: number;
}

export interface RawContext {
  readonly binding: StreamBinding;
  readonly arena: Arena;
}

/**
 * A socket that uses its libuv handle directly, without a stream. Reads go into the shared buffer, and a write that
 * completes synchronously allocates nothing.
 *
 * ```text
 * open ── end() ──► shutting down ── done ──► lingering ── peer ended or LINGER_MS ──► closed
 *   │                    └── peer ended before ──────────────────────────────────────► closed
 *   └── end() after the peer ended, nothing queued; an error; destroy() ──────────────► closed
 * ```
 */
export class RawTransport implements Transport {
  queuedBytes = 0;
  /** Number of unsent bytes that were discarded when the handle failed or closed. */
  #droppedBytes = 0;
  readonly #context: RawContext;
  readonly #handler: TransportHandler;
  /** `null` before `start`, and once closing has begun. */
  #handle: StreamHandle | null = null;
  /** A request whose write completed synchronously, which the next write reuses. */
  #spare: WriteRequest | null = null;
  /** True after `destroy`. The handler gets no further events. */
  #isDropped = false;
  /** True after `end`. */
  #isEnding = false;
  /** True once the write side has been shut down, which follows all queued writes. */
  #isShutDown = false;
  #hasPeerEnded = false;
  /** The error for `onClose`, or `null` for an orderly close. */
  #failure: Error | null = null;
  /** Closes the socket if the peer has not closed its side within `LINGER_MS` of the shutdown. */
  #linger: NodeJS.Timeout | null = null;
  /** The socket used for connecting, until its handle is taken over. */
  #connecting: net.Socket | null;

  constructor(
    context: RawContext,
    handler: TransportHandler,
    connecting: net.Socket | null = null,
  ) {
    this.#context = context;
    this.#handler = handler;
    this.#connecting = connecting;
  }

  /** Takes ownership of a connected handle and starts reading into `buffer`, the start of the arena. */
  start(handle: StreamHandle, buffer: Buffer): void {
    this.#connecting = null;
    this.#handle = handle;
    handle.transport = this;
    handle.onread = onRead;
    handle.useUserBuffer(buffer);
    handle.readStart();
  }

  get peer(): string {
    const name: { address?: string; port?: number } = {};
    this.#handle?.getpeername?.(name);
    return formatPeer(name.address, name.port);
  }

  /**
   * Returns `true` if the caller may reuse the memory, because the bytes were written or dropped. Otherwise they are
   * queued, and `onWritten` releases `slab`.
   */
  write(bytes: Uint8Array, slab: Slab | null = null): boolean {
    const handle = this.#handle;
    if (handle === null) {
      this.#droppedBytes += bytes.length;
      return true;
    }
    const { WriteWrap, streamBaseState, kLastWriteWasAsync } = this.#context.binding;
    const request = this.#spare ?? new WriteWrap();
    request.transport = this;
    request.oncomplete = onWritten;
    const status = handle.writeBuffer(request, bytes);
    if (status !== 0) {
      this.#droppedBytes += bytes.length;
      this.#fail('write', status);
      return true;
    }
    if (streamBaseState[kLastWriteWasAsync] === 0) {
      this.#spare = request;
      return true;
    }
    this.#spare = null;
    request.bytes = bytes;
    request.slab = slab;
    this.queuedBytes += bytes.length;
    return false;
  }

  /** Writes what the kernel accepts now, queues nothing, and returns the number of bytes written. */
  tryWrite(bytes: Uint8Array, start: number, end: number): number {
    const fd = this.#handle?.fd ?? -1;
    if (fd < 0 || this.queuedBytes > 0 || this.#isEnding) return 0;
    try {
      // The handle would keep a reference to whatever the kernel does not accept.
      return writeSync(fd, bytes, start, end - start);
    } catch {
      // The socket is full or broken. `write` handles both.
      return 0;
    }
  }

  // Cold path: once per connection.
  /** A lower bound on the written bytes that have not reached the kernel. */
  get unsentBytes(): number {
    return this.#droppedBytes + (this.#handle?.writeQueueSize ?? 0);
  }

  pause(): void {
    this.#handle?.readStop();
  }

  resume(): void {
    if (!this.#hasPeerEnded) this.#handle?.readStart();
  }

  // Cold path: once per connection.
  end(): void {
    const handle = this.#handle;
    if (handle === null || this.#isEnding) return;
    this.#isEnding = true;
    if (this.#hasPeerEnded && this.queuedBytes === 0) {
      this.#close();
      return;
    }
    // Keep reading, which is the only way to detect that the peer has closed its side.
    this.resume();
    const request = new this.#context.binding.ShutdownWrap();
    request.transport = this;
    request.oncomplete = onShutdown;
    // libuv shuts down the write side only after all queued writes.
    const status = handle.shutdown(request);
    if (status !== 0) this.#fail('shutdown', status);
  }

  destroy(): void {
    this.#isDropped = true;
    this.#connecting?.destroy();
    this.#close();
  }

  /** Called when the connection attempt fails. */
  onRefused(failure: Error | null): void {
    if (!this.#isDropped) this.#handler.onClose(failure);
  }

  /** Handles a read. `count` is the number of bytes at the start of the arena, or a negative libuv error code. */
  onReadable(count: number): void {
    if (this.#handle === null) return;
    if (count > 0) this.#handler.onBytes(this.#context.arena.memory, count);
    else if (count === UV_EOF) this.#onEnd();
    else if (count < 0) this.#fail('read', count);
  }

  onWritten(bytes: Uint8Array, slab: Slab | null, status: number): void {
    this.queuedBytes -= bytes.length;
    if (slab !== null) this.#context.arena.release(slab);
    if (status < 0) this.#fail('write', status);
    else if (this.queuedBytes === 0 && this.#handle !== null) this.#handler.onDrain();
  }

  onShutdown(): void {
    if (this.#handle === null) return;
    this.#isShutDown = true;
    if (this.#hasPeerEnded) this.#close();
    else this.#linger = setTimeout(closeLingering, LINGER_MS, this);
  }

  onLingered(): void {
    this.#close();
  }

  onClosed(): void {
    if (!this.#isDropped) this.#handler.onClose(this.#failure);
  }

  get streamState(): StreamBinding {
    return this.#context.binding;
  }

  /** Handles EOF from the peer. libuv has already stopped reading. */
  #onEnd(): void {
    this.#hasPeerEnded = true;
    if (this.#isShutDown) this.#close();
    else this.#handler.onEnd();
  }

  #fail(syscall: string, status: number): void {
    if (this.#handle === null) return;
    this.#failure = new Error(`${syscall} ${getSystemErrorName(status)}`);
    this.#close();
  }

  #close(): void {
    const handle = this.#handle;
    if (handle === null) return;
    // This excludes the bytes of a failed write, which libuv has already subtracted.
    this.#droppedBytes += handle.writeQueueSize ?? 0;
    this.#handle = null;
    if (this.#linger !== null) clearTimeout(this.#linger);
    handle.close(onClosed);
  }
}

// Node.js calls this and the following callbacks with the handle or request as `this`, so no socket needs closures.
function onRead(this: StreamHandle): void {
  const { transport } = this;
  if (transport === null) return;
  const { streamBaseState, kReadBytesOrError } = transport.streamState;
  transport.onReadable(streamBaseState[kReadBytesOrError] ?? 0);
}

function onWritten(this: WriteRequest, status: number): void {
  const { bytes, slab } = this;
  this.bytes = null;
  this.slab = null;
  if (bytes !== null) this.transport?.onWritten(bytes, slab, status);
}

function onShutdown(this: ShutdownRequest): void {
  this.transport?.onShutdown();
}

function closeLingering(transport: RawTransport): void {
  transport.onLingered();
}

function onClosed(this: StreamHandle): void {
  this.transport?.onClosed();
}
