import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { type ConnectionLabel, labelOf, labelText } from '../routing/connection-label.ts';
import { hasMethods, loadBinding } from './runtime-binding.ts';
import type { AcceptedConnection } from './transport.ts';

/** The methods of a pipe's handle that are used here. */
interface PipeHandle {
  readonly fd: number;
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

/** The parts of the runtime that are used here. */
interface PipeBinding {
  readonly Pipe: new (type: number) => PipeHandle;
  readonly PipeConnectWrap: new () => PipeRequest;
  readonly WriteWrap: new () => PipeRequest;
  readonly ipc: number;
  readonly streamBaseState: Int32Array;
  readonly kReadBytesOrError: number;
  readonly kArrayBufferOffset: number;
}

/** The handle of a connection that was sent to another thread. */
interface ClosableHandle {
  close(): void;
}

/** The label that comes with a copy. It has no meaning. */
const COPY: ConnectionLabel = { kind: 'trial', id: 0 };

/** The end that sends connections, in the event loop that accepts them. */
export interface HandleSender {
  /** The file descriptor of the receiving end. */
  readonly receiverFd: number;
  /** Sends a connection that nobody reads from, and forgets it. `onLost`: called if it does not arrive. */
  send(connection: AcceptedConnection, label: ConnectionLabel, onLost: () => void): void;
  /** Sends another descriptor for the same socket as this handle, which stays open here. False: it will not arrive. */
  sendCopy(handle: object): boolean;
  /** Closes the channel, and connections that are still on their way. */
  close(): void;
}

export interface HandleReceiver {
  /** Closes the channel. Handles that are still on their way are lost. */
  close(): void;
}

/**
 * Opens a channel that carries connections from one thread of this process to another. It is a pair of Unix sockets
 * through which the kernel passes file descriptors, as between a parent and its child process. Null: the runtime
 * cannot do it. See docs/decisions/0009.
 */
export async function openHandleChannel(): Promise<HandleSender | null> {
  const binding = findBinding();
  if (binding === null) return null;
  const folder = mkdtempSync(path.join(os.tmpdir(), 'undermoon-'));
  const server = net.createServer({ pauseOnConnect: true });
  try {
    return await connectPair(binding, server, path.join(folder, 'loop'));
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
      // The receiver opens this descriptor again, as a pipe that accepts handles, and closes it later. So this socket
      // is never closed: by then the number may belong to another file.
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
    if (!isClosable(connection)) throw new TypeError('not a connection of this kind');
    const request = new this.#binding.WriteWrap();
    // The kernel has its own reference to the connection after the message was sent.
    const finish = (status: number): void => {
      connection.close();
      if (status !== 0) onLost();
    };
    if (this.#isClosed) {
      finish(-1);
      return;
    }
    request.oncomplete = finish;
    const status = this.#pipe.writeLatin1String(request, labelText(label), connection);
    if (status !== 0) finish(status);
  }

  sendCopy(handle: object): boolean {
    const request = new this.#binding.WriteWrap();
    request.oncomplete = () => undefined;
    return this.#pipe.writeLatin1String(request, labelText(COPY), handle) === 0;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pipe.close();
  }
}

/**
 * Opens the receiving end in the thread that serves the connections. Null: the runtime cannot do it. `onHandle`: gets
 * null for a handle that was lost because the process has too many open files.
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
    if (length < 0) pipe.close();
    if (length < 0 || bytes === undefined) return;
    const offset = streamBaseState[kArrayBufferOffset] ?? 0;
    onHandle(handle, labelOf(Buffer.from(bytes, offset, length).toString('latin1')));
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
    parts.streamBaseState instanceof Int32Array &&
    typeof parts.kReadBytesOrError === 'number' &&
    typeof parts.kArrayBufferOffset === 'number'
  );
}

const TIMEOUT_MS = 2000;

/**
 * Makes more handles for the same socket, each with a descriptor of its own, by sending the handle from this thread
 * to itself. There are fewer than `count`, or none, if the runtime cannot do it or the process has too many open
 * files.
 */
export async function copiesOf(handle: object, count: number): Promise<readonly object[]> {
  if (count < 1) return [];
  const sender = await openHandleChannel().catch(() => null);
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
