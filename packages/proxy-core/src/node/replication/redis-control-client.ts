import type { RedisCredentials } from '@undermoon/migration';
import net from 'node:net';
import { hostOf, portOf, type NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, RespProtocolError, ValueDecoder, type RespValue } from '@undermoon/resp';
import { accept, refuse, type CancelTimer, type Clock, type Outcome } from '@undermoon/runtime';

/** Why a command has no reply. An error of the server counts as a reply. */
export type ControlFailure =
  | 'NOT_CONNECTED'
  /** The host answers that nobody listens on this port. */
  | 'CONNECT_REFUSED'
  | 'CONNECT_FAILED'
  | 'CONNECT_TIMEOUT'
  | 'COMMAND_TIMEOUT'
  | 'CONNECTION_LOST'
  | 'AUTH_REFUSED'
  | 'TOO_MANY_PENDING';

export type { RedisCredentials };

/** Returns the logins to try at another proxy. They can change at run time. */
export type ControlCredentials = () => readonly RedisCredentials[];

export interface RedisControlClientOptions {
  readonly address: NodeAddress;
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /** It is called when a reply is late, long before the connection is given up, because the server may only be busy. */
  readonly slow?: { readonly afterMs: number; readonly onSlow: () => void };
  readonly credentials?: RedisCredentials | null | undefined;
  /**
   * For connections to proxies. A failed login is tolerated, because the other proxy may not need one. A command that
   * gets NOAUTH fails with `AUTH_REFUSED`, and the next call logs in again.
   */
  readonly logins?: ControlCredentials | null | undefined;
  /** It is called when a connection that was ready is lost, but not after `destroy`. */
  readonly onDown?: () => void;
}

interface PendingCommand {
  readonly settle: (outcome: Outcome<RespValue, ControlFailure>) => void;
  readonly cancelTimeout: CancelTimer;
}

const PENDING_MAX = 64;

/**
 * A connection for commands that the proxy sends to a Redis server for itself. Nothing waits while there is no
 * connection, and nothing is sent twice: after a failure the caller has to connect and decide again. If a command
 * gets no answer in time the connection is closed, because later replies could belong to it.
 */
export class RedisControlClient {
  readonly #options: RedisControlClientOptions;
  #socket: net.Socket | null = null;
  #connecting: net.Socket | null = null;
  #decoder: ValueDecoder = new ValueDecoder();
  #pending: PendingCommand[] = [];
  #opening: Promise<Outcome<null, ControlFailure>> | null = null;
  #isDestroyed = false;

  constructor(options: RedisControlClientOptions) {
    this.#options = options;
  }

  get address(): NodeAddress {
    return this.#options.address;
  }

  get isConnected(): boolean {
    return this.#socket !== null;
  }

