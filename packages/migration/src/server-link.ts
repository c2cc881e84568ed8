import { Buffer } from 'node:buffer';
import type net from 'node:net';
import type tls from 'node:tls';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, INCOMPLETE, ReplyStream, scanReply } from '@undermoon/resp';
import { openConnection, type RedisCredentials } from '@undermoon/resp/node';
import { accept, refuse, type Clock, type Outcome } from '@undermoon/runtime';
import type { CopyProgress } from './copy-types.ts';
import {
  describeError,
  getCommandName,
  TRANSIENT_ERROR,
  UNAVAILABLE_ERROR,
} from './error-replies.ts';
import { errorAt, ReplyError } from './whole-replies.ts';

/** Address and credentials of a source or destination server. */
export interface CopyServer {
  readonly address: NodeAddress;
  /** The path of a Unix socket on this host, which is used instead of the address. */
  readonly socketPath?: string | null;
  /** For a server that speaks TLS: options of `tls.connect`; `{}` will do where its certificate is publicly trusted. */
  readonly tls?: tls.ConnectionOptions | null;
  readonly credentials?: RedisCredentials | null;
  /** The process that the server has to be, by its `run_id`; null: no process will do at the moment. Left out: any. */
  readonly run?: string | null | undefined;
}

export interface LinkOptions {
  readonly server: CopyServer;
  readonly name: string;
  /** Whether the link fails if the server rejects the name. Links that write need it, as they are fenced by name. */
  readonly requiresName?: boolean;
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  /** How long the server may take to reply, and for how long a command is retried after transient errors. */
  readonly replyTimeoutMs: number;
  /** A larger reply is not kept. An error that begins with `TOOLARGE` takes its place. */
  readonly replyBytesMax: number;
  /**
   * Called once when the link fails, but not after `destroy`. `isRejected`: the cause is a permanent error reply that
   * no caller expected, so connecting again will not help.
   */
  readonly onDown: (reason: string, isRejected: boolean) => void;
  /** Gets what the server sends without being asked, once `HELLO 3` has allowed that. */
  readonly onPush?: TakeReply;
}

/** Gets a reply, `bytes[start, end)`, which is never an error. It is only valid during the call, unless `keepBytes` is called. */
export type TakeReply = (bytes: Buffer, start: number, end: number) => void;

/** The error replies that a caller handles itself. They are not retried. */
export interface ExpectedErrors {
  readonly pattern: RegExp;
  /** Called instead of `take`. `index` is the position of the failed command in the frame. */
  readonly onError: (error: string, index: number) => void;
}

export interface SendOptions {
  /** Number of replies to ignore before the last one, such as those to MULTI. An error among them fails the request. */
  readonly skipped?: number;
  /** A lower `replyBytesMax`. */
  readonly bytesMax?: number | undefined;
  readonly expected?: ExpectedErrors;
}

interface Owed {
  readonly frame: Buffer;
  readonly take: TakeReply;
  readonly options: SendOptions;
  /** When to stop retrying, by the monotonic clock. Infinity until the first transient error. */
  readonly retryUntil: number;
  replyCount: number;
  firstError: { readonly text: string; readonly index: number } | null;
}

const SLAB_BYTES = 1024 * 1024;
/** With less free space than this, a read would bring too little. */
const ROOM_BYTES_MIN = 128 * 1024;
/** Smaller commands are gathered and leave together. */
const GATHERED_BYTES_MAX = 16 * 1024;
const GATHER_BYTES = 64 * 1024;
const DRAIN_TIMEOUT_MS = 1000;
const CHECK_INTERVAL_MS = 1000;
const RETRY_DELAY_MS = 50;
const ANY_ERROR = /^/;
/** EXEC wraps the error with which it is rejected. */
const EXEC_REJECTED = /^EXECABORT Transaction discarded because of: -?/;
/** A server that works on a large value is silent as well, but not for so long. */
const SILENT_MS_MIN = 5000;
const MINUS = 45;
const GREATER = 62;
const TOO_LARGE = Buffer.from('-TOOLARGE the reply is larger than it may be\r\n');

/**
 * A connection to a Redis server for large amounts of data in both directions. Replies are not copied out of the read
 * buffer, and small commands leave together.
 *
 * A caller only sees the error replies that it names as expected. Of the others, transient errors (BUSY, LOADING) are
 * retried and permanent ones fail the link. A retried command runs after commands that were sent later, so writes that
 * depend on their order must expect transient errors.
 */
