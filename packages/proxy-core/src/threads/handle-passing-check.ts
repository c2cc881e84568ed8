// A self-test at the start of each worker thread: the main thread passes it a few loopback connections, on which it
// must echo. If that fails, the proxy runs with a single event loop.
import net from 'node:net';
import { once } from 'node:events';
import type {
  AcceptedConnection,
  Transport,
  TransportFactory,
  TransportHandler,
} from '../sockets/transport.ts';

/** Several connections are sent at once, because some runtimes mix up handles that are in transit together. */
const PROBE_COUNT = 3;
const PROBE_TIMEOUT_MS = 2000;

/** Echoes every byte received on a probe connection. */
export function echoProbe(transports: TransportFactory, connection: AcceptedConnection): void {
  const echo = new ProbeEcho();
  echo.attach(transports.accepted(connection, echo));
}

class ProbeEcho implements TransportHandler {
  #transport: Transport | null = null;

  attach(transport: Transport): void {
    this.#transport = transport;
  }

  onBytes(buffer: Buffer, length: number): void {
    this.#transport?.write(Buffer.from(buffer.subarray(0, length)));
  }

  onDrain(): void {}

  onEnd(): void {
    this.#transport?.end();
  }

  onClose(): void {
    // The probing side detects the close.
  }
}

/** Checks that connections accepted on this thread and passed to `send` are served by the receiving thread. */
export async function checkHandlePassing(
  transports: TransportFactory,
  send: (connection: AcceptedConnection) => void,
): Promise<boolean> {
  const server = net.createServer({ pauseOnConnect: true });
  const clients: net.Socket[] = [];
  try {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = server.address();
    if (address === null || typeof address === 'string') return false;
    const accepted: AcceptedConnection[] = [];
    transports.acceptFrom(server, (connection) => {
      accepted.push(connection);
      if (accepted.length === PROBE_COUNT) for (const one of accepted) send(one);
    });
    for (let i = 0; i < PROBE_COUNT; i++) clients.push(net.connect(address.port, address.address));
    const echoes = await Promise.all(clients.map((client, i) => requestEcho(client, `${i}`)));
    return echoes.every((echo, i) => echo === `${i}`);
  } finally {
    for (const client of clients) client.destroy();
    server.close();
  }
}

/** Sends `text` and resolves with the response, or with an empty string on error or timeout. */
function requestEcho(client: net.Socket, text: string): Promise<string> {
  return new Promise((resolve) => {
    client.setTimeout(PROBE_TIMEOUT_MS, () => resolve(''));
    client.on('error', () => resolve(''));
    client.on('close', () => resolve(''));
    client.on('data', (bytes) => resolve(bytes.toString()));
    client.write(text);
  });
}
