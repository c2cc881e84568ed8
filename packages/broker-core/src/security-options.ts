import type { Logger, TlsOptions } from '@undermoon/runtime';
import {
  isLoopbackHost,
  loadControlPassword,
  Secret,
  TlsContext,
  type SecretSource,
} from '@undermoon/runtime/node';
import type { Authorize } from './authorize.ts';
import { BrokerError } from './errors.ts';

/** The credentials and certificates of a broker. Files are reloaded when they change. */
export interface SecurityOptions {
  /**
   * The bootstrap token, which has the role `admin`. With it, every request but the health checks and the API page
   * needs a token. All brokers of a deployment need the same one. Without `token` or `authorize`, `address` must be on
   * loopback and `handler` rejects requests.
   */
  readonly token?: SecretSource | null | undefined;
  /**
   * Identifies callers by the application's own means, such as a session cookie. It is called for every request that
   * needs a role and has no broker token, and again with each heartbeat of an event stream.
   */
  readonly authorize?: Authorize | undefined;
  /** The `controlPassword` of the proxies, if they have one. */
  readonly controlPassword?: SecretSource | null | undefined;
  /**
   * Supports undermoon 0.6.2 coordinators, which cannot send a token: the routes that they use need none, and `token`
   * may be unset on any address. Defaults to `false`.
   */
  readonly allowUnauthenticatedControl?: boolean | undefined;
  /** TLS for the listener, and for connections to other brokers and to proxies. Disabled by default. */
  readonly tls?: TlsOptions | undefined;
}

/** `SecurityOptions` with their files loaded. */
export interface ResolvedSecurityOptions {
  readonly token: Secret | null;
  readonly authorize: Authorize | null;
  readonly controlPassword: Secret | null;
  readonly allowUnauthenticatedControl: boolean;
  readonly tls: TlsContext;
  readonly tlsOptions: TlsOptions | undefined;
}

/** Loads the files and applies protected mode. Throws INVALID_OPTION with the fix in its message. */
export function resolveSecurityOptions(
  options: SecurityOptions & { readonly address?: string },
  host: string,
  logger: Logger,
): ResolvedSecurityOptions {
  const { token = null, controlPassword = null, allowUnauthenticatedControl = false } = options;
  const { authorize = null } = options;
  if (authorize !== null && typeof authorize !== 'function') {
    throw new BrokerError('INVALID_OPTION', 'authorize: expected a function');
  }
  if (token === '') throw new BrokerError('INVALID_OPTION', 'token: must not be empty');
  if (
    token === null &&
    authorize === null &&
    !allowUnauthenticatedControl &&
    !isLoopbackHost(host)
  ) {
    throw new BrokerError(
      'INVALID_OPTION',
      `refusing to listen on ${host} without a token, because anyone who can connect could delete or take over every cluster. ` +
        'Set token_file or UNDERMOON_TOKEN (for example to the output of "openssl rand -hex 32"), or listen on 127.0.0.1. ' +
        'For undermoon 0.6 coordinators on a trusted network, set allow_unauthenticated_control',
    );
  }
  if (allowUnauthenticatedControl) {
    logger.warn(
      {},
      'allow_unauthenticated_control is set; anyone who can connect can cause failovers',
    );
  }
  try {
    const tls = new TlsContext(options.tls, logger);
    if (options.address !== undefined) tls.checkCanAccept();
    return {
      token: token === null ? null : new Secret(token, logger),
      controlPassword:
        controlPassword === null ? null : loadControlPassword(controlPassword, logger),
      authorize,
      allowUnauthenticatedControl,
      tls,
      tlsOptions: options.tls,
    };
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    throw new BrokerError('INVALID_OPTION', cause.message, { cause });
  }
}