  /** Tries to connect once, and logs in if there are credentials. Callers at the same time share one attempt. */
  connect(): Promise<Outcome<null, ControlFailure>> {
    this.#opening ??= this.#connect().finally(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  /** Connects if there is no connection, and sends one command. */
  async call(words: readonly string[]): Promise<Outcome<RespValue, ControlFailure>> {
    const opened = await this.connect();
    return opened.ok ? this.request(words) : opened;
  }

  async #connect(): Promise<Outcome<null, ControlFailure>> {
    if (this.#socket !== null) return accept(null);
    if (this.#isDestroyed) return refuse('NOT_CONNECTED', 'closed by the proxy');
    const opened = await this.#open();
    if (!opened.ok) return opened;
    const { credentials = null, logins = null } = this.#options;
    if (logins !== null) return this.#tryLogins(logins());
    if (credentials === null) return accept(null);
    const reply = await this.request(buildAuthCommand(credentials));
    if (!reply.ok) return reply;
    if (reply.value.type !== 'error') return accept(null);
    this.#drop('AUTH_REFUSED', 'the server refused AUTH', false);
    return refuse('AUTH_REFUSED', reply.value.value);
  }

  async #tryLogins(logins: readonly RedisCredentials[]): Promise<Outcome<null, ControlFailure>> {
    const replies = await Promise.all(logins.map((login) => this.request(buildAuthCommand(login))));
    return replies.find((reply) => !reply.ok) ?? accept(null);
  }

  /** Sends one command. Resolves with the reply, or with the reason why there is none. It never rejects. */
  request(words: readonly (string | Uint8Array)[]): Promise<Outcome<RespValue, ControlFailure>> {
    const socket = this.#socket;
    const { clock, commandTimeoutMs, slow } = this.#options;
    if (socket === null) return Promise.resolve(refuse('NOT_CONNECTED', 'not connected'));
    if (this.#pending.length >= PENDING_MAX) {
      return Promise.resolve(refuse('TOO_MANY_PENDING', `${PENDING_MAX} commands are unanswered`));
    }
    return new Promise((settle) => {
      const cancelSlow = slow === undefined ? null : clock.after(slow.afterMs, slow.onSlow);
      const cancelLimit = clock.after(commandTimeoutMs, () => {
        this.#drop('COMMAND_TIMEOUT', `no reply within ${commandTimeoutMs} ms`, true);
      });
      const cancelTimeout = (): void => {
        cancelSlow?.();
        cancelLimit();
      };
      this.#pending.push({ settle, cancelTimeout });
      socket.write(encodeCommand(words));
    });
  }

  /** Closes the connection for ever. Commands without a reply fail. */
  destroy(): void {
    this.#isDestroyed = true;
    this.#connecting?.destroy();
    this.#drop('CONNECTION_LOST', 'closed by the proxy', false);
  }

  #open(): Promise<Outcome<null, ControlFailure>> {
    const { address, clock, connectTimeoutMs } = this.#options;
    return new Promise((settle) => {
      const socket = net.connect({ host: hostOf(address), port: portOf(address), noDelay: true });
      this.#connecting = socket;
      let lastError = 'the connection was closed';
      let code: ControlFailure = 'CONNECT_FAILED';
      const cancelTimeout = clock.after(connectTimeoutMs, () => {
        settle(refuse('CONNECT_TIMEOUT', `no connection within ${connectTimeoutMs} ms`));
        socket.destroy();
      });
      socket.on('error', (error: NodeJS.ErrnoException) => {
        lastError = error.message;
        if (error.code === 'ECONNREFUSED') code = 'CONNECT_REFUSED';
      });
      socket.on('close', () => {
        cancelTimeout();
        if (this.#connecting === socket) this.#connecting = null;
        // If the promise was resolved before, this has no effect. So it only matters for attempts that failed.
        settle(refuse(code, lastError));
        if (this.#socket === socket) this.#drop('CONNECTION_LOST', lastError, true);
      });
      socket.once('connect', () => {
        cancelTimeout();
        this.#connecting = null;
        this.#socket = socket;
        this.#decoder = new ValueDecoder();
        socket.on('data', (bytes) => this.#onData(bytes));
        settle(accept(null));
      });
    });
  }

  #onData(bytes: Uint8Array): void {
    try {
      this.#decoder.push(bytes);
      for (let reply = this.#decoder.next(); reply !== undefined; reply = this.#decoder.next()) {
        if (this.#options.logins && reply.type === 'error' && reply.value.startsWith('NOAUTH')) {
          this.#drop('AUTH_REFUSED', reply.value, true);
          return;
        }
        const command = this.#pending.shift();
        if (command === undefined) {
          this.#drop('CONNECTION_LOST', 'a reply came that nobody asked for', true);
          return;
        }
        command.cancelTimeout();
        command.settle(accept(reply));
      }
    } catch (error) {
      if (!(error instanceof RespProtocolError)) throw error;
      this.#drop('CONNECTION_LOST', error.message, true);
    }
  }

  #drop(code: ControlFailure, message: string, isReported: boolean): void {
    const socket = this.#socket;
    this.#socket = null;
    const pending = this.#pending;
    this.#pending = [];
    for (const command of pending) {
      command.cancelTimeout();
      command.settle(refuse(code, message));
    }
    socket?.destroy();
    if (socket !== null && isReported) this.#options.onDown?.();
  }
}

function buildAuthCommand({ username, password }: RedisCredentials): readonly string[] {
  return username === null ? ['AUTH', password] : ['AUTH', username, password];
}
