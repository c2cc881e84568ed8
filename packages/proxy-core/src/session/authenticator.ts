// Runs the application's `authenticate` callback with a timeout and a concurrency limit. The callback accepts a login
// by returning a grant, which describes the client's rights and key prefix.

import { type Clock, err, isInstance, type Logger, type Outcome } from '@undermoon/runtime';
import { type Grant, type ParsedGrant, parseGrant } from '../auth/grant.ts';
import type { ClientInfo } from '../client-info.ts';

/** The credentials of AUTH or HELLO, as `authenticate` receives them. */
export interface Login {
  /** The user name, or "default" if the client sent only a password. It has not been verified. */
  readonly username: string;
  readonly password: string;
  /** Aborted when the login times out or the proxy closes the connection. Pass it on to `fetch`. */
  readonly signal: AbortSignal;
}

/**
 * Verifies a login that none of the proxy's own users matches. It runs on the main thread.
 * @returns A grant, or `null` if the credentials are wrong. If it throws, the client gets `TRYAGAIN`.
 */
export type Authenticate<Data = unknown> = (
  login: Login,
  client: ClientInfo<Data>,
) => Grant<Data> | null | PromiseLike<Grant<Data> | null>;

export type Credentials = Omit<Login, 'signal'>;

/**
 * 'REJECTED': wrong credentials. 'FAILED': the callback threw or timed out. 'INVALID': it returned an invalid grant.
 */
export type LoginResult = Outcome<ParsedGrant, 'REJECTED' | 'FAILED' | 'INVALID'>;

/** An event loop's access to `authenticate`. */
export interface LoginVerifier {
  /**
   * Calls `callback` asynchronously with the result.
   * @returns A function that aborts the login. `callback` is then not called.
   */
  verify(
    login: Credentials,
    client: ClientInfo,
    callback: (result: LoginResult) => void,
  ): () => void;
}

interface AuthenticatorOptions {
  /** The time limit for one login, including its wait in the queue. */
  readonly authenticateTimeoutMs: number;
  readonly authenticateConcurrency: number;
  /** The number of colons that the prefixes in a grant must have. */
  readonly prefixSegments: number;
  readonly threads: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The minimum time between two logged failures, because anyone who can connect may be able to cause them. */
const LOG_INTERVAL_MS = 1000;

/** Runs `authenticate` for all event loops. The queue is bounded because a client has at most one login in flight. */
export class Authenticator<Data> implements LoginVerifier {
  readonly #authenticate: Authenticate<Data>;
  readonly #options: AuthenticatorOptions;
  /** Functions that start the waiting logins, oldest first, by IP address. The addresses take turns. */
  readonly #queues = new Map<string, Set<() => void>>();
  /** Number of logins that have started and not ended. At most `authenticateConcurrency`. */
  #runningCount = 0;
  /** No failure is logged before this time on the monotonic clock. */
  #nextLogMs = -Infinity;

  constructor(authenticate: Authenticate<Data>, options: AuthenticatorOptions) {
    this.#authenticate = authenticate;
    this.#options = options;
  }

  verify(
    login: Credentials,
    client: ClientInfo,
    callback: (result: LoginResult) => void,
  ): () => void {
    const { clock, authenticateTimeoutMs } = this.#options;
    const controller = new AbortController();
    const { signal } = controller;
    const host = client.address.replace(/:\d+$/, '');
    const queue = this.#queues.get(host) ?? new Set();
    let state: 'queued' | 'running' | 'ended' = 'queued';
    // Ends the login once, by its result, its timeout or an abort (`null`), and gives its place to the next one.
    const end = (result: LoginResult | null): void => {
      if (state === 'ended') return;
      if (state === 'running') this.#runningCount--;
      state = 'ended';
      if (queue.delete(start) && queue.size === 0) this.#queues.delete(host);
      cancelTimeout();
      if (result?.ok === false && result.code !== 'REJECTED') this.#log(client, result.message);
      if (result !== null) callback(result);
      this.#startNext();
    };
    const start = (): void => {
      state = 'running';
      this.#runningCount++;
      void this.#run({ ...login, signal }, client).then(end);
    };
    const cancelTimeout = clock.after(authenticateTimeoutMs, () => {
      const message = `authenticate did not finish within ${authenticateTimeoutMs} ms`;
      controller.abort(new DOMException(message, 'TimeoutError'));
      end(err('FAILED', message));
    });
    this.#queues.set(host, queue.add(start));
    this.#startNext();
    return () => {
      controller.abort();
      end(null);
    };
  }

  /**
   * Starts waiting logins up to the concurrency limit. An address that has had its turn moves to the end of the map.
   */
  #startNext(): void {
    for (const [host, queue] of this.#queues) {
      if (this.#runningCount >= this.#options.authenticateConcurrency) return;
      const [start] = queue;
      this.#queues.delete(host);
      if (start === undefined) continue;
      queue.delete(start);
      if (queue.size > 0) this.#queues.set(host, queue);
      start();
    }
  }

  /** Calls `authenticate` and validates its grant. Never rejects, and keeps the password out of error messages. */
  async #run(login: Login, client: ClientInfo): Promise<LoginResult> {
    // The callback may close clients, which must not happen in the middle of their dispatch.
    await Promise.resolve();
    if (login.signal.aborted) return err('FAILED', 'aborted');
    const { password } = login;
    try {
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- all data comes from grants of this type
      const grant = await this.#authenticate(login, client as ClientInfo<Data>);
      if (grant === null || grant === undefined) return err('REJECTED', 'wrong credentials');
      const parsed = parseGrant(grant, this.#options.prefixSegments);
      if (!parsed.ok) return err('INVALID', redact(parsed.message, password));
      return this.#options.threads > 1 ? cloneResult(parsed) : parsed;
    } catch (error) {
      const text = isInstance(error, Error) ? `${error.name}: ${error.message}` : 'not an Error';
      return err('FAILED', `authenticate threw: ${redact(text, password)}`);
    }
  }

  #log(client: ClientInfo, reason: string): void {
    const { clock, logger } = this.#options;
    if (clock.monotonicMs() < this.#nextLogMs) return;
    this.#nextLogMs = clock.monotonicMs() + LOG_INTERVAL_MS;
    logger.error({ client: client.address, reason }, 'failed to verify a login');
  }
}

/**
 * Clones a result as if it were sent to another thread, so that a login does not depend on the thread that serves it.
 */
function cloneResult(result: LoginResult): LoginResult {
  try {
    return structuredClone(result);
  } catch {
    return err('INVALID', 'with several threads, data must support structuredClone');
  }
}

function redact(text: string, password: string): string {
  return password === '' ? text : text.replaceAll(password, '(redacted)');
}
