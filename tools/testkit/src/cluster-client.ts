import { setTimeout as wait } from 'node:timers/promises';
import { encodeCommand, type RespValue, getReplyText } from '@undermoon/resp';
import { RawClient } from './raw-client.ts';
import { within } from './until.ts';

const RETRY_DELAY_MS = 20;
const REDIRECTS_PER_ATTEMPT = 4;
/** Error replies that guarantee that the command was not executed. */
const NOT_EXECUTED = /^(CLUSTERDOWN|LOADING|MASTERDOWN|READONLY|TRYAGAIN|NOREPLICAS)\b/;

type Args = readonly (string | Uint8Array)[];

export interface ClusterClientOptions {
  /** `host:port` of the nodes to start from. After a failure the client moves to the next one. */
  readonly seeds: readonly string[];
  /** Password of the default user. Default: none. */
  readonly password?: string | undefined;
  /** Opens a connection to a node, for example to select a database too. Default: a TCP connection. */
  readonly connect?: ((address: string) => Promise<RawClient>) | undefined;
  /** Timeout for connecting and for each reply. Default: none. */
  readonly timeoutMs?: number;
  /** Error replies to retry, and for how long. Redirect loops are retried too. Default: no retries. */
  readonly retry?: { readonly errors: RegExp; readonly forMs: number };
}

/** A command of a `ClusterClient` that failed. */
export class CommandError extends Error {
  readonly code: 'CONNECTION_FAILED' | 'ERROR_REPLY' | 'RETRIES_EXHAUSTED';
  readonly mayHaveExecuted: boolean;

  constructor(code: CommandError['code'], message: string, mayHaveExecuted: boolean) {
    super(message);
    this.code = code;
    this.mayHaveExecuted = mayHaveExecuted;
  }
}

/**
 * A minimal cluster client for one command at a time. It stays with a node until that node redirects
 * it or fails. Unlike stock clients, it never resends a command that may have been executed.
 */
export class ClusterClient {
  /** The longest chain of redirects that one command has followed. */
  maxRedirects = 0;
  readonly #options: ClusterClientOptions;
  readonly #connections = new Map<string, RawClient>();
  #seedIndex: number;
  #address = '';

  constructor(options: ClusterClientOptions, firstSeed = 0) {
    this.#options = options;
    this.#seedIndex = firstSeed - 1;
    this.#useNextSeed();
  }

  /** Sends a command and follows redirects. Error replies are returned; other failures throw a `CommandError`. */
  async command(...args: Args): Promise<RespValue> {
    const { errors, forMs = 0 } = this.#options.retry ?? {};
    const deadline = performance.now() + forMs;
    for (let redirects = 0; ;) {
      const [reply] = await this.#exchange([args]);
      if (reply === undefined) throw new Error('a command has no reply');
      if (reply.type !== 'error') return reply;
      if (this.#followRedirect(reply)) {
        redirects += 1;
        this.maxRedirects = Math.max(this.maxRedirects, redirects);
        if (redirects % REDIRECTS_PER_ATTEMPT !== 0) continue;
      } else if (errors?.test(reply.value) === true) {
        redirects = 0;
        this.#useNextSeed();
      } else return reply;
      if (performance.now() >= deadline) {
        this.#useNextSeed();
        throw new CommandError('RETRIES_EXHAUSTED', `after ${forMs} ms: ${reply.value}`, false);
      }
      await wait(RETRY_DELAY_MS);
    }
  }

  /** Like `command`, with the interface of stock clients: replies are text, and error replies throw. */
  async send(_key: string, args: readonly string[]): Promise<unknown> {
    const reply = await this.command(...args);
    if (reply.type === 'array') return reply.items.map(getReplyText);
    if (reply.type !== 'error') return getReplyText(reply);
    this.#useNextSeed();
    throw new CommandError('ERROR_REPLY', reply.value, !NOT_EXECUTED.test(reply.value));
  }

  /** Sends a pipeline to the current node. If a reply is an error, the next call goes to another node. */
  async pipeline(commands: readonly Args[]): Promise<readonly RespValue[]> {
    const replies = await this.#exchange(commands);
    const error = replies.find((reply) => reply.type === 'error');
    if (error !== undefined && !this.#followRedirect(error)) this.#useNextSeed();
    return replies;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
  }

  async #exchange(commands: readonly Args[]): Promise<RespValue[]> {
    const address = this.#address;
    let connection: RawClient | undefined;
    try {
      connection = this.#connections.get(address) ?? (await this.#connect(address));
      connection.forgetReceived();
      const bytes = Buffer.concat(commands.map((args) => encodeCommand(args)));
      const exchange = Promise.all([connection.replies(commands.length), connection.send(bytes)]);
      return (await within('a reply', exchange, this.#options.timeoutMs))[0];
    } catch (error) {
      await connection?.close();
      this.#useNextSeed();
      const message = `${address}: ${String(error)}`;
      throw new CommandError('CONNECTION_FAILED', message, connection !== undefined);
    }
  }

  async #connect(address: string): Promise<RawClient> {
    const { connect, password, timeoutMs } = this.#options;
    const connection = await (connect?.(address) ?? RawClient.connect(address, timeoutMs));
    this.#connections.set(address, connection);
    void connection.closed.then(() => this.#connections.delete(address));
    if (password === undefined) return connection;
    try {
      const reply = await within('AUTH', connection.command('AUTH', password), timeoutMs);
      if (reply.type === 'error') throw new Error(reply.value);
    } catch (error) {
      await connection.close();
      throw error;
    }
    return connection;
  }

  #followRedirect({ value }: { readonly value: string }): boolean {
    const target = /^MOVED \d+ (.*)$/.exec(value)?.[1];
    this.#address = target ?? this.#address;
    return target !== undefined;
  }

  #useNextSeed(): void {
    const { seeds } = this.#options;
    this.#seedIndex += 1;
    this.#address = seeds[this.#seedIndex % seeds.length] ?? '';
  }
}
