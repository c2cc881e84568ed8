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
import type { Millis } from '@undermoon/runtime';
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
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number;
}

/** One connection to the admin port. */
export class AdminSession {
  readonly info: AdminSessionInfo;
  readonly #options: AdminSessionOptions;
  readonly #reply = new RespWriter(2);
  readonly #caller: AdminCaller;
  #partial: Buffer = Buffer.alloc(0);
  #activeAt: number;

  constructor(options: AdminSessionOptions) {
    this.#options = options;
    const { socket, id, startedAt } = options;
    const { remoteAddress, remotePort } = socket;
    this.info = { id, startedAt, peer: `${remoteAddress ?? '?'}:${remotePort ?? '?'}` };
    const isAuthenticated = options.context.password === null;
    this.#caller = { sessionId: id, reply: this.#reply, isAuthenticated };
    this.#activeAt = options.now();
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    // The event `close` follows, and ends the session.
    socket.on('error', () => socket.destroy());
  }

  /** When something was last received, by the monotonic clock. */
  get activeAt(): number {
    return this.#activeAt;
  }

  #onBytes(chunk: Buffer): void {
    const { scanner, socket } = this.#options;
    this.#activeAt = this.#options.now();
    const bytes = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let pos = 0;
    let keepOpen = true;
    while (keepOpen && pos < bytes.length) {
      const end = scanner.scan(bytes, pos, bytes.length);
      if (end === INCOMPLETE) break;
      if (end === MALFORMED) {
        this.#reply.error(`ERR ${scanner.errorText}`);
        keepOpen = false;
        break;
      }
      keepOpen = this.#onFrame(bytes, pos, end);
      pos = end;
    }
    // Copy the remainder, because a view would retain the entire chunk.
    this.#partial = Buffer.from(bytes.subarray(pos));
    if (keepOpen && this.#partial.length > this.#options.requestBytesMax) {
      this.#reply.error('ERR Protocol error: too big request');
      keepOpen = false;
    }
    if (this.#reply.length > 0) socket.write(this.#reply.take());
    if (!keepOpen) this.#finish();
    else if (socket.writableLength > this.#options.outputBytesMax) socket.destroy();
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
