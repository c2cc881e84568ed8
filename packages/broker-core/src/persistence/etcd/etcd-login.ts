import { getOrCreate } from '@undermoon/runtime';
import { InvalidTokenError, LoginsDisabledError, TransientError } from './etcd-errors.ts';

/** Keeps the token of an etcd user, and replaces it whenever etcd rejects it. */
export class EtcdLogin {
  readonly #fetchToken: (endpoint: string) => Promise<string>;
  /** By endpoint. Requests share a login, because it costs etcd a bcrypt hash, but none waits for another member. */
  readonly #pending = new Map<string, Promise<string>>();
  /** `null` if a login is due, and empty if etcd has no logins. */
  #token: string | null = null;

  constructor(fetchToken: (endpoint: string) => Promise<string>) {
    this.#fetchToken = fetchToken;
  }

  /** True if etcd has replied that it has no logins. */
  get isDisabled(): boolean {
    return this.#token === '';
  }

  /** Calls `send` with a token, and once more with a new one if etcd rejects it. Logs in at `endpoint`. */
  async run<T>(endpoint: string, send: (token: string) => Promise<T>): Promise<T> {
    for (let isRetry = false; ; isRetry = true) {
      const token =
        this.#token ?? (await getOrCreate(this.#pending, endpoint, () => this.#logIn(endpoint)));
      try {
        return await send(token);
      } catch (error) {
        if (!(error instanceof InvalidTokenError)) throw error;
        // Another request may have replaced it already.
        if (this.#token === token) this.#token = null;
        // An administrator's script changes several users and roles in a row.
        if (isRetry) throw new TransientError(error.message);
      }
    }
  }

  async #logIn(endpoint: string): Promise<string> {
    try {
      this.#token = await this.#fetchToken(endpoint);
    } catch (error) {
      if (error instanceof InvalidTokenError) throw new TransientError(error.message);
      // As etcd's own client does, so that logins can be enabled after the brokers have got their password.
      if (!(error instanceof LoginsDisabledError)) throw error;
      this.#token = '';
    } finally {
      this.#pending.delete(endpoint);
    }
    return this.#token;
  }
}
