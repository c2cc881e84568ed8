import type { Clock, Logger } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import { type Authenticate, Authenticator, type LoginVerifier } from '../session/authenticator.ts';

/** The options of `createProxyServer` for logins that the application verifies. */
export interface LoginOptions<Data = unknown> {
  /**
   * Verifies the credentials of AUTH and HELLO, and decides what the client may do. With it, every client has to log
   * in. `password` and ACL users with a password keep working, and are tried first. Without `upstream`, it requires
   * `controlPassword`. Default: none.
   */
  authenticate?: Authenticate<Data> | undefined;
  /** Maximum time of a login, including its wait for a free slot, in milliseconds. Default: 5000. */
  authenticateTimeoutMs?: number | undefined;
  /** Maximum number of concurrent calls of `authenticate`. Further logins wait. Default: 128. */
  authenticateConcurrency?: number | undefined;
  /**
   * The number of colon-terminated segments in every prefix of a grant: 1 for `"acme:"`, 2 for `"tenant:acme:"`. It is
   * fixed so that one tenant's prefix can never start with another's. Default: 1.
   */
  prefixSegments?: number | undefined;
}

export interface ResolvedLoginOptions {
  readonly hasAuthenticate: boolean;
  /** Set if `hasAuthenticate` is. Each thread has its own instance. */
  readonly authenticator: LoginVerifier | null;
  readonly prefixSegments: number;
}

/** @throws ProxyError INVALID_OPTION. */
export function resolveLoginOptions<Data>(
  input: LoginOptions<Data>,
  parts: { readonly threads: number; readonly clock: Clock; readonly logger: Logger },
): ResolvedLoginOptions {
  const { authenticate, prefixSegments = 1 } = input;
  const { authenticateTimeoutMs = 5000, authenticateConcurrency = 128 } = input;
  const numbers = { authenticateTimeoutMs, authenticateConcurrency, prefixSegments };
  for (const [name, value] of Object.entries(numbers)) {
    if (Number.isInteger(value) && value >= 1 && value < 2 ** 31) continue;
    throw new ProxyError('INVALID_OPTION', `${name}: expected a positive 32-bit integer`);
  }
  if (authenticate === undefined)
    return { hasAuthenticate: false, authenticator: null, prefixSegments };
  if (typeof authenticate !== 'function') {
    throw new ProxyError('INVALID_OPTION', 'authenticate: expected a function');
  }
  const authenticator = new Authenticator(authenticate, { ...parts, ...numbers });
  return { hasAuthenticate: true, authenticator, prefixSegments };
}
