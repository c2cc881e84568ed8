import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { isInstance } from '../realms.ts';
import type { Logger } from '../logger.ts';
import { createPublicServer } from './admission.ts';
import { invalidOption } from '../invalid-option.ts';
import { toListenHost } from './listen-host.ts';

// Longer than the usual scrape intervals, so that Prometheus keeps its connection.
const IDLE_TIMEOUT_MS = 90_000;

/** An open HTTP port. */
export interface HttpEndpoint {
  /** The `host:port` with the bound port. */
  readonly address: string;
  /** Closes the port and all connections. Idempotent. */
  close(): Promise<void>;
}

/**
 * Serves HTTP on `host:port`, with the limits of `createPublicServer`. Rejects with INVALID_OPTION or LISTEN_FAILED,
 * and names `setting` as the source of the address.
 */
export async function serveHttp(
  options: { readonly address: string; readonly setting: string; readonly logger: Logger },
  handle: RequestListener,
): Promise<HttpEndpoint> {
  const { address, setting, logger } = options;
  const [, host, port] = /^(.+):(\d{1,5})$/.exec(address) ?? [];
  if (host === undefined || Number(port) > 65_535) {
    throw invalidOption(`${setting}: ${JSON.stringify(address)} is not "host:port"`);
  }
  const server = createPublicServer(handle);
  server.keepAliveTimeout = IDLE_TIMEOUT_MS;
  server.timeout = IDLE_TIMEOUT_MS;
  try {
    await once(server.listen(Number(port), toListenHost(host)), 'listening');
  } catch (cause) {
    const reason = isInstance(cause, Error) && 'code' in cause ? cause.code : cause;
    const message = `cannot listen on ${address} (${setting}): ${String(reason)}`;
    throw Object.assign(new Error(message, { cause }), { code: 'LISTEN_FAILED' });
  }
  server.on('error', (error) =>
    logger.warn({ error, address }, 'failed to accept an HTTP connection'),
  );
  const bound = server.address();
  return {
    address: typeof bound === 'object' && bound !== null ? `${host}:${bound.port}` : address,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
