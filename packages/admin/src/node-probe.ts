import type { ConnectionOptions } from 'node:tls';

import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';
import { RedisControlClient, type RedisCredentials } from '@undermoon/resp/node';

const PROBE_TIMEOUT_MS = 1000;
// The first word of the error that a server with a password answers with.
const PASSWORD_ASKED = /^(?:NOAUTH|WRONGPASS)\b/;
// All replies asked for are small.
const REPLY_BYTES_MAX = 1024 * 1024;

/** The user name and password for a proxy or a Redis server. */
export type Credentials = RedisCredentials;

/** Asks one proxy or Redis server, over one connection that is made again when it broke. */
export class NodeProbe {
  readonly #address: NodeAddress;
  readonly #credentials: Credentials | null;
  readonly #tls: ConnectionOptions | null;
  #client: RedisControlClient | null = null;
  #asksPassword = false;
  #failure: string | null = null;

  /** `tls`: how to reach a server that speaks TLS. */
  constructor(
    address: NodeAddress,
    credentials: Credentials | null = null,
    tls: ConnectionOptions | null = null,
  ) {
    this.#address = address;
    this.#credentials = credentials;
    this.#tls = tls;
  }

  /** Whether the last answer was that a password is needed, or another one than was given. */
  get asksPassword(): boolean {
    return this.#asksPassword;
  }

  /** Why the last command got no reply, or `null` if it got one. */
  get failure(): string | null {
    return this.#failure;
  }

  /** Whether somebody answers, if only with an error. */
  async answers(): Promise<boolean> {
    return (await this.askReply('PING')) !== null;
  }

  /** The text of the reply, or null when there is none in time or it is none of text. */
  async ask(...words: readonly string[]): Promise<string | null> {
    const reply = await this.askReply(...words);
    return reply === null ? null : textOf(reply);
  }

  /** A whole number, or null. */
  async askNumber(...words: readonly string[]): Promise<number | null> {
    const reply = await this.askReply(...words);
    return reply?.type === 'integer' ? Number(reply.value) : null;
  }

  /** The `name:value` lines of an INFO reply, or null. */
  async askFields(...words: readonly string[]): Promise<ReadonlyMap<string, string> | null> {
    const text = await this.ask(...words);
    return text === null ? null : fieldsOf(text);
  }

  close(): void {
    this.#client?.destroy();
    this.#client = null;
  }

  /** The reply as it is, errors included; null: there is none in time. */
  async askReply(...words: readonly string[]): Promise<RespValue | null> {
    this.#client ??= new RedisControlClient({
      address: this.#address,
      credentials: this.#credentials,
      // A server without a password rejects AUTH but serves commands. A wrong password shows in the next reply.
      isAuthOptional: true,
      tls: this.#tls,
      connectTimeoutMs: PROBE_TIMEOUT_MS,
      commandTimeoutMs: PROBE_TIMEOUT_MS,
      replyBytesMax: REPLY_BYTES_MAX,
    });
    const result = await this.#client.callRaw(words);
    this.#failure = result.ok ? null : result.message;
    if (!result.ok) return null;
    this.#asksPassword = result.value.type === 'error' && PASSWORD_ASKED.test(result.value.value);
    return result.value;
  }
}

/** Asks a proxy or a Redis server over a connection that is closed afterwards. */
export async function withProbe<T>(
  address: NodeAddress,
  credentials: Credentials | null,
  ask: (probe: NodeProbe) => Promise<T>,
): Promise<T> {
  const probe = new NodeProbe(address, credentials);
  try {
    return await ask(probe);
  } finally {
    probe.close();
  }
}

function fieldsOf(text: string): ReadonlyMap<string, string> {
  const fields = new Map<string, string>();
  for (const line of text.split('\r\n')) {
    const colon = line.indexOf(':');
    if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1));
  }
  return fields;
}
