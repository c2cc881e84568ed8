// Passes sockets between threads, for which Node.js has no public API. A handle is the libuv object behind a socket,
// and a binding is an internal native module of Node.js. Their methods return 0 or a negative error code.

import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { isInstance } from '@undermoon/runtime';
import { type ConnectionLabel, decodeLabel, encodeLabel } from '../routing/connection-label.ts';
import { hasMethods, loadBinding } from './runtime-binding.ts';
import type { AcceptedConnection } from './transport.ts';

/** The subset of the internal pipe handle that this module uses. */
interface PipeHandle {
  readonly fd: number;
  /** The handle that has arrived with the current read. Node.js sets it before it calls `onread`. */
  pendingHandle: object | null;
  onread: (bytes: ArrayBuffer | undefined) => void;
  open(fd: number): number;
  connect(request: PipeRequest, address: string): number;
  readStart(): number;
  writeLatin1String(request: PipeRequest, text: string, handle: object): number;
  close(): void;
}

interface PipeRequest {
  oncomplete: (status: number) => void;
}

/** The Node.js internals that this module uses. */
interface PipeBinding {
  readonly Pipe: new (type: number) => PipeHandle;
  readonly PipeConnectWrap: new () => PipeRequest;
  readonly WriteWrap: new () => PipeRequest;
  /** The `type` of a pipe that can carry handles. */
  readonly ipc: number;
  /** Where Node.js stores the result of the current read. The next two fields are indexes into it. */
  readonly streamBaseState: Int32Array;
  readonly kReadBytesOrError: number;
  readonly kArrayBufferOffset: number;
}

/** The handle of a connection that is being sent to another thread. */
interface ClosableHandle {
  close(): void;
}

/** A longer path is truncated, which could put the socket outside its private directory. */
const SOCKET_PATH_BYTES_MAX = 103;

/** Each handle travels with a label: its port and client id. A duplicated handle has neither, so it gets this one. */
const COPY: ConnectionLabel = { kind: 'trial', id: 0 };

/** The sending end of the channel, owned by the event loop that accepts connections. */
export interface HandleSender {
  /** The file descriptor of the receiving end. */
  readonly receiverFd: number;
  /**
   * Transfers a connection that is not being read, and closes the local handle. Calls `onLost` if the transfer
   * fails.
   */
  send(connection: AcceptedConnection, label: ConnectionLabel, onLost: () => void): void;
  /** Sends a duplicate of `handle`, which stays open. Returns `false` if the write fails. */
  sendCopy(handle: object): boolean;
  /** Closes the channel and any connections still in transit. */
  close(): void;
}

export interface HandleReceiver {
  /** Closes the channel. Handles still in transit are lost. */
  close(): void;
}

/**
 * Opens a channel that transfers connections between threads by passing file descriptors over a pair of Unix
 * sockets, as `child_process` does. See docs/design/proxy.md#threads.
 * @returns `null` if the runtime does not support it, or no directory is writable.
 */
export async function openHandleChannel(): Promise<HandleSender | null> {
  const binding = findBinding();
  if (binding === null) return null;
  // Containers with a read-only root file system still have /dev/shm. An abstract socket would need no directory, but
  // every local user could connect to it.
  for (const parent of [os.tmpdir(), '/dev/shm']) {
    const sender = await openInDirectory(binding, parent).catch(() => null);
    if (sender !== null) return sender;
  }
  return null;
}

