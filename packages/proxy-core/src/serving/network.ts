// Derives from the options how an event loop connects to Redis servers and to other proxies (peers): TLS and logins.
import { TlsContext } from '@undermoon/runtime/node';
import { getErrorMessage } from '@undermoon/runtime';
import { getControlLogins } from '../auth/proxy-logins.ts';
import type { BackendCredentials } from '../backend/backend-handshake.ts';
import { ProxyError } from '../errors.ts';
import type { ProxyOptions } from '../options/options.ts';
import { Connector, type Connectors } from '../sockets/connector.ts';

/** The certificates of one event loop, and the connectors that use them. */
export interface Network extends Connectors {
  readonly tls: TlsContext;
}

/** @throws ProxyError INVALID_OPTION if the TLS options or files are invalid. */
export function createNetwork(options: ProxyOptions): Network {
  const { logger, upstream } = options;
  const tls = createTlsContext(options);
  return {
    tls,
    servers: new Connector({
      tls: options.backendTls || upstream?.usesTls === true ? tls.connectOptions : null,
      socketPath: options.backendSocketPath,
      credentials: getBackendCredentials(options),
      logger,
    }),
    peers: new Connector({
      tls: tls.peerOptions,
      logins: () => getControlLogins(options),
      logger,
      peers: {
        hasControlPassword: options.secrets.control !== null,
        // The peers may then be proxies of undermoon 0.6, which have no control port.
        forwardsToClusterPort: options.allowUnauthenticatedControl,
      },
    }),
  };
}

function createTlsContext({ tls, logger, upstream }: ProxyOptions): TlsContext {
  // Without a certificate, the CA can only be meant for the upstream.
  const mode =
    tls.mode ?? (upstream !== null && tls.certFile === undefined ? 'disabled' : undefined);
  try {
    const context = new TlsContext({ ...tls, mode }, logger);
    // Throws if the mode accepts TLS but there is no certificate.
    context.checkCanAccept();
    return context;
  } catch (cause) {
    const message = getErrorMessage(cause);
    throw new ProxyError('INVALID_OPTION', message, { cause });
  }
}

/** Returns the credentials for the Redis servers, or `null` if they need none. */
function getBackendCredentials(options: ProxyOptions): BackendCredentials | null {
  const { backend } = options.secrets;
  if (backend === null) return options.upstreamLogin;
  return {
    username: options.backendUsername,
    // Each login uses the current content of the password file.
    get password() {
      return backend.current;
    },
  };
}
