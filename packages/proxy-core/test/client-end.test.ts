import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import { expect, onTestFinished, test } from 'vitest';
import { ProxyError } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { type Fixture, startFixture } from './fixture.ts';
import { replyToString } from './standalone-fixture.ts';

/** Connects a client that never closes its side of the connection. */
async function connectHalfOpen(fixture: Fixture): Promise<Socket> {
  const port = Number(fixture.proxy.address.split(':').at(-1));
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  await once(socket, 'connect');
  socket.resume();
  socket.on('error', () => undefined);
  return socket;
}

test.each(['QUIT\r\n', '*1\r\n$abc\r\n', 'SET a 1\r\nHELLO 3\r\nGET a\r\nQUIT\r\nPING\r\n'])(
  'closes the connection after %j even if the client keeps its side open',
  async (bytes) => {
    const fixture = await startFixture(['0-16383']);
    const socket = await connectHalfOpen(fixture);
    socket.write(bytes);
    await once(socket, 'end');
    await expect.poll(() => fixture.proxy.clientCount).toBe(0);
    socket.destroy();
    await fixture.stop();
  },
);

test('removes a client from CLIENT LIST after QUIT even if it keeps its side open', async () => {
  const fixture = await startFixture(['0-16383']);
  await using client = await fixture.connect();
  const list = async (): Promise<string> => replyToString(await client.command('CLIENT', 'LIST'));
  const socket = await connectHalfOpen(fixture);
  socket.write('CLIENT SETNAME leaving\r\n');
  await once(socket, 'data');
  expect(await list()).toContain('name=leaving');
  socket.write('QUIT\r\n');
  await once(socket, 'end');
  expect(await list()).not.toContain('name=leaving');
  socket.destroy();
  await fixture.stop();
});

test('does not wait for the close timeout when clients keep their side open', async () => {
  const fixture = await startFixture(['0-16383']);
  const sockets = await Promise.all([connectHalfOpen(fixture), connectHalfOpen(fixture)]);
  await expect.poll(() => fixture.proxy.clientCount).toBe(2);
  // This is longer than the timeout of the test.
  await fixture.proxy.close({ drainTimeoutMs: 600_000 });
  expect(fixture.proxy.clientCount).toBe(0);
  for (const socket of sockets) socket.destroy();
  await fixture.stop();
});

test.each([
  { name: 'transaction', first: 'MULTI\r\n', rest: 'INCR a\r\nEXEC\r\n', last: '*1\r\n:1\r\n' },
  { name: 'pipeline', first: 'INCR a\r\nINC', rest: 'R a\r\n', last: ':2\r\n' },
])('lets a client finish its $name during a shutdown', async ({ first, rest, last }) => {
  const fixture = await startFixture(['0-16383']);
  onTestFinished(() => fixture.stop());
  await using client = await fixture.connect();
  await using stuck = await fixture.connect();
  await using idle = await fixture.connect();
  await idle.command('PING');
  for (const each of [client, stuck]) {
    await each.send(Buffer.from(each === client ? first : 'MULTI\r\n'));
    await each.reply();
  }

  const closing = fixture.proxy.close({ drainTimeoutMs: 600_000 });
  await idle.closed;
  await client.send(Buffer.from(rest));
  await Promise.all([client.closed, stuck.closed, closing]);

  expect(String(client.receivedBytes).slice(-last.length)).toBe(last);
});

test('ends an open transaction on every thread within a short drain timeout', async () => {
  const fixture = await startFixture(['0-16383'], { threads: 2 });
  onTestFinished(() => fixture.stop());
  const clients = await Promise.all(Array.from({ length: 8 }, () => fixture.connect()));
  for (const client of clients) await client.command('MULTI');
  await fixture.proxy.close({ drainTimeoutMs: 200 });
  await Promise.all(clients.map(({ closed }) => closed));
  for (const client of clients) expect(String(client.receivedBytes)).toBe('+OK\r\n');
});

test('delivers the last reply to a client that keeps sending after QUIT', async () => {
  const fixture = await startFixture(['0-16383']);
  for (let round = 0; round < 20; round++) {
    const client = await fixture.connect();
    client
      .send(Buffer.concat([encodeCommand(['QUIT']), Buffer.alloc(3_000_000, 'x')]))
      .catch(() => undefined);
    await client.closed;
    expect(client.receivedBytes.toString()).toBe('+OK\r\n');
  }
  await fixture.stop();
});

test.each(['destroy', 'close'] as const)(
  'rejects listen() when %s is called during startup',
  async (how) => {
    const proxy = createProxyServer({ address: '127.0.0.1:0' });
    const listening = proxy.listen();
    listening.catch(() => undefined);
    await proxy[how]();
    await expect(listening).rejects.toThrow(ProxyError);
    await expect(listening).rejects.toMatchObject({ code: 'CLOSED' });
  },
);

test('rejects a second listen() without affecting the first', async () => {
  const fixture = await startFixture(['0-16383']);
  await expect(fixture.proxy.listen()).rejects.toThrow(ProxyError);
  const client = await fixture.connect();
  expect(await client.command('SET', 'a', '1')).toMatchObject({ value: 'OK' });
  await client.close();
  await fixture.stop();
});
