import type { Buffer } from 'node:buffer';
import type { Socket } from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import type { ReplicationStart } from '../core/handshake.ts';
import { ReplicaSession } from '../core/replica-session.ts';
import { ReplicationError, type ReplicationErrorCode } from '../core/errors.ts';
import { resolveOptions, type ReplicationStreamOptions, type ResolvedOptions } from '../options.ts';

/** A connection on which this process acts as a replica of a Redis or Valkey server. */
export interface ReplicationStream extends AsyncDisposable {
  /** Resolves once the server accepts PSYNC. Rejects with a `ReplicationError` if the stream ends first. */
  readonly started: Promise<ReplicationStart>;
  /**
   * Resolves with the reason once the connection has closed, which is CLOSED after `close` or `destroy`. Never
   * rejects.
   */
  readonly ended: Promise<ReplicationError>;
  /** The replication offset after the last delivered command, or the start offset before the first. */
  readonly offset: number;
  /** Stops reading and calling handlers until `resume`. Data that has not been read is buffered by the server. */
  pause(): void;
  /** Continues after `pause`. */
  resume(): void;
  /** Acknowledges everything up to `offset`. The acknowledged offset never decreases. */
  acknowledge(offset: number): void;
  /** Closes the connection and resolves once it is closed. No further handlers are called. Idempotent. */
  close(): Promise<void>;
  /** Closes the connection immediately. Idempotent. */
  destroy(reason?: Error): void;
}

/**
 * Connects to a Redis or Valkey server as a replica and passes its data to the handlers in `options`. Throws
 * a `ReplicationError` with the code INVALID_OPTION for invalid options. Later errors end the stream and are reported through `ended`.
 */
export function openReplicationStream(options: ReplicationStreamOptions): ReplicationStream {
  return new Connection(resolveOptions(options));
}

export class Connection implements ReplicationStream {
  readonly started: Promise<ReplicationStart>;
  readonly ended: Promise<ReplicationError>;
  readonly #options: ResolvedOptions;
  readonly #session: ReplicaSession;
  readonly #socket: Socket;
  readonly #heartbeatTimer: NodeJS.Timeout;
  #resolveStarted: (start: ReplicationStart) => void = () => undefined;
  readonly #openedAt = performance.now();
  /** Start of the current wait for data, for the idle timeout. */
  #waitingSince = performance.now();
  #isConnected = false;
  #isReading = false;
  #reason: ReplicationError | null = null;

  constructor(options: ResolvedOptions) {
    this.#options = options;
    this.#session = new ReplicaSession(this.#withStarted(options), (bytes) => {
      this.#socket.write(bytes);
    });
    this.#socket = this.#connect();
    this.#socket.on('error', (cause: NodeJS.ErrnoException) => {
      const connectCode = cause.code === 'ETIMEDOUT' ? 'TIMED_OUT' : 'CONNECTION_FAILED';
      this.#end(this.#isConnected ? 'CONNECTION_LOST' : connectCode, cause.message, cause);
    });
    this.ended = new Promise((resolve) => {
      this.#socket.once('close', () => {
        clearInterval(this.#heartbeatTimer);
        resolve(this.#end('CONNECTION_LOST', 'the server closed the connection'));
      });
    });
    this.started = new Promise((resolve, reject) => {
      this.#resolveStarted = resolve;
      void this.ended.then(reject);
    });
    // Avoid an unhandled rejection for callers that await only `ended`.
    this.started.catch(() => undefined);
    this.#heartbeatTimer = setInterval(() => this.#beat(), options.heartbeatMs);
    this.#session.sendHandshake();
  }

  get offset(): number {
    return this.#session.offset;
  }

  pause(): void {
    this.#session.isPaused = true;
    this.#socket.pause();
  }

  resume(): void {
    if (this.#reason !== null) return;
    this.#session.isPaused = false;
    this.#waitingSince = performance.now();
    this.#socket.resume();
    this.#read();
  }

  acknowledge(offset: number): void {
    if (this.#reason === null) this.#session.acknowledge(offset);
  }

  async close(): Promise<void> {
    this.#end('CLOSED', 'the stream was closed');
    await this.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  destroy(reason?: Error): void {
    this.#end('CLOSED', reason?.message ?? 'the stream was destroyed', reason);
  }

  #withStarted(options: ResolvedOptions): ResolvedOptions {
    const onStart = (start: ReplicationStart): void => {
      this.#resolveStarted(start);
      options.onStart?.(start);
    };
    return { ...options, onStart };
  }

  #connect(): Socket {
    const { target, tls, connectTimeoutMs: timeoutMs } = this.#options;
    const onConnect = (): void => {
      this.#isConnected = true;
    };
    const { input } = this.#session;
    if (tls !== undefined) {
      const socket = openConnection(target, { tls, timeoutMs, onConnect });
      return socket.on('data', (chunk: Buffer) => {
        for (let at = 0; at < chunk.length;) at += input.append(chunk, at);
        this.#read();
      });
    }
    // Read directly into the input buffer, so that nothing is copied or allocated.
    const buffer = (): Buffer => input.reserve();
    const callback = (count: number): boolean => {
      input.end += count;
      this.#read();
      return true;
    };
    return openConnection(target, { timeoutMs, onConnect, onread: { buffer, callback } });
  }

  #read(): void {
    this.#waitingSince = performance.now();
    // Guard against reentrancy, because a handler may call `resume`.
    if (this.#isReading || this.#reason !== null) return;
    this.#isReading = true;
    try {
      this.#session.read();
    } catch (error) {
      if (error instanceof ReplicationError) this.#end(error.code, error.message);
      else this.#end('HANDLER_FAILED', 'a handler threw', error);
    } finally {
      this.#isReading = false;
    }
  }

  #beat(): void {
    const { startTimeoutMs, idleTimeoutMs } = this.#options;
    const now = performance.now();
    if (!this.#isConnected) return;
    if (!this.#session.isStarted && now - this.#openedAt > startTimeoutMs) {
      this.#end('TIMED_OUT', 'timed out waiting for the stream to start');
    } else if (!this.#session.isPaused && now - this.#waitingSince > idleTimeoutMs) {
      this.#end('TIMED_OUT', `no data from the server for ${idleTimeoutMs} ms`);
    } else {
      this.#session.sendHeartbeat();
    }
  }

  /** Ends the connection with this error unless it has already ended. Returns the first error. */
  #end(code: ReplicationErrorCode, message: string, cause?: unknown): ReplicationError {
    if (this.#reason !== null) return this.#reason;
    this.#reason = new ReplicationError(code, message, cause === undefined ? {} : { cause });
    this.#session.isPaused = true;
    this.#socket.destroy();
    return this.#reason;
  }
}
