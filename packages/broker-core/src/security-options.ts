import { getAddressHost } from '@undermoon/cluster-meta';
import { type Logger, type OptionValues, type TlsOptions, isInstance } from '@undermoon/runtime';
import { isLoopbackHost, loadControlPassword, Secret, TlsContext } from '@undermoon/runtime/node';
import type { Authorize } from './authorize.ts';
import { BrokerError } from './errors.ts';
import type { BROKER_OPTIONS } from './option-table.ts';

/** The authorization callback and the certificates of a broker. Files are reloaded when they change. */
export interface SecurityOptions {
  /**
   * Identifies callers by the application's own means, such as a session cookie. It is called for every request that
   * needs a role and has no broker token, and again with each heartbeat of an event stream.
   */
  readonly authorize?: Authorize | undefined;
  /** TLS for the listener, and for connections to other brokers and to proxies. Disabled by default. */
  readonly tls?: TlsOptions | undefined;
}

/** `SecurityOptions` and the secrets, with their files loaded. */
export interface ResolvedSecurityOptions {
  readonly token: Secret | null;
  readonly authorize: Authorize | null;
  readonly controlPassword: Secret | null;
  readonly tls: TlsContext;
  readonly tlsOptions: TlsOptions | undefined;
}

/** Loads the files and applies protected mode. Throws INVALID_OPTION with the fix in its message. */
export function resolveSecurityOptions(
  options: SecurityOptions & { readonly address?: string | undefined },
  values: OptionValues<typeof BROKER_OPTIONS>,
  logger: Logger,
): ResolvedSecurityOptions {
  const { token, controlPassword, allowUnauthenticatedControl } = values;
  const host = getAddressHost(values.address);
  const { authorize = null } = options;
  if (authorize !== null && typeof authorize !== 'function') {
    throw new BrokerError('INVALID_OPTION', 'authorize: expected a function');
  }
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
      tls,
      tlsOptions: options.tls,
    };
  } catch (cause) {
    if (!isInstance(cause, Error)) throw cause;
    throw new BrokerError('INVALID_OPTION', cause.message, { cause });
  }
}
