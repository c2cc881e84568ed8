import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';

/** A round-robin TCP load balancer that tries the next backend if one refuses the connection. */
export class LoadBalancer {
  /** The `host:port` of each backend. */
  backends: readonly string[] = [];
  readonly #server = createServer({ noDelay: true }, (socket) => void this.#forward(socket));
  #next = 0;

  /** Listens, by default on a free port, and returns its `host:port`. */
  async listen(port = 0): Promise<string> {
    await once(this.#server.listen(port, '127.0.0.1').unref(), 'listening');
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
  }

  async #forward(client: Socket): Promise<void> {
    client.on('error', () => undefined);
    const first = this.#next++ % this.backends.length;
    for (const address of [...this.backends.slice(first), ...this.backends.slice(0, first)]) {
      const [host, port] = address.split(':');
      const backend = connect({ host, port: Number(port), noDelay: true });
      if ((await once(backend, 'connect').catch(() => null)) === null) continue;
      pipeline(client, backend, client, () => undefined);
      return;
    }
    client.destroy();
  }
}
