import { Buffer } from 'node:buffer';
import type net from 'node:net';
import type tls from 'node:tls';
import { encodeCommand, INCOMPLETE, ReplyStream, scanReply } from '@undermoon/resp';
import { openConnection, type RedisCredentials } from '@undermoon/resp/node';
import { err, ok, withDeadline, type Clock, type Outcome } from '@undermoon/runtime';
import type { TransferProgress } from '../transfer-types.ts';
import {
  describeError,
  getCommandName,
  TRANSIENT_ERROR,
  UNAVAILABLE_ERROR,
} from './error-replies.ts';
import { readErrorText, ReplyError } from './reply-reader.ts';

/** Address and credentials of a source or destination server. */
export interface TransferEndpoint {
  /** `host:port`, with an IPv6 host in brackets. */
  readonly address: string;
  /** Path of a Unix socket to connect to instead of `address`. */
  readonly socketPath?: string | null;
  /** Enables TLS with these `tls.connect` options. Use `{}` for a publicly trusted certificate. */
  readonly tls?: tls.ConnectionOptions | null;
  readonly credentials?: RedisCredentials | null;
  /** The `run_id` that the source must have. `null` rejects every server; `undefined` accepts any. */
  readonly runId?: string | null | undefined;
  /** Decides when requests may be sent. Default: always. */
  readonly gate?: WriteGate | undefined;
}

/** Holds back the requests to a server, and knows which are in flight. */
export interface WriteGate {
  /** Returns `true` if a request may be sent now. `leave` must then follow its reply, or the end of its connection. */
  enter(): boolean;
  /** Counts a request as no longer in flight. */
  leave(): void;
  /** Calls `callback` once, when `enter` may succeed again. */
  whenOpen(callback: () => void): void;
}

export interface LinkOptions {
  readonly server: TransferEndpoint;
  readonly name: string;
  /** Whether the link fails if the server rejects the name. Links that write need it, as they are fenced by name. */
  readonly requiresName?: boolean;
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  /** How long the server may take to reply, and for how long a command is retried after transient errors. */
  readonly replyTimeoutMs: number;
  /** A larger reply is discarded and replaced with a `TOOLARGE` error. */
  readonly replyBytesMax: number;
  /**
   * Called once when the link fails, but not after `destroy`. `isRejected`: the cause is a permanent error reply that
   * no caller expected, so connecting again will not help.
   */
  readonly onDown: (reason: string, isRejected: boolean) => void;
  /** Receives push messages after `HELLO 3`. */
  readonly onPush?: ReplyCallback;
}

/**
 * Receives a non-error reply at `bytes[start, end)`. The bytes are valid only during the call, unless `keepBytes`
 * is called.
 */
export type ReplyCallback = (bytes: Buffer, start: number, end: number) => void;

/** The error replies that a caller handles itself. They are not retried. */
export interface ExpectedErrors {
  readonly pattern: RegExp;
  /** Called instead of the reply callback. `index` is the position of the failed command in the frame. */
  readonly onError: (error: string, index: number) => void;
}

export interface SendOptions {
  /** Number of replies to ignore before the last one, such as those to MULTI. An error among them fails the request. */
  readonly skipped?: number;
  /** Receives each of those replies that is no error, with its position. A retry passes them again. */
  readonly onSkipped?: (bytes: Buffer, start: number, index: number) => void;
  /** A lower `replyBytesMax`. */
  readonly bytesMax?: number | undefined;
  readonly expected?: ExpectedErrors;
}

interface PendingRequest {
  readonly frame: Buffer;
  readonly onReply: ReplyCallback;
  readonly options: SendOptions;
  /** When to stop retrying, by the monotonic clock. Infinity until the first transient error. */
  readonly retryUntil: number;
  replyCount: number;
  firstError: { readonly text: string; readonly index: number } | null;
}

