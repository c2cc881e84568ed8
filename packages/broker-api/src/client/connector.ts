import type { TlsContext } from '@undermoon/runtime/node';
import { buildConnector } from 'undici';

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
