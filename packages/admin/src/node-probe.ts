import type { ConnectionOptions } from 'node:tls';

import {
  getControlTarget,
  parseProxyReport,
  type NodeAddress,
  type ProxyReport,
} from '@undermoon/cluster-meta';
import { getReplyText, parseInfo, type RespValue } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlResult,
  type RedisControlClientOptions,
  type RedisCredentials,
} from '@undermoon/resp/node';
import { err, explainTlsError, ok } from '@undermoon/runtime';

const PROBE_TIMEOUT_MS = 1000;
// Error codes that indicate a missing or wrong password.
const AUTH_ERROR = /^(?:NOAUTH|WRONGPASS)\b/;
// Probes only send commands with small replies.
const REPLY_BYTES_MAX = 1024 * 1024;
const LIMITS = {
  connectTimeoutMs: PROBE_TIMEOUT_MS,
  commandTimeoutMs: PROBE_TIMEOUT_MS,
  replyBytesMax: REPLY_BYTES_MAX,
};
const TLS_REQUIRED = 'the server accepts only TLS; set tls_ca_file';

/** The user name and password for a proxy or a Redis server. */
export type Credentials = RedisCredentials;

/** The login and the TLS options for one kind of server. */
export interface NodeAccess {
  readonly credentials: Credentials | null;
  readonly tls: ConnectionOptions | null;
  /** Connects to the control port that belongs to each address, which must be a proxy's. Default: false. */
  readonly usesControlPort?: boolean;
  /** This machine may have no route to the servers, so `relay` is tried after any failure. Default: false. */
  readonly isRemote?: boolean;
  /** Obtains the reply to a command that the server rejects for lack of a login or that a firewall drops, or `null` if it cannot. */
  readonly relay?: (address: NodeAddress, command: string) => Promise<RespValue | null>;
  /** Called when an established connection is lost. */
  readonly onDown?: () => void;
}

const PLAINTEXT: NodeAccess = { credentials: null, tls: null };

/** Returns the client options that say where to connect and how to log in. */
export function getConnectOptions(
  address: string,
  { credentials, tls, usesControlPort = false, onDown }: NodeAccess,
): Omit<RedisControlClientOptions, 'connectTimeoutMs' | 'commandTimeoutMs'> {
  const target = usesControlPort ? getControlTarget(address, credentials !== null) : { address };
  // A server without a password rejects AUTH but serves commands. A wrong password shows in the next reply.
  return { ...target, credentials, tls, isAuthOptional: true, onDown };
}

/** Returns the cause and the fix if a connection to a Redis server seems to have failed because of TLS, or else `null`. */
export function explainServerTlsFailure(message: string, { tls }: NodeAccess): string | null {
  if (tls !== null) return explainTlsError(message);
  // That is all that a Redis server with TLS does with plaintext.
  if (!message.includes('ECONNRESET')) return null;
  return `${message}. If the cluster's Redis servers use TLS, pass --backend-tls`;
}

/** Queries one proxy or Redis server over a single connection, and reconnects if it breaks. */
export class NodeProbe {
  readonly #address: NodeAddress;
  readonly #access: NodeAccess;
  #client: RedisControlClient | null = null;
  #requiresAuth = false;
  #tlsProblem: string | null = null;
  #failure: string | null = null;
  #hasTimedOut = false;
  #isAtMaxClients = false;

  constructor(address: NodeAddress, access: NodeAccess = PLAINTEXT) {
    this.#address = address;
    this.#access = access;
  }

  /** True if the last reply was an authentication error. */
  get requiresAuth(): boolean {
    return this.#requiresAuth;
  }

  /** Why the last command got no reply, or `null` if it got one. */
  get failure(): string | null {
    return this.#failure;
  }

  /** True if the last command was sent but got no reply in time. */
  get hasTimedOut(): boolean {
    return this.#hasTimedOut;
  }

  /** True if the last command failed because the server accepts no more connections. */
  get isAtMaxClients(): boolean {
    return this.#isAtMaxClients;
  }

  /** The cause and the fix if the last command failed because of TLS, otherwise `null`. */
  get tlsProblem(): string | null {
    return this.#tlsProblem;
  }

  /** Checks whether a proxy replies at all, even with an error. */
  async isReachable(): Promise<boolean> {
    // A PING without a login would count as a client error in the proxy's metrics.
    return isReply(await this.query('UMCTL', 'GETEPOCH'));
  }

