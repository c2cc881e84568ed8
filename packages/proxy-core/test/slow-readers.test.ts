// A client that is slightly behind with reading keeps its connection, and gets all its output.
import { once } from 'node:events';
import net from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { useClient, useProxy, useRedis } from './upstream/helpers.ts';

/** Less than the high-water mark of a stream. */
const FILLER = 'x'.repeat(12_000);

/** Connects a client that sends `first`, and reads nothing after its reply until `readUntil` is called. */
async function connect(options: ProxyServerOptions, first: string) {
  const proxy = await useProxy({ ...options, upstream: `redis://${(await useRedis()).address}` });
  const other = await useClient(proxy);
  const port = Number(new URL(proxy.url).port);
  const socket = net.connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
  onTestFinished(() => void socket.destroy());
  socket.write(`${first}\r\n`);
  await once(socket, 'data');
  socket.pause();
  return {
    socket,
    other,
    isBacklogged: async () => /omem=[1-9]/.test(String(await other('CLIENT', 'LIST'))),
    readUntil: async (end: string) => {
      let tail = '';
      for await (const chunk of socket) {
        tail = (tail + String(chunk)).slice(-end.length);
        if (tail === end) break;
      }
      return tail;
    },
  };
}

describe.each(['raw-handle', 'shared-buffer'] as const)('with %s sockets', (sockets) => {
  test('delivers the messages that wait behind a short backlog', async () => {
    const { other, isBacklogged, readUntil } = await connect({ sockets }, 'SUBSCRIBE news');
    while (!(await isBacklogged())) await other('PUBLISH', 'news', FILLER);
    await other('PUBLISH', 'news', 'last');
    await other('GET', 'a');
    expect(await readUntil('last\r\n')).toBe('last\r\n');
  });

  test.each([
    ['PING', '+PONG'],
    ['QUIT', '+OK'],
  ])('counts small replies by their size, and sends them before %s', async (last, reply) => {
    const options = { sockets, maxmemoryClients: 131_072 };
    const { socket, other, isBacklogged, readUntil } = await connect(options, 'PING');
    while (!(await isBacklogged())) socket.write(`ECHO ${FILLER}\r\n`);
    let expected = '';
    for (let i = 0; i < 300; i++) {
      const text = i === 250 ? FILLER : `${i}`.padEnd(20, '-');
      socket.write(`ECHO ${text}\r\n`);
      expected += `$${text.length}\r\n${text}\r\n`;
      await other('PING');
    }
    socket.write(`${last}\r\n`);
    expect(await other('INFO', 'stats')).toContain('evicted_clients:0');
    expected += `${reply}\r\n`;
    expect(await readUntil(expected)).toBe(expected);
  });
});
