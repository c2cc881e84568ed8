import type { Socket } from 'node:net';
import type { RequestScanner } from '@undermoon/resp';
import {
  INCOMPLETE,
  isHttpCommand,
  MALFORMED,
  RespWriter,
  splitInline,
  UNBALANCED_QUOTES_TEXT,
} from '@undermoon/resp';
import type { CancelTimer, Clock, LoginThrottle, Millis } from '@undermoon/runtime';
import type { ConnectionLimit } from '@undermoon/runtime/node';
import type { AdminCaller, AdminContext, AdminSessionInfo } from './admin-commands.ts';
import { handleCommand } from './admin-commands.ts';

export interface AdminSessionOptions {
  readonly id: number;
  readonly socket: Socket;
  readonly scanner: RequestScanner;
  readonly context: AdminContext;
  readonly startedAt: Millis;
  /** Maximum size of a request. */
  readonly requestBytesMax: number;
  /** The connection is closed when its unsent replies exceed this size. */
  readonly outputBytesMax: number;
  readonly clock: Clock;
  readonly throttle: LoginThrottle;
  readonly limit: ConnectionLimit;
}

/** Limits the size of a request, and of the unsent replies, until the client has logged in. */
const UNAUTHENTICATED_BYTES_MAX = 16 * 1024;

/** One connection to the admin port. */
export class AdminSession {
  readonly info: AdminSessionInfo;
  readonly #options: AdminSessionOptions;
  readonly #reply = new RespWriter(2);
  readonly #caller: AdminCaller;
  #partial: Buffer = Buffer.alloc(0);
  #activeAt: number;
  /** The delay that the last failed login has earned and that has not been applied yet. */
  #penaltyMs = 0;
  #cancelPenalty: CancelTimer | null = null;

  constructor(options: AdminSessionOptions) {
    this.#options = options;
    const { socket, id, startedAt } = options;
    const { remoteAddress, remotePort } = socket;
    this.info = { id, startedAt, peer: `${remoteAddress ?? '?'}:${remotePort ?? '?'}` };
    const isAuthenticated = options.context.password === null;
    const onLogin = (): void => {
      options.throttle.recordSuccess(socket);
      options.limit.protect(socket);
    };
    const onFailedLogin = (): void => {
      this.#penaltyMs = options.throttle.recordFailure(remoteAddress ?? '', socket);
    };
    this.#caller = { sessionId: id, reply: this.#reply, isAuthenticated, onLogin, onFailedLogin };
    if (isAuthenticated) onLogin();
    this.#activeAt = options.clock.monotonicMs();
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    // The event `close` follows, and ends the session.
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#cancelPenalty?.());
  }

  /** When something was last received, by the monotonic clock. */
  get activeAt(): number {
    return this.#activeAt;
  }

  #onBytes(chunk: Buffer): void {
    const { scanner, socket, throttle } = this.#options;
    this.#activeAt = this.#options.clock.monotonicMs();
    const bytes = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let pos = 0;
    let keepOpen = !throttle.mustClose(socket);
    while (keepOpen && this.#penaltyMs === 0 && pos < bytes.length) {
      const end = scanner.scan(bytes, pos, bytes.length);
      if (end === INCOMPLETE) break;
      if (end === MALFORMED) {
        this.#reply.error(`ERR ${scanner.errorText}`);
        keepOpen = false;
        break;
      }
      keepOpen = this.#onFrame(bytes, pos, end) && !throttle.mustClose(socket);
      pos = end;
    }
    // Copy the remainder, because a view would retain the entire chunk.
    this.#partial = Buffer.from(bytes.subarray(pos));
    if (this.#penaltyMs > 0) {
      this.#applyPenalty();
      return;
    }
    if (keepOpen && this.#partial.length > this.#getLimit(this.#options.requestBytesMax)) {
      this.#reply.error('ERR Protocol error: too big request');
      keepOpen = false;
    }
    if (this.#reply.length > 0) socket.write(this.#reply.take());
    if (!keepOpen) this.#finish();
    else if (socket.writableLength > this.#getLimit(this.#options.outputBytesMax)) socket.destroy();
  }

  #getLimit(bytesMax: number): number {
    return this.#caller.isAuthenticated ? bytesMax : Math.min(bytesMax, UNAUTHENTICATED_BYTES_MAX);
  }

  /** Only the connection that failed waits, so an attacker cannot slow down valid clients that share its address. */
  #applyPenalty(): void {
    const { clock, socket } = this.#options;
    socket.pause();
    this.#cancelPenalty = clock.after(this.#penaltyMs, () => {
      this.#penaltyMs = 0;
      socket.write(this.#reply.take());
      socket.resume();
      this.#onBytes(Buffer.alloc(0));
    });
  }

  #onFrame(bytes: Buffer, pos: number, end: number): boolean {
    const args = this.#readArgs(bytes, pos, end);
    if (args === null) {
      this.#reply.error(`ERR ${UNBALANCED_QUOTES_TEXT}`);
      return false;
    }
    const [name] = args;
    if (name === undefined) return true;
    return !isHttpCommand(name) && handleCommand(args, this.#options.context, this.#caller);
  }

  #readArgs(bytes: Buffer, pos: number, end: number): readonly Buffer[] | null {
    const { scanner } = this.#options;
    if (scanner.isInline) return splitInline(bytes, pos, end);
    return Array.from({ length: scanner.argc }, (_, index) =>
      bytes.subarray(scanner.argStart[index], scanner.argEnd[index]),
    );
  }

  /** Flushes pending replies, then closes. Further input is ignored. */
  #finish(): void {
    const { socket } = this.#options;
    socket.removeAllListeners('data');
    socket.end(() => socket.destroy());
    socket.resume();
  }
}
