import { Duplex } from 'node:stream';

import { encodeCommand, getReplyText, ValueDecoder, type RespValue } from '@undermoon/resp';
import type { Outcome } from '@undermoon/runtime';

/** Above the time that a report waits for a server, and below the time that the page waits. */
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
  #stream: Duplex | null = null;
  #settle: ((reply: RespValue | null) => void) | null = null;

  /** @param isAnonymous Limits each query to the rights of a new client that has not logged in. */
  constructor(proxy: ObservedProxy, isAnonymous: boolean) {
    this.#proxy = proxy;
    this.#isAnonymous = isAnonymous;
  }

  /** Sends a subcommand of UMCTL, and rejects unless the reply is valid. */
  async query<T>(args: readonly string[], parse: (text: string) => Outcome<T, string>): Promise<T> {
    this.#stream ??= this.#connect();
    const timer = setTimeout(() => this.close(), TIMEOUT_MS);
    const reply = await new Promise<RespValue | null>((resolve) => {
      this.#settle = resolve;
      this.#stream?.push(encodeCommand(['UMCTL', ...args]));
    });
    clearTimeout(timer);
    // An open connection would stay logged in after ACL SETUSER has set a password.
    if (this.#isAnonymous) this.close();
    if (reply === null) throw new Error(`UMCTL ${args[0]} got no reply.`);
    if (this.#isAnonymous && reply.type === 'error' && /^NO(?:AUTH|PERM)\b/.test(reply.value)) {
      throw new Error(
        'Key names are hidden, because clients must log in to see them. Start the console with a token (UNDERMOON_CONSOLE_TOKEN).',
      );
    }
    if (reply.type === 'error') throw new Error(`UMCTL ${args[0]} failed: ${reply.value}.`);
    const parsed = parse(getReplyText(reply) ?? '');
    if (!parsed.ok) throw new Error(parsed.message);
    return parsed.value;
  }

  /** Fails the query in flight. The next one reconnects. */
  close(): void {
    this.#stream?.destroy();
    this.#stream = null;
    this.#settle?.(null);
  }

  #connect(): Duplex {
    const decoder = new ValueDecoder();
    const stream = new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, done) => {
        decoder.push(chunk);
        const reply = decoder.next();
        if (reply !== undefined) this.#settle?.(reply);
        done();
      },
    });
    const onEnd = (): void => {
      if (this.#stream === stream) this.close();
    };
    stream.on('finish', onEnd).on('close', onEnd);
    this.#proxy.handle(stream, { address: 'console', ...(!this.#isAnonymous && { grant: GRANT }) });
    return stream;
  }
}
