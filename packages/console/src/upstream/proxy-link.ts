import type { Duplex } from 'node:stream';

import { getReplyText } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import type { Outcome } from '@undermoon/runtime';

/**
 * The time limit of a query. It is longer than the proxy waits for a server, and shorter than the page waits for a
 * response.
 */
const TIMEOUT_MS = 7000;
const GRANT = { user: 'console', rules: '%R~* +umctl' };

/** The part of a `ProxyServer` that the console uses. */
export interface ObservedProxy {
  readonly url: string;
  /** Serves a client, which a grant logs in. */
  handle(
    stream: Duplex,
    options: { address: string; grant?: { user: string; rules: string } },
  ): void;
}

/** An in-process connection. It takes one query at a time. */
export class ProxyLink {
  readonly #proxy: ObservedProxy;
  readonly #isAnonymous: boolean;
  #client: RedisControlClient | null = null;

  /** @param isAnonymous Limits each query to the rights of a new client that has not logged in. */
  constructor(proxy: ObservedProxy, isAnonymous: boolean) {
    this.#proxy = proxy;
    this.#isAnonymous = isAnonymous;
  }

  /** Sends a subcommand of UMCTL, and rejects unless the reply is valid. */
  async query<T>(args: readonly string[], parse: (text: string) => Outcome<T, string>): Promise<T> {
    const login = { address: 'console', ...(!this.#isAnonymous && { grant: GRANT }) };
    this.#client ??= new RedisControlClient({
      address: 'proxy',
      serve: (stream) => this.#proxy.handle(stream, login),
      connectTimeoutMs: TIMEOUT_MS,
      commandTimeoutMs: TIMEOUT_MS,
    });
    const reply = await this.#client.call(['UMCTL', ...args]);
    // An open connection would stay logged in after ACL SETUSER has set a password.
    if (this.#isAnonymous) this.close();
    if (this.#isAnonymous && !reply.ok && /^NO(?:AUTH|PERM)\b/.test(reply.message)) {
      throw new Error(
        'Key names are hidden, because clients must log in to see them. Start the console with a token (UNDERMOON_CONSOLE_TOKEN).',
      );
    }
    if (!reply.ok) throw new Error(`UMCTL ${args[0]} failed: ${reply.message}.`);
    const parsed = parse(getReplyText(reply.value) ?? '');
    if (!parsed.ok) throw new Error(parsed.message);
    return parsed.value;
  }

  /** Fails the query in flight. The next one reconnects. */
  close(): void {
    this.#client?.destroy();
    this.#client = null;
  }
}
