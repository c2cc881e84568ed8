import { findUnknownOption, isInstance, type TlsOptions } from '@undermoon/runtime';
import { TlsContext } from '@undermoon/runtime/node';

import { AdminError } from './errors.ts';
import type { Credentials, NodeAccess } from './node-probe.ts';

/** Credentials for the servers of a cluster. Omit those that need none. */
export interface ClusterCredentials {
  /** The user `undermoon` with the proxies' `control_password`. */
  readonly proxies?: Credentials | null | undefined;
  /** For the Redis servers. */
  readonly servers?: Credentials | null | undefined;
}

/** The logins and certificates for connections to a cluster. */
export interface AccessOptions {
  readonly credentials?: ClusterCredentials | undefined;
  /** The CA and the client certificate. Its mode applies to proxies, and to brokers whose URL has no scheme. */
  readonly tls?: TlsOptions | undefined;
  /** Connects to the Redis servers with TLS, like the proxies' `backend_tls`. Default: false. */
  readonly backendTls?: boolean | undefined;
}

/** `AccessOptions` with the certificates loaded. */
export interface ClusterAccess {
  readonly tls: TlsContext;
  readonly proxies: NodeAccess;
  readonly servers: NodeAccess;
}

const LOGIN_NAMES = Object.keys({ username: 0, password: 0 } satisfies Record<
  keyof Credentials,
  0
>);

/**
 * Loads the certificates.
 * @throws AdminError INVALID_OPTION for an unknown name in `credentials` or `tls`, or INVALID_ARGUMENT if a certificate file is unusable
 */
export function createClusterAccess(options: AccessOptions = {}): ClusterAccess {
  const { proxies = null, servers = null } = options.credentials ?? {};
  const unknown =
    findUnknownOption(options.credentials ?? {}, ['proxies', 'servers'], 'credentials') ??
    findUnknownOption(proxies ?? {}, LOGIN_NAMES, 'credentials.proxies') ??
    findUnknownOption(servers ?? {}, LOGIN_NAMES, 'credentials.servers');
  if (unknown !== null) throw new AdminError('INVALID_OPTION', unknown);
  const tls = loadCertificates(options.tls);
  return {
    tls,
    proxies: { credentials: proxies, tls: tls.peerOptions, usesControlPort: true },
    servers: { credentials: servers, tls: options.backendTls === true ? tls.connectOptions : null },
  };
}

function loadCertificates(options: TlsOptions | undefined): TlsContext {
  try {
    return new TlsContext(options);
  } catch (cause) {
    if (!isInstance(cause, Error)) throw cause;
    if (cause.message.startsWith('unknown option'))
      throw new AdminError('INVALID_OPTION', cause.message);
    throw new AdminError('INVALID_ARGUMENT', `tls: ${cause.message}`, { cause });
  }
}
