import { once } from 'node:events';
import net from 'node:net';
import { expect, it } from 'vitest';
import { Arena } from './slab.ts';
import { TlsTransport } from './tls-transport.ts';

it('delivers all the chunks that arrived before it started, then later ones', async () => {
  await using server = net.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [net.Socket];
  // Each TLS record that comes with the end of the handshake is a chunk of its own.
  for (const record of ['one ', 'two ']) socket.push(record);
  let received = '';
  const ended = Promise.withResolvers<void>();
  const transport = new TlsTransport(
    socket,
    {
      onBytes: (buffer, length) => (received += buffer.toString('latin1', 0, length)),
      onDrain: () => undefined,
      onEnd: ended.resolve,
      onClose: ended.reject,
    },
    new Arena(),
  );
  transport.start();
  client.end('three');
  await ended.promise;
  transport.destroy();
  expect(received).toBe('one two three');
});
