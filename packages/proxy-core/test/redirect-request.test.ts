// UMCTL REDIRECT lets a proxy ask a peer with active redirection to reply MOVED instead of forwarding.
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, startScriptedPeer } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { setCluster } from './fixture.ts';
import {
  HALVES,
  type StandalonePair,
  startStandalonePair,
  replyToString,
  replyToStrings,
} from './standalone-fixture.ts';

const names = Array.from({ length: 50 }, (_, i) => `key:${i}`);
const low = names.find((name) => stringKeySlot(name) <= 8191) ?? '';
const high = names.find((name) => stringKeySlot(name) > 8191) ?? '';
const REQUEST = ['UMCTL', 'REDIRECT'];

let pair: StandalonePair;
let moved = '';

beforeAll(async () => {
  pair = await startStandalonePair({
    activeRedirection: true,
    threads: 2,
  });
  moved = `MOVED ${stringKeySlot(high)} ${pair.proxies[1]?.address}`;
});

afterAll(() => pair.stop());

async function sendCommand(client: RawClient, ...args: string[]): Promise<string> {
  return replyToString(await client.command(...args));
}

test('redirects a connection that sent UMCTL REDIRECT, but not other clients', async () => {
  await using client = await RawClient.connect(pair.proxies[0]?.address ?? '');
  expect(await sendCommand(client, 'SET', high, 'a')).toBe('OK');
  expect(await sendCommand(client, ...REQUEST)).toBe('OK');
  expect(await sendCommand(client, 'SET', low, 'b')).toBe('OK');
  for (const args of [
    ['GET', high],
    ['MGET', high, high],
    ['BLPOP', high, '0'],
    ['WATCH', high],
  ]) {
    expect(await sendCommand(client, ...args)).toBe(moved);
  }
  await client.command('MULTI');
  expect(await sendCommand(client, 'GET', high)).toBe(moved);
  expect(await sendCommand(client, 'EXEC')).toMatch(/^EXECABORT/);
  await using other = await RawClient.connect(pair.proxies[0]?.address ?? '');
  expect(replyToStrings(await other.command('MGET', low, high))).toEqual(['b', 'a']);
});

test('keeps the mode after READONLY and READWRITE', async () => {
  await using client = await RawClient.connect(pair.proxies[0]?.address ?? '');
  await client.command(...REQUEST);
  expect(await sendCommand(client, 'GET', high)).toBe(moved);
  expect(await sendCommand(client, 'READONLY')).toBe('OK');
  expect(await sendCommand(client, 'READWRITE')).toBe('OK');
  expect(await sendCommand(client, 'GET', high)).toBe(moved);
});

test('still applies the UMFORWARD hop limit', async () => {
  await using client = await RawClient.connect(pair.proxies[0]?.address ?? '');
  await client.command(...REQUEST);
  expect(await sendCommand(client, 'UMFORWARD', '1', 'SET', high, 'c')).toBe('OK');
  expect(await sendCommand(client, 'UMFORWARD', '0', 'GET', high)).toBe(
    'ERR_TOO_MANY_REDIRECTIONS',
  );
});

test('has no effect on the standalone port', async () => {
  await using client = await pair.connect();
  expect(await sendCommand(client, ...REQUEST)).toBe('OK');
  expect(await sendCommand(client, 'SET', high, 'd')).toBe('OK');
});

test('keeps using proxies that do not support it', async () => {
  const peer = await startScriptedPeer({
    connections: [
      [
        { expect: ['AUTH', 'undermoon-peer', ''], reply: '-ERR no password is set\r\n' },
        { expect: REQUEST, reply: '-Invalid sub command\r\n' },
        { expect: ['GET', high], reply: '$1\r\nx\r\n' },
      ],
    ],
  });
  const proxy = createProxyServer({ address: '127.0.0.1:0', activeRedirection: true });
  await proxy.listen();
  await setCluster(proxy, [], { peers: [[peer.address, HALVES[1]]] });
  await using client = await RawClient.connect(proxy.address);
  expect(await sendCommand(client, 'GET', high)).toBe('x');
  proxy.destroy();
  await peer.close();
});
