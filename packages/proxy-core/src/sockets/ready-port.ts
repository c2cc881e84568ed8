import { getAddressHost, type NodeAddress, getAddressPort } from '@undermoon/cluster-meta';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import { createPublicServer, toListenHost } from '@undermoon/runtime/node';

const POLL_INTERVAL_MS = 250;

/**
 * A port for readiness probes, which listens only while `isReady` returns `true`. The kernel accepts connections for a
 * process that hangs, so only the response to an HTTP request shows that the event loop runs.
 */
export class ReadyPort {
  readonly #server = createPublicServer((_, response) => {
    response.writeHead(200, { connection: 'close' }).end('ready\n');
  });
  readonly #options: ReadyPortOptions;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(options: ReadyPortOptions) {
    this.#options = options;
    // Every poll tries to listen again, so an error is logged only if it differs from the last one.
    let reason = '';
    this.#server.on('error', ({ message }) => {
      if (message !== reason)
        options.logger.error({ error: message }, 'cannot listen on ready_address');
      reason = message;
    });
  }

  start(): void {
    this.#poll();
  }

  stop(): void {
    this.#cancelTimer();
    this.#server.close().closeAllConnections();
  }

  #poll(): void {
    const { address, clock, isReady } = this.#options;
    if (isReady() !== this.#server.listening) {
      if (this.#server.listening) this.#server.close().closeAllConnections();
      else this.#server.listen(getAddressPort(address), toListenHost(getAddressHost(address)));
    }
    this.#cancelTimer = clock.after(POLL_INTERVAL_MS, () => this.#poll());
  }
}

interface ReadyPortOptions {
  readonly address: NodeAddress;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isReady: () => boolean;
}
