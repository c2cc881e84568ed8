import type { TlsContext } from '@undermoon/runtime/node';
import { buildConnector } from 'undici';
import { getErrorCode } from '@undermoon/runtime';

/** Creates the `connect` option of an undici `Agent`. Each `https` connection uses the certificates that are current. */
export function createConnector(tls: TlsContext, timeoutMs: number): buildConnector.connector {
  const connectPlaintext = buildConnector({ timeout: timeoutMs });
  return (target, callback) => {
    if (target.protocol !== 'https:') return connectPlaintext(target, callback);
    const { servername, port: _port, ...options } = tls.connectOptions;
    // No session is resumed, because that would skip verification after the CA has changed.
    const connect = buildConnector({ ...options, timeout: timeoutMs, maxCachedSessions: 0 });
    return connect(servername === undefined ? target : { ...target, servername }, callback);
  };
}

const CONNECT_FAILURES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
]);

/** Checks whether an error of undici means that no connection was established, so that the request was not sent. */
export function isConnectFailure(error: unknown): boolean {
  return CONNECT_FAILURES.has(getErrorCode(error));
}

/** Returns the base URL of a broker. An address without a scheme uses TLS in the modes `prefer` and `require`. */
export function toBrokerUrl(address: string, tls: TlsContext): string {
  if (address.includes('://')) return address;
  return `${tls.peerOptions === null ? 'http' : 'https'}://${address}`;
}