const SLAB_BYTES = 1024 * 1024;
/** With less free space than this, the slab is compacted or replaced to avoid short reads. */
const FREE_BYTES_MIN = 128 * 1024;
/** Commands up to this size are batched into a single socket write. */
const BATCHED_FRAME_BYTES_MAX = 16 * 1024;
const WRITE_BUFFER_BYTES = 64 * 1024;
const DRAIN_TIMEOUT_MS = 1000;
const CHECK_INTERVAL_MS = 1000;
const RETRY_DELAY_MS = 50;
const ANY_ERROR = /^/;
/** EXEC wraps the error with which it is rejected. */
const EXEC_REJECTED = /^EXECABORT Transaction discarded because of: -?/;
/** Reporting threshold for an unresponsive server, well above the time that a large value takes. */
const UNRESPONSIVE_MS_MIN = 5000;
const MINUS = 45;
const GREATER = 62;
const TOO_LARGE = Buffer.from('-TOOLARGE reply exceeds the size limit\r\n');

/**
 * A pipelined Redis connection for bulk transfers. Replies are not copied out of the read buffer, and small
 * commands are batched.
 *
 * A caller sees only the error replies that it declares as expected. Of the others, transient errors (BUSY,
 * LOADING) are retried and permanent ones fail the link. A retried command runs after commands that were sent
 * later, so writes that depend on their order must expect transient errors.
 */
export class ServerLink {
  /** Monotonic time of the last read. */
  readAt = 0;
  sentCount = 0;
  /** True if the last reply was a transient error. */
  isBusy = false;
  /** Resolves when the connection closes for any reason. */
  readonly closed: Promise<void>;
  readonly #options: LinkOptions;
  readonly #socket: net.Socket;
  readonly #connected: Promise<boolean>;
  #settleConnected: (isConnected: boolean) => void = () => undefined;
  #settleClosed: () => void = () => undefined;
  #isOpen = false;
  #isEnded = false;
  #isDraining = false;
  #isRejected = false;
  #reason = 'the server closed the connection';

  #slab: Buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
  #start = 0;
  #end = 0;
  #isSlabRetained = false;
  /** The previous slab. Allocating a new one per megabyte would cause frequent full garbage collections. */
  #spare: { readonly slab: Buffer; isRetained: boolean } | null = null;
  /** Finds the end of an oversized reply that is being discarded. */
  #discarding: ReplyStream | null = null;

  readonly #pending: (PendingRequest | undefined)[] = [];
  #firstPending = 0;
  /** The last of the pending requests, which wait for the gate. */
  readonly #held: Buffer[] = [];

