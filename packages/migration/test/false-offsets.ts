import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import type { RedisServer } from '@undermoon/testkit';
import { onTestFinished } from 'vitest';

/** The address at which a server tells offsets in its answers to ROLE that are wrong by so much, until the test ends. */
export async function withFalseOffsets(server: RedisServer, error: number): Promise<string> {
  const sockets: Socket[] = [];
  const lie = (_: string, offset: string): string => `master\r\n:${Number(offset) + error}\r\n`;
  const relay = createServer((client) => {
    const upstream = connect(server.port, server.host);
    sockets.push(client, upstream);
    for (const socket of [client, upstream]) socket.on('error', () => undefined);
    client.pipe(upstream);
    upstream.on('data', (bytes) => {
      client.write(bytes.toString('latin1').replaceAll(/master\r\n:(\d+)\r\n/g, lie), 'latin1');
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    relay.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${(relay.address() as AddressInfo).port}`;
}