export class ServerLink {
  /** When the last bytes came, by the monotonic clock. */
  readAt = 0;
  sentCount = 0;
  /** Whether the last reply was a transient error. */
  isBusy = false;
  /** Resolves when the connection is closed, for whatever reason. */
  readonly closed: Promise<void>;
  readonly #options: LinkOptions;
  readonly #socket: net.Socket;
  readonly #connected: Promise<boolean>;
  #settleConnected: (isConnected: boolean) => void = () => undefined;
  #settleClosed: () => void = () => undefined;
  #isOpen = false;
  #isEnded = false;
  #isLeaving = false;
  #isRejected = false;
  #reason = 'the server closed the connection';

  #slab: Buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
  #start = 0;
  #end = 0;
  #isSlabKept = false;
  /** Finds the end of a reply that is too large to be kept. */
  #passing: ReplyStream | null = null;

  readonly #owed: Owed[] = [];
  #firstOwed = 0;

  #gathered: Buffer = Buffer.allocUnsafeSlow(GATHER_BYTES);
  #gatheredFrom = 0;
  #gatheredTo = 0;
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
      onread: { buffer: () => this.#room(), callback: (count) => this.#onBytes(count) },
      onConnect: () => this.#settleConnected(true),
    });
    this.#socket.on('error', (error) => {
      if (!this.#isEnded) this.#reason = error.message;
    });
    this.closed = new Promise((resolve) => (this.#settleClosed = resolve));
    this.#socket.once('close', () => {
      this.#settleConnected(false);
      this.#down();
    });
  }

  /** Opens the connection and logs in. */
  open(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const { address } = this.#options.server;
    const lost = this.closed.then(() =>
      this.#isRejected
        ? refuse('REFUSED', this.#reason)
        : refuse('UNREACHABLE', `${address}: ${this.#reason}`),
    );
    return Promise.race([this.#logIn(), lost]);
  }

  async #logIn(): Promise<Outcome<null, 'UNREACHABLE' | 'REFUSED'>> {
    const { clock, name, server } = this.#options;
    const isConnected = await this.#connected;
    if (!isConnected) return refuse('UNREACHABLE', `${server.address}: ${this.#reason}`);
    this.#isOpen = true;
    this.readAt = clock.monotonicMs();
    this.#watch();
    const { credentials } = server;
    if (credentials) {
      const { username, password } = credentials;
      await this.ask(username === null ? ['AUTH', password] : ['AUTH', username, password]);
    }
    const setName = ['CLIENT', 'SETNAME', name];
    if (this.#options.requiresName === true) await this.ask(setName);
    else await this.tryAsk(setName, UNAVAILABLE_ERROR);
    return accept(null);
  }

  get isUp(): boolean {
    return this.#isOpen && !this.#isEnded;
  }

  /** How many replies are still to come. */
  get owedCount(): number {
    return this.#owed.length - this.#firstOwed;
  }

  get address(): NodeAddress {
    return this.#options.server.address;
  }

  /** How long it has sent nothing although it owes a reply. */
  get silentMs(): number {
    return this.owedCount === 0 ? 0 : this.#options.clock.monotonicMs() - this.readAt;
  }

  /**
   * Sends commands. `take` gets only the last reply. The frame must not be changed until then. If the link fails,
   * `take` is never called. A `ReplyError` thrown by `take` fails the link.
   */
  send(frame: Buffer, take: TakeReply, options: SendOptions = {}): void {
    this.#send(frame, take, options, Infinity);
  }

  #send(frame: Buffer, take: TakeReply, options: SendOptions, retryUntil: number): void {
    if (this.#isEnded || this.#isLeaving) return;
    if (this.owedCount === 0) this.readAt = this.#options.clock.monotonicMs();
    this.#owed.push({ frame, take, options, retryUntil, replyCount: 0, firstError: null });
    this.sentCount += (options.skipped ?? 0) + 1;
    if (frame.length <= GATHERED_BYTES_MAX) {
      if (this.#gatheredTo + frame.length > this.#gathered.length) {
        this.#flush();
        // Otherwise all of it has left, so that the buffer is free.
        if (this.#socket.writableLength > 0) this.#gathered = Buffer.allocUnsafeSlow(GATHER_BYTES);
        this.#gatheredFrom = 0;
        this.#gatheredTo = 0;
      }
      this.#gathered.set(frame, this.#gatheredTo);
      this.#gatheredTo += frame.length;
      this.#flushSoon();
      return;
    }
    this.#flush();
    this.#socket.write(frame);
  }

  /**
   * Sends one command. Resolves with its reply, without the last line end, and never with an error. If the link fails,
   * the promise never resolves.
   */
  ask(words: readonly (string | Uint8Array)[]): Promise<string> {
    return this.request(encodeCommand(words));
  }

  /** Like `ask`, but resolves with a `ReplyError` for error replies that match `pattern`. */
  tryAsk(words: readonly (string | Uint8Array)[], pattern: RegExp): Promise<string | ReplyError> {
    return new Promise((resolve) => {
      const take: TakeReply = (bytes, start, end) =>
        resolve(bytes.toString('latin1', start, end - 2));
      const onError = (error: string): void => resolve(new ReplyError(error));
      this.send(encodeCommand(words), take, { expected: { pattern, onError } });
    });
  }

  /** Like `ask`, for a command that is encoded already. */
  request(frame: Buffer): Promise<string> {
    return new Promise((resolve) => {
      this.send(frame, (bytes, start, end) => resolve(bytes.toString('latin1', start, end - 2)));
    });
  }

  /** May be called by `take`, so that the bytes of its reply stay as they are. */
  keepBytes(): void {
    this.#isSlabKept = true;
  }

  /** Closes the connection. Resolves when the server executes nothing more of it. `clientId`: its number there; empty: unknown. */
  async leave(clientId: string): Promise<void> {
    const timeout = new Promise<boolean>((resolve) => {
      this.#options.clock.after(DRAIN_TIMEOUT_MS, () => resolve(false));
    });
    // After a complete copy nothing is under way, and clients wait for the hand-over.
    const isIdle = this.owedCount === 0;
    // Any reply to PING, even an error, shows that the commands before it are done.
    const drained = isIdle ? true : this.tryAsk(['PING'], ANY_ERROR).then(() => true);
    this.#isLeaving = true;
    const isDrained = this.isUp && (await Promise.race([drained, timeout]));
    this.destroy();
    // The server would still execute what it has received.
    if (!isDrained && clientId !== '') await closeClient(this.#options, clientId);
  }

  destroy(): void {
    this.#isEnded = true;
    const { socketPath, tls: isEncrypted } = this.#options.server;
    // Only plain TCP knows a reset, with which the server drops what it has not read yet.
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
    if (this.#gatheredTo === this.#gatheredFrom || this.#isEnded) return;
    this.#socket.write(this.#gathered.subarray(this.#gatheredFrom, this.#gatheredTo));
    this.#gatheredFrom = this.#gatheredTo;
  }

  #room(): Buffer {
    const unread = this.#end - this.#start;
    if (this.#slab.length - this.#end >= ROOM_BYTES_MIN) return this.#slab.subarray(this.#end);
    const isReused = !this.#isSlabKept && unread <= SLAB_BYTES / 2;
    const target =
      isReused && this.#slab.length === SLAB_BYTES
        ? this.#slab
        : Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * unread));
    this.#slab.copy(target, 0, this.#start, this.#end);
    this.#slab = target;
    this.#isSlabKept = false;
    this.#start = 0;
    this.#end = unread;
    return target.subarray(unread);
  }

  #onBytes(count: number): boolean {
    this.readAt = this.#options.clock.monotonicMs();
    this.#end += count;
    while (this.#start < this.#end && !this.#isEnded) {
      const stop = this.#passing === null ? this.#next() : this.#pass(this.#passing);
      if (stop === INCOMPLETE) break;
      if (stop < 0) {
        this.#fail('the server sent what is not its protocol');
        break;
      }
    }
    return !this.#isEnded;
  }

  /** Passes on the next reply if it is complete. */
  #next(): number {
    const start = this.#start;
    const stop = scanReply(this.#slab, start, this.#end);
    if (stop === INCOMPLETE && this.#end - start > this.#bytesMax) {
      this.#passing = new ReplyStream();
      return start;
    }
    if (stop < 0) return stop;
    this.#start = stop;
    this.#hand(this.#slab, start, stop);
    return stop;
  }

  /** The limit of the next reply. */
  get #bytesMax(): number {
    const { bytesMax = Infinity } = this.#owed[this.#firstOwed]?.options ?? {};
    return Math.min(bytesMax, this.#options.replyBytesMax);
  }

  #pass(reply: ReplyStream): number {
    const stop = reply.feed(this.#slab, this.#start, this.#end);
    if (stop < 0) return stop;
    this.#start = stop;
    if (reply.isActive) return INCOMPLETE;
    this.#passing = null;
    this.#hand(TOO_LARGE, 0, TOO_LARGE.length);
    return stop;
  }

  #hand(bytes: Buffer, start: number, end: number): void {
    if (bytes[start] === GREATER) {
      this.#options.onPush?.(bytes, start, end);
      return;
    }
    const owed = this.#owed[this.#firstOwed];
    if (owed === undefined) {
      this.#fail('a reply came that nobody asked for');
      return;
    }
    const index = owed.replyCount++;
    if (bytes[start] === MINUS) owed.firstError ??= { text: errorAt(bytes, start), index };
    if (index < (owed.options.skipped ?? 0)) return;
    this.#firstOwed += 1;
    if (this.#firstOwed >= 1024 && this.#firstOwed * 2 > this.#owed.length) {
      this.#owed.splice(0, this.#firstOwed);
      this.#firstOwed = 0;
    }
    const { firstError } = owed;
    if (firstError !== null) {
      this.#handleError(owed, firstError.text.replace(EXEC_REJECTED, ''), firstError.index);
      return;
    }
    this.isBusy = false;
    try {
      owed.take(bytes, start, end);
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error;
      this.#abort(getCommandName(owed.frame, index), error.message);
    }
  }

  #handleError({ frame, take, options, retryUntil }: Owed, error: string, index: number): void {
    const { clock, replyTimeoutMs } = this.#options;
    const now = clock.monotonicMs();
    this.isBusy = TRANSIENT_ERROR.test(error);
    if (options.expected?.pattern.test(error) === true) options.expected.onError(error, index);
    else if (this.isBusy && now < retryUntil) {
      const until = Math.min(retryUntil, now + replyTimeoutMs);
      clock.after(RETRY_DELAY_MS, () => this.#send(frame, take, options, until));
    } else this.#abort(getCommandName(frame, index), error);
  }

  /** Fails the link at once, so that no later reply is handed out. */
  #abort(command: string, error: string): void {
    this.#isRejected = !TRANSIENT_ERROR.test(error);
    this.#reason = describeError(command, this.address, error);
    this.destroy();
    this.#options.onDown(this.#reason, this.#isRejected);
  }

  #watch(): void {
    const { clock, replyTimeoutMs } = this.#options;
    clock.after(CHECK_INTERVAL_MS, () => {
      if (this.#isEnded) return;
      const isLate = this.silentMs > replyTimeoutMs;
      if (isLate) this.#fail(`no reply within ${replyTimeoutMs} ms`);
      else this.#watch();
    });
  }

  /** Closes the connection as if it were lost. */
  #fail(reason: string): void {
    this.#reason = reason;
    this.#socket.destroy();
  }

  #down(): void {
    const isReported = this.#isOpen && !this.#isEnded;
    this.#isEnded = true;
    this.#settleClosed();
    if (isReported) this.#options.onDown(`${this.#options.server.address}: ${this.#reason}`, false);
  }
}

/** The server that owes an answer for the longest time; null: all have answered lately. */
export function silentAmong(links: readonly ServerLink[]): CopyProgress['silent'] {
  const [longest] = links.toSorted((left, right) => right.silentMs - left.silentMs);
  if (longest === undefined || longest.silentMs < SILENT_MS_MIN) return null;
  return { address: longest.address, ms: longest.silentMs };
}

/**
 * Closes another connection at its server, which then executes nothing more that came over it. If the server does not
 * answer in time, that is not sure.
 */
async function closeClient(options: Omit<LinkOptions, 'onDown'>, clientId: string): Promise<void> {
  const replyTimeoutMs = options.connectTimeoutMs;
  const link = new ServerLink({ ...options, replyTimeoutMs, onDown: () => undefined });
  const opened = await link.open();
  if (opened.ok) await Promise.race([link.ask(['CLIENT', 'KILL', 'ID', clientId]), link.closed]);
  link.destroy();
}
