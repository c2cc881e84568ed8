import { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { checkInteger } from '../arguments.ts';
import { encodeCommand } from '../encode-command.ts';
import { RespProtocolError } from '../errors.ts';
import { PASS_THROUGH_LIMITS } from '../limits.ts';
import { omitEchoedArguments, type RespValue } from '../resp-value.ts';
import { rejectUnknownOptions } from '../unknown-options.ts';
import { ValueDecoder } from '../value-decoder.ts';
import {
  checkOptionType,
  DEFAULT_TIMEOUT_MS,
  openConnection,
  startTimeout,
  SYSTEM_TIMERS,
  type ConnectAddress,
  type Timers,
} from './open-connection.ts';

/** Why a command failed. After `COMMAND_TIMEOUT`, `CONNECTION_LOST` or `BAD_REPLY` it may have been executed. */
export type ControlFailure =
  | 'NOT_CONNECTED'
  /** The host is up, but nothing listens on the port. */
  | 'CONNECT_REFUSED'
  | 'CONNECT_FAILED'
  | 'CONNECT_TIMEOUT'
  /** `destroy` was called while connecting. */
  | 'CONNECT_ABORTED'
  | 'AUTH_REFUSED'
  | 'TOO_MANY_PENDING'
  | 'COMMAND_TIMEOUT'
  | 'CONNECTION_LOST'
  /** The reply is malformed, too large or unsolicited. */
  | 'BAD_REPLY'
  /** The reply is an error, or an array with one among its elements, as from EXEC. `message` is its text, without echoed arguments. */
  | 'ERROR_REPLY';

/** A successful reply. An error reply is always a failure, so that it cannot be taken for success or an empty result. */
export type ControlReply = Exclude<RespValue, { readonly type: 'error' }>;

/** The result of a command. The client's promises reject only if an argument is invalid. */
export type ControlResult<T = ControlReply> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly code: ControlFailure; readonly message: string };

/** Arguments of `AUTH`. Without a user name, the password is that of the default user. */
export interface RedisCredentials {
  readonly username: string | null;
  readonly password: string;
}

/** Returns the logins to try on a new connection. They can change at run time. */
export type ControlCredentials = () => readonly RedisCredentials[];

/** Options of `RedisControlClient`. */
export interface RedisControlClientOptions {
  /** `host:port`. */
  readonly address: string;
  /** Path of a Unix socket to connect to instead of `address`, always without TLS. Default: none. */
  readonly socketPath?: string | undefined;
  /** Asked before each connection to `socketPath`. If it resolves to `false`, `address` is used. It must not reject. Default: none. */
  readonly mayUseSocket?: (() => Promise<boolean>) | undefined;
  /** A `host:port` to try whenever `address` refuses the connection, or `socketPath` fails in any way. Default: none. */
  readonly fallbackAddress?: string | null | undefined;
  /** Serves each connection in this process, as `ProxyServer.handle` does. `address` is then only a name. Default: none. */
  readonly serve?: ((stream: Duplex) => void) | undefined;
  /** Options of `tls.connect`. Default: no TLS. */
  readonly tls?: ConnectionOptions | null | undefined;
  readonly credentials?: RedisCredentials | null | undefined;
  /** Keeps the connection when `AUTH` fails, for servers that may not require a password. Default: false. */
  readonly isAuthOptional?: boolean | undefined;
  /**
   * Replaces `credentials` where passwords rotate. All logins are tried, and failures are tolerated. A `NOAUTH` reply
   * closes the connection with `AUTH_REFUSED`, so that the next call logs in again.
   */
  readonly logins?: ControlCredentials | null | undefined;
  /** Time limit for connecting, including the TLS handshake. Default: 5000. */
  readonly connectTimeoutMs?: number | undefined;
  /** Time limit for each reply. `Infinity` leaves it to the caller. Default: 5000. */
  readonly commandTimeoutMs?: number | undefined;
  /** Reports a late reply before it times out, since the server may only be busy. */
  readonly slow?:
    | {
        readonly afterMs: number;
        /** Called once for each command that has had no reply for `afterMs`. */
        readonly onSlow: () => void;
        /** Called if such a command succeeds after all. */
        readonly onLateReply?: () => void;
      }
    | undefined;
  /** Maximum size of one reply. Default: 1 GiB. */
  readonly replyBytesMax?: number | undefined;
  /** Maximum number of commands in flight. Default: 64. */
  readonly pendingMax?: number | undefined;
  readonly clock?: Timers | undefined;
  /** Called when an established connection is lost, but not after `destroy`. */
  readonly onDown?: (() => void) | undefined;
  /** Receives the messages of channels that were subscribed with one `SUBSCRIBE` each. */
  readonly onMessage?: ((channel: string, message: Buffer) => void) | undefined;
  /** Receives socket errors, such as a rejected certificate, in addition to the commands that fail. */
  readonly onError?: (error: Error) => void;
}

