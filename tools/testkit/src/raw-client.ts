import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import tls from 'node:tls';
import { encodeCommand, ValueDecoder, type RespValue } from '@undermoon/resp';

export type RawTarget =
  | { readonly port: number; readonly host?: string }
  | { readonly path: string }
  /** "host:port". */
  | string;

interface Waiter {
  resolve(value: RespValue): void;
  reject(reason: Error): void;
}

/** A TCP client that sends exactly the given bytes and returns complete RESP values in order. */
export class RawClient {
  /** Resolves when the connection is closed, by either side and for any reason. */
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #decoder: ValueDecoder = new ValueDecoder();
  readonly #values: RespValue[] = [];
  readonly #waiters: Waiter[] = [];
  #received: Buffer[] = [];
  #end: Error | null = null;

  /**
   * Connects, or rejects if the server is unreachable. Without `timeoutMs`, that takes two minutes for a
   * partitioned host.
   */
  static async connect(target: RawTarget, timeoutMs = 0): Promise<RawClient> {
    const socket = connect({ ...socketTarget(target), timeout: timeoutMs });
    socket.setNoDelay(true);
    socket.once('timeout', () =>
      socket.destroy(
        new Error(`no connection to ${JSON.stringify(target)} within ${timeoutMs} ms`),
      ),
    );
    await once(socket, 'connect');
    socket.setTimeout(0);
    return new RawClient(socket);
  }

  /** Connects with TLS, or rejects if the handshake fails or is silent for `options.timeout` milliseconds. */
  static async connectTls(target: RawTarget, options: tls.ConnectionOptions): Promise<RawClient> {
    const socket = tls.connect({ ...options, ...socketTarget(target) });
    socket.setNoDelay(true);
    socket.once('timeout', () =>
      socket.destroy(
        new Error(`no TLS connection to ${JSON.stringify(target)} within ${options.timeout} ms`),
      ),
    );
    await once(socket, 'secureConnect');
    socket.setTimeout(0);
    return new RawClient(socket);
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
    socket.on('data', (bytes: Buffer) => this.#onBytes(bytes));
    socket.on('error', (error) => this.#onEnd(error));
    socket.on('close', () => this.#onEnd(new Error('the server closed the connection')));
  }

  /** All bytes received since the last `forgetReceived`. */
  get receivedBytes(): Buffer {
    this.#received = [Buffer.concat(this.#received)];
    return this.#received[0] ?? Buffer.alloc(0);
  }

  /** Discards the recorded bytes, to limit memory use on busy connections. */
  forgetReceived(): void {
    this.#received = [];
  }

  /** Writes all that `send` sends with one system call, so that the server cannot read only a part of it. */
  sendTogether<T>(send: () => T): T {
    this.#socket.cork();
    const result = send();
    this.#socket.uncork();
    return result;
  }

  /** Sends raw bytes. Resolves once they have been written to the socket. */
  send(bytes: string | Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => (error ? reject(error) : resolve()));
    });
  }

  /** Sends each byte in a separate write. */
  async sendByteByByte(bytes: string | Uint8Array): Promise<void> {
    for (const byte of Buffer.from(bytes)) await this.send(Uint8Array.of(byte));
  }

  /** Sends one command and awaits the next reply. */
  async command(...args: readonly (string | Uint8Array)[]): Promise<RespValue> {
    const reply = this.reply();
    // Without this, a failed send would leave the rejected reply unhandled.
    reply.catch(() => undefined);
    await this.send(encodeCommand(args));
    return reply;
  }

  /** Returns the next reply. Rejects if the connection closes before it is complete. */
  reply(): Promise<RespValue> {
    const value = this.#values.shift();
    if (value !== undefined) return Promise.resolve(value);
    if (this.#end !== null) return Promise.reject(this.#end);
    return new Promise((resolve, reject) => this.#waiters.push({ resolve, reject }));
  }

  /** Returns the next `count` replies. */
  replies(count: number): Promise<RespValue[]> {
    return Promise.all(Array.from({ length: count }, () => this.reply()));
  }

  /** Stops reading until `resume`, so that the server sees backpressure. */
  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Resolves when the socket times out, after this long without traffic. The connection stays open. */
  timeOut(timeoutMs: number): Promise<void> {
    // The listener for the connect timeout would close the socket.
    this.#socket.removeAllListeners('timeout');
    return new Promise((resolve) => this.#socket.setTimeout(timeoutMs, resolve));
  }

  /** Half-closes the connection after pending writes are flushed. */
  end(): void {
    this.#socket.end();
  }

  /** Destroys the connection and waits until it is closed. Idempotent. */
  async close(): Promise<void> {
    this.#socket.destroy();
    await this.closed;
  }

  /** Closes with a TCP reset. */
  reset(): void {
    this.#socket.resetAndDestroy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #onBytes(bytes: Buffer): void {
    this.#received.push(Buffer.from(bytes));
    try {
      this.#decoder.push(bytes);
      for (let value = this.#decoder.next(); value !== undefined; value = this.#decoder.next()) {
        const waiter = this.#waiters.shift();
        if (waiter) waiter.resolve(value);
        else this.#values.push(value);
      }
    } catch (error) {
      this.#socket.destroy();
      this.#onEnd(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #onEnd(reason: Error): void {
    this.#end ??= reason;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#end);
  }
}

function socketTarget(target: RawTarget): { host: string; port: number } | { path: string } {
  if (typeof target !== 'string')
    return 'path' in target ? target : { host: '127.0.0.1', ...target };
  const colon = target.lastIndexOf(':');
  return { host: target.slice(0, colon), port: Number(target.slice(colon + 1)) };
}
