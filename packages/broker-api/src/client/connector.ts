import { Socket } from 'node:net';
import type { TlsContext } from '@undermoon/runtime/node';
import { buildConnector } from 'undici';

/**
 * Creates the `connect` option of an undici `Agent`. Each `https` connection uses the certificates that are current.
 * It uses HTTP/1.1, where a timeout closes the connection. HTTP/2 would send the retry over the same dead one.
 */
export function createConnector(tls: TlsContext, timeoutMs: number): buildConnector.connector {
  const connectPlaintext = buildConnector({ timeout: timeoutMs });
  return (target, callback) => {
    if (target.protocol !== 'https:') return connectPlaintext(target, callback);
    const { servername, port: _port, ...options } = tls.connectOptions;
    // No session is resumed, because that would skip verification after the CA has changed.
    const connect = buildConnector({
      ...options,
      timeout: timeoutMs,
      maxCachedSessions: 0,
      allowH2: false,
    });
    return connect(servername === undefined ? target : { ...target, servername }, callback);
  };
}

/** Wraps a connector, so that `sockets` has the sockets that are still connecting. */
export function trackConnecting(
  connect: buildConnector.connector,
  sockets: Set<Socket>,
): buildConnector.connector {
  return (target, callback) => {
    // It returns its socket, although its type does not say so.
    const start: (...args: Parameters<typeof connect>) => unknown = connect;
    const socket = start(target, (...result) => {
      if (socket instanceof Socket) sockets.delete(socket);
      callback(...result);
    });
    if (socket instanceof Socket) sockets.add(socket);
  };
}
