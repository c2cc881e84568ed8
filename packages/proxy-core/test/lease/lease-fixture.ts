import { once } from 'node:events';
import net from 'node:net';
import { RawClient } from '@undermoon/testkit';

/** Sends a coordinator's lease commands over a separate connection. */
export class ScriptedCoordinator {
  readonly #client: RawClient;
  #token = 0;

  private constructor(client: RawClient) {
    this.#client = client;
  }

  static async connect(address: string): Promise<ScriptedCoordinator> {
    return new ScriptedCoordinator(await RawClient.connect(address));
  }

  /** Sends a lease probe with the token from the previous probe. */
  async lease(leaseMs: number, ...args: readonly string[]): Promise<void> {
    const reply = await this.#client.command(
      'UMCTL',
      'LEASE',
      `${this.#token}`,
      `${leaseMs}`,
      ...args,
    );
    if (reply.type !== 'integer') throw new Error(`no token: ${JSON.stringify(reply)}`);
    this.#token = Number(reply.value);
  }

  /** Sends two probes. The second one grants the lease. */
  async renew(leaseMs: number, ...args: readonly string[]): Promise<void> {
    await this.lease(leaseMs, ...args);
    await this.lease(leaseMs, ...args);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#client.close();
  }
}

/** Listens on a port that accepts connections but never replies, like a host behind a broken network. */
export async function startBlackhole(): Promise<{ readonly address: string } & AsyncDisposable> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  if (address === null || typeof address === 'string')
    throw new Error('the server is not listening');
  return {
    address: `127.0.0.1:${address.port}`,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, 'close');
    },
  };
}

/** Assigns a proxy one master with all slots, and a partner proxy with its replica. */
export async function setMaster(
  proxy: string,
  master: string,
  partner: string,
  epoch = '1',
): Promise<void> {
  await using client = await RawClient.connect(proxy);
  // Nothing listens at the discard port.
  const roles = ['master', 'test', master, '1', '127.0.0.1:9', partner];
  const replies = [
    await client.command('UMCTL', 'SETREPL', epoch, 'NOFLAG', ...roles),
    await client.command(
      'UMCTL',
      'SETCLUSTER',
      'v2',
      epoch,
      'NOFLAG',
      'test',
      master,
      '1',
      '0-16383',
    ),
  ];
  for (const reply of replies) {
    if (reply.type !== 'simple') throw new Error(`metadata refused: ${JSON.stringify(reply)}`);
  }
}
