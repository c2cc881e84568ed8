// Large replies go from the read buffer to the client's socket without a copy.
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { BACKEND_READ_BYTES } from '../../src/sockets/slab.ts';
import { encodeGets, encodeValues, ScriptedLoop } from './scripted-loop.ts';

/** Returns a bulk string in which a shifted or repeated part is noticed. */
function encodeLarge(size: number): string {
  return `$${size}\r\n${Buffer.alloc(size, '0123456789a').toString()}\r\n`;
}

const LARGE = encodeLarge(102_400);

/** Connects a client that has asked server 1 for the keys. */
async function request(keys: readonly string[], options: ProxyServerOptions = {}) {
  const loop = new ScriptedLoop(options);
  onTestFinished(() => loop.destroy());
  const client = loop.client();
  client.receive(encodeGets(...keys));
  await loop.settle();
  return { loop, client, server: loop.server(1) };
}

test('writes each large reply once, in order with the small ones around it', async () => {
  const { loop, client, server } = await request(['b', 'c', 'f', 'b']);
  const replies = `${LARGE}${LARGE}${encodeValues('f', 'b')}`;
  server.receive(replies);
  expect(client.directWrites).toEqual([LARGE.length, LARGE.length]);
  expect(client.written).toBe(replies);

  client.written = '';
  client.receive(encodeGets('b', 'c'));
  await loop.settle();
  server.receive(`${encodeValues('b')}${LARGE}`);
  expect(client.written).toBe(`${encodeValues('b')}${LARGE}`);
});

test.each([0, 1, 50_000, LARGE.length - 1])(
  'queues the rest if the kernel accepts %i bytes',
  async (roomBytes) => {
    const { client, server } = await request(['b', 'c']);
    client.roomBytes = roomBytes;
    server.receive(`${LARGE}${LARGE}`);
    expect(client.written).toBe(`${LARGE}${LARGE}`);
    expect(client.queuedBytes).toBe(2 * LARGE.length - roomBytes);
  },
);

test.each([100_000, 600_000, 1_100_000])(
  'pauses the server before a read would exceed an output limit of %i bytes',
  async (outputBytesMax) => {
    const options = {
      outputBytesMax,
      internalLimits: { outputPauseBytes: 65_536 },
      outputSharedBytesMax: 0,
    };
    const { client, server } = await request(['b'], options);
    const reply = encodeLarge(2_000_000);
    const readBytes = Math.min(BACKEND_READ_BYTES, outputBytesMax);
    client.fill();
    for (let at = 0; !server.isPaused && at < reply.length; at += readBytes)
      server.receive(reply.slice(at, at + readBytes));
    expect([server.isPaused, client.isDestroyed]).toEqual([true, false]);
    client.drain();
    expect(server.isPaused).toBe(false);
  },
);

test('applies a limit on the size of a reply that arrives in one read', async () => {
  const { client, server } = await request(['b', 'c', 'f'], { maxmemoryClients: 150_000 });
  const small = encodeValues('c');
  server.receive(`${encodeLarge(70_000)}${small}${encodeLarge(160_000)}`);
  expect(client.isDestroyed).toBe(true);
  expect(client.written.length).toBeLessThan(71_000);
});
