import { createServer, type Server, type Socket } from 'node:net';
import { listenAsProxy } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import { address } from '../../test/store-fixture.ts';
import { fetchProxyEpoch } from './fetch-epoch.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

/** Starts a fake proxy that sends its reply in the given parts. */
async function startFakeProxy(
  ...parts: readonly string[]
): Promise<{ at: string; got: () => string }> {
  let got = '';
  const server = createServer((socket: Socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      got += bytes.toString();
      for (const part of parts) socket.write(part);
      if (parts.length === 0) socket.end();
    });
  });
  servers.push(server);
  return { at: await listenAsProxy(server), got: () => got };
}

test('fetches the epoch', async () => {
  const proxy = await startFakeProxy(':12', '34\r', '\n');
  expect(await fetchProxyEpoch(address(proxy.at))).toBe(1234);
  expect(proxy.got()).toBe('*2\r\n$5\r\nUMCTL\r\n$8\r\nGETEPOCH\r\n');
});

test.each([
  { what: 'an error', parts: ['-ERR nope\r\n'] },
  { what: 'a negative number', parts: [':-1\r\n'] },
  { what: 'a number past the safe integers', parts: [':9007199254740993\r\n'] },
  { what: 'a text', parts: ['+7\r\n'] },
  { what: 'an endless line', parts: [':', '1'.repeat(4096)] },
  { what: 'a closed connection', parts: [] },
])('returns null for $what', async ({ parts }) => {
  const proxy = await startFakeProxy(...parts);
  expect(await fetchProxyEpoch(address(proxy.at))).toBeNull();
});

test('returns null on timeout', async () => {
  const proxy = await startFakeProxy(':1');
  expect(await fetchProxyEpoch(address(proxy.at))).toBeNull();
});

test('returns null if the connection is refused', async () => {
  const proxy = await startFakeProxy(':1\r\n');
  servers.pop()?.close();
  expect(await fetchProxyEpoch(address(proxy.at))).toBeNull();
});
