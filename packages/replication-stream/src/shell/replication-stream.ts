import type { Buffer } from 'node:buffer';
import type { Socket } from 'node:net';
import { openConnection } from '@undermoon/resp/node';
import type { ReplicationStart } from '../core/handshake.ts';
import { ReplicaSession } from '../core/replica-session.ts';
import { ReplicationError, type ReplicationErrorCode } from '../core/errors.ts';
import { resolveOptions, type ReplicationStreamOptions, type ResolvedOptions } from '../options.ts';

/** A connection to a server that takes this side for a replica. */
export interface ReplicationStream {
  /** Resolves once the server has accepted; rejects with a ReplicationError when the stream ends before. */
  readonly started: Promise<ReplicationStart>;
  /** Resolves when the connection is closed, with the reason: CLOSED after `close` or `destroy`. Never rejects. */
  readonly ended: Promise<ReplicationError>;
  /** The replication offset up to which all commands were handed to the handler; before the first, where they begin. */
  readonly offset: number;
  /** Calls no handler and reads nothing until `resume`. What has arrived stays in memory; the rest waits in the server. */
  pause(): void;
  resume(): void;
  /** Tells the server that everything up to this offset is safe. An offset below an earlier one changes nothing. */
  acknowledge(offset: number): void;
  /** Ends the connection in order, and awaits that. No handler is called any more. Safe to call twice. */
  close(): Promise<void>;
  /** Breaks the connection off. Safe to call twice. */
  destroy(reason?: Error): void;
}

/**
 * Attaches to a Redis or Valkey server as a replica does, and hands all that arrives to the handlers of the options.
 * Throws a RangeError on options that make no sense; whatever happens later ends the stream.
 */
export function openReplicationStream(options: ReplicationStreamOptions): ReplicationStream {
  return new Connection(resolveOptions(options));
}

class Connection implements ReplicationStream {
  readonly started: Promise<ReplicationStart>;
  readonly ended: Promise<ReplicationError>;
  readonly #options: ResolvedOptions;
  readonly #session: ReplicaSession;
  readonly #socket: Socket;
  readonly #heart: NodeJS.Timeout;
  #resolveStarted: (start: ReplicationStart) => void = () => undefined;
  readonly #openedAt = performance.now();
  /** When this side last began to wait for bytes. */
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
        clearInterval(this.#heart);
        resolve(this.#end('CONNECTION_LOST', 'the server closed the connection'));
      });
    });
    this.started = new Promise((resolve, reject) => {
      this.#resolveStarted = resolve;
      void this.ended.then(reject);
    });
    // Who awaits only `ended` hears of it there.
    this.started.catch(() => undefined);
    this.#heart = setInterval(() => this.#beat(), options.heartbeatMs);
    this.#session.greet();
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
    // The kernel writes right behind the bytes that are still needed, so that nothing is copied or allocated.
    const buffer = (): Buffer => input.room();
    const callback = (count: number): boolean => {
      input.end += count;
      this.#read();
      return true;
    };
    return openConnection(target, { timeoutMs, onConnect, onread: { buffer, callback } });
  }

  #read(): void {
    this.#waitingSince = performance.now();
    // A handler may call `resume`, which comes here too.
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
    const { startTimeoutMs, silenceTimeoutMs } = this.#options;
    const now = performance.now();
    if (!this.#isConnected) return;
    if (!this.#session.isStarted && now - this.#openedAt > startTimeoutMs) {
      this.#end('TIMED_OUT', 'the server did not begin in time');
    } else if (!this.#session.isPaused && now - this.#waitingSince > silenceTimeoutMs) {
      this.#end('TIMED_OUT', `the server was silent for ${silenceTimeoutMs} ms`);
    } else {
      this.#session.beat();
    }
  }

  /** Ends the connection for this reason, unless it has ended for another one, which is returned then. */
  #end(code: ReplicationErrorCode, message: string, cause?: unknown): ReplicationError {
    if (this.#reason !== null) return this.#reason;
    this.#reason = new ReplicationError(code, message, cause === undefined ? {} : { cause });
    this.#session.isPaused = true;
    this.#socket.destroy();
    return this.#reason;
  }
}