  /** Sends a command and returns its reply as text, or `null` if there is no reply or it is not text. */
  async queryText(...args: readonly string[]): Promise<string | null> {
    const reply = await this.query(...args);
    return reply.ok ? getReplyText(reply.value) : null;
  }

  /** Sends a command and returns its integer reply, or `null` for any other outcome. */
  async queryInteger(...args: readonly string[]): Promise<number | null> {
    const reply = await this.query(...args);
    return reply.ok && reply.value.type === 'integer' ? Number(reply.value.value) : null;
  }

  /** Sends a command and parses the `name:value` lines of its reply. Returns `null` if there is no text reply. */
  async queryFields(...args: readonly string[]): Promise<ReadonlyMap<string, string> | null> {
    const text = await this.queryText(...args);
    return text === null ? null : parseInfo(text);
  }

  /** Sends `UMCTL REPORT`. Returns `null` without a valid reply, as from a proxy of undermoon 0.6. */
  async queryReport(): Promise<ProxyReport | null> {
    const report = parseProxyReport((await this.queryText('UMCTL', 'REPORT')) ?? '');
    if (!report.ok) return null;
    // A proxy without a client password replies to anyone, but names users only to the broker.
    if (!report.value.recent?.some(({ type, user }) => type !== 'all' && user === ''))
      return report.value;
    const relayed = await this.#access.relay?.(this.#address, 'UMCTL REPORT');
    const named = parseProxyReport((relayed && getReplyText(relayed)) ?? '');
    return named.ok ? named.value : report.value;
  }

  /** Closes the connection. */
  close(): void {
    this.#client?.destroy();
    this.#client = null;
  }

  /** Sends a command. An error reply is a failure with the code `ERROR_REPLY`. */
  async query(...args: readonly string[]): Promise<ControlResult> {
    this.#client ??= this.#createClient(this.#access);
    const result = await this.#client.call(args);
    const error = await this.#findError(result);
    this.#isAtMaxClients = error.startsWith('ERR max number of clients');
    this.#tlsProblem = error.startsWith('ERR TLS required') ? TLS_REQUIRED : null;
    if (!result.ok && !isReply(result) && this.#access.tls !== null) {
      this.#tlsProblem = explainTlsError(result.message);
    }
    this.#failure = result.ok || isReply(result) ? null : (this.#tlsProblem ?? result.message);
    this.#hasTimedOut = !result.ok && result.code === 'COMMAND_TIMEOUT';
    const mayBeFirewalled =
      !result.ok && (result.code === 'CONNECT_TIMEOUT' || this.#access.isRemote === true);
    if (!isReply(result) && !mayBeFirewalled) return result;
    const isDenied = !result.ok && AUTH_ERROR.test(result.message);
    const relayed =
      isDenied || mayBeFirewalled
        ? ((await this.#access.relay?.(this.#address, args.join(' '))) ?? null)
        : null;
    this.#requiresAuth = isDenied && relayed === null;
    if (relayed === null) return result;
    this.#failure = null;
    return relayed.type === 'error' ? err('ERROR_REPLY', relayed.value) : ok(relayed);
  }

  #createClient(access: NodeAccess): RedisControlClient {
    return new RedisControlClient({ ...getConnectOptions(this.#address, access), ...LIMITS });
  }

  /** Returns the server's error reply, or an empty string if there is none. */
  async #findError(result: ControlResult): Promise<string> {
    if (result.ok) return '';
    if (isReply(result)) return result.message;
    // A server that is full or requires TLS sends one error and disconnects. That error may have answered another command.
    const isDisconnected = result.code === 'CONNECTION_LOST' || result.code === 'NOT_CONNECTED';
    if (!isDisconnected || this.#client === null || this.#access.tls !== null) return '';
    const client = this.#createClient({ ...this.#access, credentials: null });
    const reply = await client.call(['PING']);
    client.destroy();
    return reply.ok ? '' : reply.message;
  }
}

/** Runs a callback with a probe, and closes the probe afterwards. */
export async function withProbe<T>(
  address: NodeAddress,
  access: NodeAccess | null,
  callback: (probe: NodeProbe) => Promise<T>,
): Promise<T> {
  const probe = new NodeProbe(address, access ?? PLAINTEXT);
  try {
    return await callback(probe);
  } finally {
    probe.close();
  }
}

/** Checks whether the server has replied, even with an error. */
function isReply(result: ControlResult): boolean {
  return result.ok || result.code === 'ERROR_REPLY';
}
