import net from 'node:net';
import { getAddressHost, type NodeAddress, getAddressPort } from '@undermoon/cluster-meta';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';

const POLL_INTERVAL_MS = 250;

/**
 * A port for TCP readiness probes. It listens only while `isReady` returns `true`, and closes each connection
 * immediately.
 */
export class ReadyPort {
  readonly #server = net.createServer((socket) => socket.destroy());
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
    this.#server.close();
  }

  #poll(): void {
    const { address, clock, isReady } = this.#options;
    if (isReady() !== this.#server.listening) {
      if (this.#server.listening) this.#server.close();
      else this.#server.listen({ host: getAddressHost(address), port: getAddressPort(address) });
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