const OPTION_TYPES = {
  address: 'string',
  socketPath: 'string',
  mayUseSocket: 'function',
  fallbackAddress: 'string',
  serve: 'function',
  tls: 'object',
  credentials: 'object',
  isAuthOptional: 'boolean',
  logins: 'function',
  connectTimeoutMs: 'number',
  commandTimeoutMs: 'number',
  slow: 'object',
  replyBytesMax: 'number',
  pendingMax: 'number',
  clock: 'object',
  onDown: 'function',
  onMessage: 'function',
  onError: 'function',
} satisfies Record<keyof RedisControlClientOptions, string>;

const NULLABLE_OPTIONS: ReadonlySet<string> = new Set([
  'fallbackAddress',
  'tls',
  'credentials',
  'logins',
]);

function checkOptions(options: RedisControlClientOptions): void {
  rejectUnknownOptions(options, OPTION_TYPES);
  for (const [name, type] of Object.entries(OPTION_TYPES)) {
    const value: unknown = Reflect.get(options, name);
    const isUnset = value === undefined || (value === null && NULLABLE_OPTIONS.has(name));
    if (!isUnset || name === 'address') checkOptionType(name, value, type);
  }
  if (options.credentials)
    checkOptionType('credentials.password', options.credentials.password, 'string');
}

const CONNECTED: ControlResult<null> = { ok: true, value: null };

/**
 * A client for low-volume control traffic to one Redis server or proxy. It has no offline queue and never resends a
 * command. A timeout closes the connection and fails every command in flight, so that a late reply cannot be matched
 * to the wrong command.
 */
export class RedisControlClient {
  readonly #options: RedisControlClientOptions;
  #socket: Duplex | null = null;
  #isConnected = false;
  #isDestroyed = false;
  #opening: Promise<ControlResult<null>> | null = null;
  readonly #pending: ((result: ControlResult) => void)[] = [];

  /** Throws a RangeError for an unknown option, or one of the wrong type. It connects on first use. */
  constructor(options: RedisControlClientOptions) {
    checkOptions(options);
    this.#options = options;
  }

  get address(): string {
    return this.#options.address;
  }

  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** Connects and logs in, unless already connected. Concurrent callers share one attempt. */
  connect(): Promise<ControlResult<null>> {
    this.#opening ??= this.#connect().finally(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  /** Connects if necessary and sends a command. An error reply fails with `ERROR_REPLY`. */
  async call(args: readonly (string | Uint8Array | number | bigint)[]): Promise<ControlResult> {
    const opened = await this.connect();
    return opened.ok ? this.request(args) : opened;
  }

  /** Like `call`, but never connects, for sequences of commands that must reach the same server process. */
  request(args: readonly (string | Uint8Array | number | bigint)[]): Promise<ControlResult> {
    return new Promise((resolve) => this.#send(encodeCommand(args), 1, resolve));
  }

  /** Like `request`, for `count` encoded commands that share one time limit. Keep `bytes` unchanged until it resolves. */
  requestAll(bytes: Uint8Array, count: number): Promise<ControlResult[]> {
    const results: ControlResult[] = [];
    if (count === 0) return Promise.resolve(results);
    return new Promise((resolve) => {
      checkInteger('count', count);
      this.#send(bytes, count, (result) => {
        if (results.push(result) === count) resolve(results);
      });
    });
  }