/** Connects the pair in a new subdirectory that only this user can enter. */
async function openInDirectory(binding: PipeBinding, parent: string): Promise<HandleSender | null> {
  const folder = mkdtempSync(path.join(parent, 'undermoon-'));
  const address = path.join(folder, 'loop');
  const server = net.createServer({ pauseOnConnect: true });
  try {
    if (Buffer.byteLength(address) > SOCKET_PATH_BYTES_MAX) return null;
    return await connectPair(binding, server, address);
  } finally {
    server.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

function connectPair(
  binding: PipeBinding,
  server: net.Server,
  address: string,
): Promise<HandleSender | null> {
  return new Promise((resolve) => {
    const pipe = new binding.Pipe(binding.ipc);
    const fail = (): void => {
      pipe.close();
      resolve(null);
    };
    server.once('error', fail);
    server.once('connection', (socket) => {
      // The receiver reopens this descriptor as an IPC pipe and closes it later. Never close this socket: by then
      // the descriptor number may have been reused.
      socket.unref();
      const handle: unknown = Reflect.get(socket, '_handle');
      const fd: unknown = hasMethods(handle, ['close']) ? Reflect.get(Object(handle), 'fd') : -1;
      if (typeof fd === 'number' && fd >= 0) resolve(new PipeSender(binding, pipe, fd));
      else fail();
    });
    server.listen(address, () => {
      const request = new binding.PipeConnectWrap();
      request.oncomplete = (status) => {
        if (status !== 0) fail();
      };
      if (pipe.connect(request, address) !== 0) fail();
    });
  });
}

class PipeSender implements HandleSender {
  readonly receiverFd: number;
  readonly #binding: PipeBinding;
  readonly #pipe: PipeHandle;
  #isClosed = false;

  constructor(binding: PipeBinding, pipe: PipeHandle, receiverFd: number) {
    this.#binding = binding;
    this.#pipe = pipe;
    this.receiverFd = receiverFd;
  }

  send(connection: AcceptedConnection, label: ConnectionLabel, onLost: () => void): void {
    if (!isClosable(connection)) throw new TypeError('connection is not a raw handle');
    const request = new this.#binding.WriteWrap();
    // Once the message is sent, the kernel holds its own reference to the connection.
    const finish = (status: number): void => {
      connection.close();
      if (status !== 0) onLost();
    };
    if (this.#isClosed) {
      finish(-1);
      return;
    }
    request.oncomplete = finish;
    const status = this.#pipe.writeLatin1String(request, encodeLabel(label), connection);
    if (status !== 0) finish(status);
  }

  sendCopy(handle: object): boolean {
    const request = new this.#binding.WriteWrap();
    request.oncomplete = () => undefined;
    return this.#pipe.writeLatin1String(request, encodeLabel(COPY), handle) === 0;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pipe.close();
  }
}

/**
 * Opens the receiving end in the thread that serves the connections.
 * @param onHandle Receives `null` for a handle that was lost because the process has too many open files.
 * @returns `null` if the runtime does not support it.
 */
export function receiveHandles(
  fd: number,
  onHandle: (handle: AcceptedConnection | null, label: ConnectionLabel) => void,
): HandleReceiver | null {
  const binding = findBinding();
  if (binding === null) return null;
  const { streamBaseState, kReadBytesOrError, kArrayBufferOffset } = binding;
  const pipe = new binding.Pipe(binding.ipc);
  if (pipe.open(fd) !== 0) return null;
  pipe.pendingHandle = null;
  pipe.onread = (bytes) => {
    const length = streamBaseState[kReadBytesOrError] ?? -1;
    const handle = pipe.pendingHandle;
    pipe.pendingHandle = null;
    // A negative length is EOF or an error.
    if (length < 0) pipe.close();
    if (length < 0 || bytes === undefined) return;
    const offset = streamBaseState[kArrayBufferOffset] ?? 0;
    onHandle(handle, decodeLabel(Buffer.from(bytes, offset, length).toString('latin1')));
  };
  return pipe.readStart() === 0 ? { close: () => pipe.close() } : null;
}

function isClosable(value: object): value is ClosableHandle {
  return hasMethods(value, ['close']);
}

function findBinding(): PipeBinding | null {
  const pipes = loadBinding('pipe_wrap');
  const streams = loadBinding('stream_wrap');
  const constants: unknown = pipes?.get('constants');
  const ipc: unknown = typeof constants === 'object' ? Reflect.get(Object(constants), 'IPC') : null;
  const parts = {
    Pipe: pipes?.get('Pipe'),
    PipeConnectWrap: pipes?.get('PipeConnectWrap'),
    WriteWrap: streams?.get('WriteWrap'),
    ipc,
    streamBaseState: streams?.get('streamBaseState'),
    kReadBytesOrError: streams?.get('kReadBytesOrError'),
    kArrayBufferOffset: streams?.get('kArrayBufferOffset'),
  };
  return isPipeBinding(parts) ? parts : null;
}

function isPipeBinding(parts: Record<keyof PipeBinding, unknown>): parts is PipeBinding {
  return (
    typeof parts.Pipe === 'function' &&
    hasMethods(parts.Pipe.prototype, [
      'open',
      'connect',
      'readStart',
      'writeLatin1String',
      'close',
    ]) &&
    typeof parts.PipeConnectWrap === 'function' &&
    typeof parts.WriteWrap === 'function' &&
    typeof parts.ipc === 'number' &&
    isInstance(parts.streamBaseState, Int32Array) &&
    typeof parts.kReadBytesOrError === 'number' &&
    typeof parts.kArrayBufferOffset === 'number'
  );
}

/** How long `duplicateHandle` waits for its copies. */
const TIMEOUT_MS = 2000;

/**
 * Duplicates a socket handle `count` times by sending it from this thread to itself. Returns fewer handles if the
 * runtime does not support it or the process has too many open files.
 */
export async function duplicateHandle(handle: object, count: number): Promise<readonly object[]> {
  if (count < 1) return [];
  const sender = await openHandleChannel();
  if (sender === null) return [];
  return new Promise((resolve) => {
    const copies: object[] = [];
    let left = count;
    const finish = (): void => {
      clearTimeout(timer);
      receiver?.close();
      sender.close();
      resolve(copies);
    };
    const timer = setTimeout(finish, TIMEOUT_MS);
    const receiver = receiveHandles(sender.receiverFd, (copy) => {
      if (copy !== null) copies.push(copy);
      left--;
      if (left === 0) finish();
    });
    const isSent =
      receiver !== null && Array.from({ length: count }).every(() => sender.sendCopy(handle));
    if (!isSent) finish();
  });
}