  #writeBuffer: Buffer = Buffer.allocUnsafeSlow(WRITE_BUFFER_BYTES);
  #writeStart = 0;
  #writeEnd = 0;
  #isFlushDue = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    const { server, clock, connectTimeoutMs } = options;
    const address = server.socketPath ? { path: server.socketPath } : server.address;
    this.#connected = new Promise((resolve) => (this.#settleConnected = resolve));
    this.#socket = openConnection(address, {
      tls: server.tls,
      clock,
      timeoutMs: connectTimeoutMs,
      onread: { buffer: () => this.#reserveReadSpace(), callback: (count) => this.#onBytes(count) },
      onConnect: () => this.#settleConnected(true),
    });
    this.#socket.on('error', (error) => {
      if (!this.#isEnded) this.#reason = error.message;
    });
    this.closed = new Promise((resolve) => (this.#settleClosed = resolve));
    this.#socket.once('close', () => {
      this.#settleConnected(false);
      this.#onClose();
    });
  }

  /** Waits for the connection, authenticates and sets the client name. */
  open(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const { address } = this.#options.server;
    const lost = this.closed.then(() =>
      this.#isRejected
        ? err('REFUSED', this.#reason)
        : err('UNREACHABLE', `${address}: ${this.#reason}`),
    );
    return Promise.race([this.#handshake(), lost]);
  }

  async #handshake(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const { clock, name, server } = this.#options;
    const isConnected = await this.#connected;
    if (!isConnected) return err('UNREACHABLE', `${server.address}: ${this.#reason}`);
    this.#isOpen = true;
    this.readAt = clock.monotonicMs();
    this.#watchReplyTimeout();
    const { credentials } = server;
    if (credentials) {
      const { username, password } = credentials;
      await this.call(username === null ? ['AUTH', password] : ['AUTH', username, password]);
    }
    const setName = ['CLIENT', 'SETNAME', name];
    if (this.#options.requiresName === true) await this.call(setName);
    else await this.tryCall(setName, UNAVAILABLE_ERROR);
    return ok(null);
  }

  get isUp(): boolean {
    return this.#isOpen && !this.#isEnded;
  }

  /** Number of requests in flight. */
  get pendingCount(): number {
    return this.#pending.length - this.#firstPending;
  }

  get address(): string {
    return this.#options.server.address;
  }

  /** Time since the server last sent data, or 0 if no request is in flight. */
  get unresponsiveMs(): number {
    return this.pendingCount === 0 ? 0 : this.#options.clock.monotonicMs() - this.readAt;
  }

  /**
   * Sends one or more commands and passes the last reply to `onReply`. The frame must not be modified until then.
   * If the link fails, `onReply` is never called. A `ReplyError` thrown by `onReply` fails the link.
   */
  send(frame: Buffer, onReply: ReplyCallback, options: SendOptions = {}): void {
    this.#send(frame, onReply, options, Infinity);
  }

  #send(frame: Buffer, onReply: ReplyCallback, options: SendOptions, retryUntil: number): void {
    if (this.#isEnded || this.#isDraining) return;
    if (this.pendingCount === 0) this.readAt = this.#options.clock.monotonicMs();
    this.#pending.push({ frame, onReply, options, retryUntil, replyCount: 0, firstError: null });
    this.sentCount += (options.skipped ?? 0) + 1;
    this.#pass(frame);
  }

  #pass(frame: Buffer): void {
    const { gate } = this.#options.server;
    if (gate === undefined || (this.#held.length === 0 && gate.enter())) return this.#write(frame);
    if (this.#held.push(frame) > 1) return;
    gate.whenOpen(() => {
      if (!this.#isEnded) for (const each of this.#held.splice(0)) this.#pass(each);
    });
  }

  #write(frame: Buffer): void {
    if (frame.length <= BATCHED_FRAME_BYTES_MAX) {
      if (this.#writeEnd + frame.length > this.#writeBuffer.length) {
        this.#flush();
        // The buffer can be reused only if the socket has written all of it.
        if (this.#socket.writableLength > 0)
          this.#writeBuffer = Buffer.allocUnsafeSlow(WRITE_BUFFER_BYTES);
        this.#writeStart = 0;
        this.#writeEnd = 0;
      }
      this.#writeBuffer.set(frame, this.#writeEnd);
      this.#writeEnd += frame.length;
      this.#flushSoon();
      return;
    }
    this.#flush();
    this.#socket.write(frame);
  }

  /**
   * Sends one command and resolves with its raw, non-error reply without the final CRLF. If the link fails, the
   * promise never settles.
   */
  call(args: readonly (string | Uint8Array)[]): Promise<string> {
    return this.request(encodeCommand(args));
  }

  /** Like `call`, but resolves with a `ReplyError` for error replies that match `pattern`. */
  tryCall(args: readonly (string | Uint8Array)[], pattern: RegExp): Promise<string | ReplyError> {
    return new Promise((resolve) => {
      const onReply: ReplyCallback = (bytes, start, end) =>
        resolve(bytes.toString('latin1', start, end - 2));
      const onError = (error: string): void => resolve(new ReplyError(error));
      this.send(encodeCommand(args), onReply, { expected: { pattern, onError } });
    });
  }

  /** Like `call`, for an already encoded command. */
  request(frame: Buffer): Promise<string> {
    return new Promise((resolve) => {
      this.send(frame, (bytes, start, end) => resolve(bytes.toString('latin1', start, end - 2)));
    });
  }

  /** Call from a reply callback to keep the reply's bytes valid until `releaseBytes`. */
  keepBytes(): void {
    this.#isSlabRetained = true;
  }

  /** Allows the bytes of all kept replies to be overwritten. */
  releaseBytes(): void {
    this.#isSlabRetained = false;
    if (this.#spare !== null) this.#spare.isRetained = false;
  }

  /**
   * Closes the connection and resolves when none of its commands can still execute.
   * @param clientId The connection's CLIENT ID, or an empty string if unknown.
   */
  async drainAndClose(clientId: string): Promise<void> {
    const { clock } = this.#options;
    // After a finished transfer nothing is in flight. Skip the round trip, since clients are blocked for the
    // handover.
    const isIdle = this.pendingCount === 0;
    // Any reply to PING, even an error, shows that the commands before it are done.
    const drained = isIdle ? true : this.tryCall(['PING'], ANY_ERROR).then(() => true);
    this.#isDraining = true;
    const isDrained =
      this.isUp && (await withDeadline(clock, DRAIN_TIMEOUT_MS, drained, () => false));
    this.destroy();
    // The server would still execute the commands that it has already received.
    if (!isDrained && clientId !== '') await closeClient(this.#options, clientId);
  }

  destroy(): void {
    this.#isEnded = true;
    const { socketPath, tls: isEncrypted } = this.#options.server;
    // A reset makes the server drop unread input, but is available only on unencrypted TCP.
    if (socketPath || isEncrypted) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#writeEnd === this.#writeStart || this.#isEnded) return;
    this.#socket.write(this.#writeBuffer.subarray(this.#writeStart, this.#writeEnd));
    this.#writeStart = this.#writeEnd;
  }

  #reserveReadSpace(): Buffer {
    const unread = this.#end - this.#start;
    if (this.#slab.length - this.#end >= FREE_BYTES_MIN) return this.#slab.subarray(this.#end);
    const size = Math.max(SLAB_BYTES, 2 * unread);
    const current = { slab: this.#slab, isRetained: this.#isSlabRetained };
    const free = [current, this.#spare].find((one) => one?.slab.length === size && !one.isRetained);
    const target = free?.slab ?? Buffer.allocUnsafeSlow(size);
    if (free !== current) this.#spare = this.#slab.length === SLAB_BYTES ? current : null;
    this.#slab.copy(target, 0, this.#start, this.#end);
    this.#slab = target;
    this.#isSlabRetained = false;
    this.#start = 0;
    this.#end = unread;
    return target.subarray(unread);
  }

  #onBytes(count: number): boolean {
    this.readAt = this.#options.clock.monotonicMs();
    this.#end += count;
    while (this.#start < this.#end && !this.#isEnded) {
      const stop = this.#discarding === null ? this.#next() : this.#discard(this.#discarding);
      if (stop === INCOMPLETE) break;
      if (stop < 0) {
        this.#fail('protocol error: invalid reply');
        break;
      }
    }
    if (this.#end < this.#slab.length) return !this.#isEnded;
    // After a read that fills the buffer, libuv reads again, up to 32 times. Since each reply triggers the next
    // request, that would starve the event loop for long enough that leases expire.
    this.#socket.pause();
    setImmediate(() => this.#socket.resume());
    return false;
  }

  /** Dispatches the next reply if it is complete. */
  #next(): number {
    const start = this.#start;
    const stop = scanReply(this.#slab, start, this.#end);
    // The outcome must not depend on how many reads the reply took. A push has no request that could fail.
    const size = (stop === INCOMPLETE ? this.#end : stop) - start;
    if (size > this.#bytesMax && this.#slab[start] !== GREATER) {
      this.#discarding = new ReplyStream();
      return start;
    }
    if (stop < 0) return stop;
    this.#start = stop;
    this.#dispatch(this.#slab, start, stop);
    return stop;
  }

  /** Size limit for the next reply. */
  get #bytesMax(): number {
    const { bytesMax = Infinity } = this.#pending[this.#firstPending]?.options ?? {};
    return Math.min(bytesMax, this.#options.replyBytesMax);
  }

  #discard(reply: ReplyStream): number {
    const stop = reply.feed(this.#slab, this.#start, this.#end);
    if (stop < 0) return stop;
    this.#start = stop;
    if (reply.isActive) return INCOMPLETE;
    this.#discarding = null;
    this.#dispatch(TOO_LARGE, 0, TOO_LARGE.length);
    return stop;
  }

  #dispatch(bytes: Buffer, start: number, end: number): void {
    if (bytes[start] === GREATER) {
      this.#options.onPush?.(bytes, start, end);
      return;
    }
    const pending = this.#pending[this.#firstPending];
    if (pending === undefined) {
      this.#fail('protocol error: unsolicited reply');
      return;
    }
    const index = pending.replyCount++;
    if (bytes[start] === MINUS) pending.firstError ??= { text: readErrorText(bytes, start), index };
    if (index < (pending.options.skipped ?? 0)) {
      if (bytes[start] !== MINUS) pending.options.onSkipped?.(bytes, start, index);
      return;
    }
    // Otherwise the request's buffers would survive until a full garbage collection.
    this.#pending[this.#firstPending++] = undefined;
    this.#options.server.gate?.leave();
    if (this.#firstPending >= 1024 && this.#firstPending * 2 > this.#pending.length) {
      this.#pending.splice(0, this.#firstPending);
      this.#firstPending = 0;
    }
    const { firstError } = pending;
    if (firstError !== null) {
      this.#handleError(pending, firstError.text.replace(EXEC_REJECTED, ''), firstError.index);
      return;
    }
    this.isBusy = false;
    try {
      pending.onReply(bytes, start, end);
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error;
      this.#abort(getCommandName(pending.frame, index), error.message);
    }
  }

  #handleError(
    { frame, onReply, options, retryUntil }: PendingRequest,
    error: string,
    index: number,
  ): void {
    const { clock, replyTimeoutMs } = this.#options;
    const now = clock.monotonicMs();
    this.isBusy = TRANSIENT_ERROR.test(error);
    if (options.expected?.pattern.test(error) === true) options.expected.onError(error, index);
    else if (this.isBusy && now < retryUntil) {
      const until = Math.min(retryUntil, now + replyTimeoutMs);
      clock.after(RETRY_DELAY_MS, () => this.#send(frame, onReply, options, until));
    } else this.#abort(getCommandName(frame, index), error);
  }

  /** Fails the link immediately, so that no later reply is dispatched. */
  #abort(command: string, error: string): void {
    this.#isRejected = !TRANSIENT_ERROR.test(error);
    this.#reason = describeError(command, this.address, error);
    this.destroy();
    this.#options.onDown(this.#reason, this.#isRejected);
  }

  #watchReplyTimeout(): void {
    const { clock, replyTimeoutMs } = this.#options;
    clock.after(CHECK_INTERVAL_MS, () => {
      if (this.#isEnded) return;
      const isLate = this.unresponsiveMs > replyTimeoutMs;
      if (isLate) this.#fail(`no reply within ${replyTimeoutMs} ms`);
      else this.#watchReplyTimeout();
    });
  }

  /** Closes the connection and reports it as lost. */
  #fail(reason: string): void {
    this.#reason = reason;
    this.#socket.destroy();
  }

  #onClose(): void {
    const isReported = this.#isOpen && !this.#isEnded;
    this.#isEnded = true;
    for (let i = this.#held.length; i < this.pendingCount; i++) this.#options.server.gate?.leave();
    this.#settleClosed();
    if (isReported) this.#options.onDown(`${this.#options.server.address}: ${this.#reason}`, false);
  }
}

/** Returns the server whose reply is most overdue, or `null` if all are responsive. */
export function findUnresponsive(links: readonly ServerLink[]): TransferProgress['unresponsive'] {
  const [longest] = links.toSorted((left, right) => right.unresponsiveMs - left.unresponsiveMs);
  if (longest === undefined || longest.unresponsiveMs < UNRESPONSIVE_MS_MIN) return null;
  return { address: longest.address, ms: longest.unresponsiveMs };
}

/**
 * Kills another connection so that the server executes no more of its commands. This is best effort if the server
 * does not reply in time.
 */
async function closeClient(options: Omit<LinkOptions, 'onDown'>, clientId: string): Promise<void> {
  const replyTimeoutMs = options.connectTimeoutMs;
  const server = { ...options.server, gate: undefined };
  const link = new ServerLink({ ...options, server, replyTimeoutMs, onDown: () => undefined });
  const opened = await link.open();
  if (opened.ok) await Promise.race([link.call(['CLIENT', 'KILL', 'ID', clientId]), link.closed]);
  link.destroy();
}
