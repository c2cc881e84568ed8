import type { Duplex } from 'node:stream';
import { RedisControlClient } from '@undermoon/resp/node';

/**
 * Creates a client of a proxy in this process. It needs neither TLS nor timeouts, because that proxy has its own. The
 * caller limits the commands in flight.
 */
export function createInProcessClient(serve: (stream: Duplex) => void): RedisControlClient {
  const limits = { connectTimeoutMs: Infinity, commandTimeoutMs: Infinity, pendingMax: Infinity };
  return new RedisControlClient({ address: 'proxy', serve, ...limits });
}
