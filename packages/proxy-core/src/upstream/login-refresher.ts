import type { RedisCredentials } from '@undermoon/resp/node';
import { type CancelTimer, findUnknownOption, getErrorMessage } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { UpstreamCredentials } from '../options/upstream-option.ts';

const CALL_TIMEOUT_MS = 10_000;
const DEFAULT_INTERVAL_MS = 60_000;
/** The shortest time between two calls, and the delay after a failure. */
const INTERVAL_MS_MIN = 1000;
const INTERVAL_MS_MAX = 3_600_000;

/** Keeps `upstreamLogin` current by calling `upstreamCredentials` ahead of time, so that no connection waits for it. */
export class LoginRefresher {
  onChange: (login: RedisCredentials) => void = () => undefined;
  readonly #options: ProxyOptions;
  /** Aborts the latest call of the callback. `null` before the first call and after `stop`. */
  #call: AbortController | null = null;
  /** Cancels the next refresh. */
  #cancelTimer: CancelTimer | null = null;

  constructor(options: ProxyOptions) {
    this.#options = options;
  }

  /**
   * Fetches the first login. Does nothing without a callback.
   * @throws ProxyError UPSTREAM_UNAVAILABLE, or CLOSED after `stop`.
   */
  async start(): Promise<void> {
    await this.#refresh().catch((cause: unknown) => {
      const text = `upstreamCredentials failed: ${getErrorMessage(cause)}`;
      throw new ProxyError(this.#call ? 'UPSTREAM_UNAVAILABLE' : 'CLOSED', text, { cause });
    });
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#call?.abort(new Error('the proxy was closed'));
    this.#call = null;
  }

  async #refresh(): Promise<void> {
    const { upstreamCredentials, upstreamLogin: login, backendUsername, clock } = this.#options;
    if (!upstreamCredentials || !login) return;
    const call = (this.#call = new AbortController());
    const { signal } = call;
    const cancel = clock.after(CALL_TIMEOUT_MS, () => call.abort(new Error('it timed out')));
    const result = await new Promise<UpstreamCredentials>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(new Error(getErrorMessage(signal.reason))));
      Promise.resolve(upstreamCredentials({ signal })).then(resolve, reject);
    }).finally(cancel);
    signal.throwIfAborted();
    if (!isValid(result)) throw new Error('expected { password, username?, expiresAt? }');
    const { username = backendUsername, password, expiresAt } = result;
    // Refreshing at half of the remaining lifetime leaves time for retries.
    this.#schedule(expiresAt === undefined ? DEFAULT_INTERVAL_MS : (expiresAt - clock.now()) / 2);
    if (username === login.username && password === login.password) return;
    // The login is updated in place, because this thread's connections share the object.
    this.onChange(Object.assign(login, { username, password }));
  }

  #schedule(delayMs: number): void {
    const { clock, logger } = this.#options;
    const limitedMs = Math.min(Math.max(delayMs, INTERVAL_MS_MIN), INTERVAL_MS_MAX);
    this.#cancelTimer = clock.after(limitedMs, () => {
      this.#refresh().catch((error: unknown) => {
        // The proxy has stopped.
        if (this.#call === null) return;
        logger.warn({ error: getErrorMessage(error) }, 'upstreamCredentials failed; retrying');
        this.#schedule(0);
      });
    });
  }
}

function isValid(result: UpstreamCredentials): boolean {
  if (findUnknownOption(result, ['username', 'password', 'expiresAt']) !== null) return false;
  const { username = '', password, expiresAt = 0 } = result;
  return typeof username === 'string' && typeof password === 'string' && Number.isFinite(expiresAt);
}