  #send(bytes: Uint8Array, count: number, onResult: (result: ControlResult) => void): void {
    const { clock = SYSTEM_TIMERS, slow, pendingMax = 64 } = this.#options;
    const { commandTimeoutMs = DEFAULT_TIMEOUT_MS } = this.#options;
    if (!this.#isConnected || this.#pending.length + count > pendingMax) {
      const failure = this.#isConnected
        ? fail('TOO_MANY_PENDING', `${pendingMax} commands are already in flight`)
        : fail('NOT_CONNECTED', 'not connected');
      for (let i = 0; i < count; i++) onResult(failure);
      return;
    }
    let isLate = false;
    const onSlow = (): void => {
      isLate = true;
      slow?.onSlow();
    };
    const cancelSlow = slow && startTimeout(clock, slow.afterMs, onSlow);
    const expire = (): void =>
      this.#drop('COMMAND_TIMEOUT', `no reply within ${commandTimeoutMs} ms`);
    const cancel =
      commandTimeoutMs === Infinity ? null : startTimeout(clock, commandTimeoutMs, expire);
    for (let i = 1; i < count; i++) this.#pending.push(onResult);
    this.#pending.push((result) => {
      cancelSlow?.();
      cancel?.();
      if (isLate && result.ok) slow?.onLateReply?.();
      onResult(result);
    });
    this.#socket?.write(bytes);
  }

  /** Closes the client permanently. Commands in flight fail. */
  destroy(): void {
    this.#isDestroyed = true;
    this.#close('CONNECTION_LOST', 'the client was closed');
  }

  /** Calls `destroy`. */
  [Symbol.dispose](): void {
    this.destroy();
  }

  async #connect(): Promise<ControlResult<null>> {
    if (this.#isConnected) return CONNECTED;
    if (this.#isDestroyed) return fail('NOT_CONNECTED', 'the client was closed');
    const { address, fallbackAddress, credentials, logins, isAuthOptional = false } = this.#options;
    const { socketPath, mayUseSocket } = this.#options;
    const path = mayUseSocket === undefined || (await mayUseSocket()) ? socketPath : undefined;
    if (this.#isDestroyed) return fail('CONNECT_ABORTED', 'the client was closed');
    let opened = await this.#open(path === undefined ? address : { path });
    const isAbsent = !opened.ok && (path !== undefined || opened.code === 'CONNECT_REFUSED');
    if (isAbsent && fallbackAddress && !this.#isDestroyed)
      opened = await this.#open(fallbackAddress);
    if (!opened.ok) return opened;
    const requests = (logins?.() ?? (credentials ? [credentials] : [])).map(
      ({ username, password }) =>
        this.request(
          typeof username === 'string' ? ['AUTH', username, password] : ['AUTH', password],
        ),
    );
    for (const reply of await Promise.all(requests)) {
      if (reply.ok) continue;
      if (reply.code !== 'ERROR_REPLY') return reply;
      if (logins || isAuthOptional) continue;
      this.#close('AUTH_REFUSED', reply.message);
      return fail('AUTH_REFUSED', reply.message);
    }
    return CONNECTED;
  }

  #open(address: ConnectAddress): Promise<ControlResult<null>> {
    const { clock, connectTimeoutMs: timeoutMs, serve } = this.#options;
    const tls = typeof address === 'string' ? this.#options.tls : null;
    return new Promise((resolve) => {
      const onConnect = (): void => {
        this.#isConnected = true;
        this.#readReplies(socket);
        resolve(CONNECTED);
      };
      const socket = serve
        ? connectInProcess(serve)
        : openConnection(address, { tls, clock, timeoutMs, onConnect });
      this.#socket = socket;
      let error: NodeJS.ErrnoException | null = null;
      socket.on('error', (cause: Error) => {
        error = cause;
        this.#options.onError?.(cause);
      });
      socket.on('close', () => {
        const message = error?.message ?? 'the connection was closed';
        // This has no effect if the connection had been established.
        resolve(
          fail(this.#isDestroyed ? 'CONNECT_ABORTED' : classifyConnectError(error?.code), message),
        );
        if (this.#socket === socket) this.#drop('CONNECTION_LOST', message);
      });
      if (serve) onConnect();
    });
  }

  #readReplies(socket: Duplex): void {
    const { logins, serve, replyBytesMax = 2 ** 30 } = this.#options;
    // A server in this process is trusted, and may pass on arrays of any length.
    const decoder = new ValueDecoder({
      bulkBytesMax: replyBytesMax,
      ...(serve && PASS_THROUGH_LIMITS),
    });
    let replyBytes = 0;
    socket.on('data', (chunk: Buffer) => {
      replyBytes += chunk.length;
      try {
        decoder.push(chunk);
        for (let value = decoder.next(); value !== undefined; value = decoder.next()) {
          replyBytes = 0;
          if (logins && value.type === 'error' && value.value.startsWith('NOAUTH')) {
            return this.#drop('AUTH_REFUSED', value.value);
          }
          if (this.#deliverMessage(value)) continue;
          const settle = this.#pending.shift();
          if (settle === undefined) return this.#drop('BAD_REPLY', 'unsolicited reply');
          settle(toResult(value));
        }
      } catch (error) {
        if (!(error instanceof RespProtocolError)) throw error;
        return this.#drop('BAD_REPLY', error.message);
      }
      if (replyBytes > replyBytesMax) {
        this.#drop('BAD_REPLY', `the reply exceeds ${replyBytesMax} bytes`);
      }
    });
  }

  /** Returns `false` if the value is a reply rather than a Pub/Sub message. */
  #deliverMessage(value: RespValue): boolean {
    const { onMessage } = this.#options;
    if (onMessage === undefined || value.type !== 'array') return false;
    const [kind, channel, message] = value.items.map((item) =>
      item.type === 'bulk' ? item.value : undefined,
    );
    if (kind?.toString() !== 'message' || !channel || !message) return false;
    onMessage(channel.toString(), message);
    return true;
  }

  #drop(code: ControlFailure, message: string): void {
    const wasConnected = this.#isConnected;
    this.#close(code, message);
    if (wasConnected) this.#options.onDown?.();
  }

  #close(code: ControlFailure, message: string): void {
    this.#socket?.destroy();
    this.#socket = null;
    this.#isConnected = false;
    for (const settle of this.#pending.splice(0)) settle(fail(code, message));
  }
}

/** Creates two connected streams, passes one to `serve` and returns the other. Closing either closes both. */
function connectInProcess(serve: (stream: Duplex) => void): Duplex {
  const createEnd = (getPeer: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, done) => {
        // The writer may reuse its buffer before the peer has read it.
        getPeer().push(Buffer.from(chunk));
        done();
      },
      final: () => void getPeer().destroy(),
    }).on('close', () => getPeer().destroy());
  const client: Duplex = createEnd(() => server);
  const server = createEnd(() => client);
  serve(server);
  return client;
}

function toResult(value: RespValue): ControlResult {
  if (value.type === 'error') return fail('ERROR_REPLY', omitEchoedArguments(value.value));
  const error = value.type === 'array' ? value.items.find((item) => item.type === 'error') : null;
  return error ? toResult(error) : { ok: true, value };
}

function classifyConnectError(code: string | undefined): ControlFailure {
  if (code === 'ECONNREFUSED') return 'CONNECT_REFUSED';
  return code === 'ETIMEDOUT' ? 'CONNECT_TIMEOUT' : 'CONNECT_FAILED';
}

function fail(code: ControlFailure, message: string): ControlResult<never> {
  return { ok: false, code, message };
}
