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
import { answerCommand } from './admin-commands.ts';

export interface AdminSessionOptions {
  readonly id: number;
  readonly socket: Socket;
  readonly scanner: RequestScanner;
  readonly context: AdminContext;
  readonly startedAt: Millis;
  /** Longest request. */
  readonly requestBytesMax: number;
  /** A connection with so many bytes of unread replies is closed. */
  readonly outputBytesMax: number;
  /** By the monotonic clock. */
  readonly now: () => number;
}

/** One connection to the coordinator's own port. */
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
    let goesOn = true;
    while (goesOn && pos < bytes.length) {
      const end = scanner.scan(bytes, pos, bytes.length);
      if (end === INCOMPLETE) break;
      if (end === MALFORMED) {
        this.#reply.error(`ERR ${scanner.errorText}`);
        goesOn = false;
        break;
      }
      goesOn = this.#onFrame(bytes, pos, end);
      pos = end;
    }
    // It is copied, because a view would keep the whole chunk in memory.
    this.#partial = Buffer.from(bytes.subarray(pos));
    if (goesOn && this.#partial.length > this.#options.requestBytesMax) {
      this.#reply.error('ERR Protocol error: too big request');
      goesOn = false;
    }
    if (this.#reply.length > 0) socket.write(this.#reply.take());
    if (!goesOn) this.#finish();
    else if (socket.writableLength > this.#options.outputBytesMax) socket.destroy();
  }

  #onFrame(bytes: Buffer, pos: number, end: number): boolean {
    const words = this.#wordsOf(bytes, pos, end);
    if (words === null) {
      this.#reply.error(`ERR ${UNBALANCED_QUOTES_TEXT}`);
      return false;
    }
    const [name] = words;
    if (name === undefined) return true;
    return !isHttpCommand(name) && answerCommand(words, this.#options.context, this.#caller);
  }

  #wordsOf(bytes: Buffer, pos: number, end: number): readonly Buffer[] | null {
    const { scanner } = this.#options;
    if (scanner.isInline) return splitInline(bytes, pos, end);
    return Array.from({ length: scanner.argc }, (_, index) =>
      bytes.subarray(scanner.argStart[index], scanner.argEnd[index]),
    );
  }

  /** Sends the replies that are owed, then closes. Further input is ignored. */
  #finish(): void {
    const { socket } = this.#options;
    socket.removeAllListeners('data');
    socket.end(() => socket.destroy());
    socket.resume();
  }
}
