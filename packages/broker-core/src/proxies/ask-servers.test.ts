import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { address } from '../../test/store-fixture.ts';
import { askServers, sightsOf } from './ask-servers.ts';

const listeners: Server[] = [];
afterEach(() => {
  for (const server of listeners.splice(0)) server.close();
});

/** A listener that sends each part of a reply once it has got a request. */
async function proxyThatSays(...parts: readonly string[]): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      assert.equal(bytes.toString(), '*2\r\n$5\r\nUMCTL\r\n$8\r\nINFOREPL\r\n');
      for (const part of parts) socket.write(part);
      if (parts.length === 0) socket.end();
    });
  });
  listeners.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bound = server.address();
  assert(bound !== null && typeof bound === 'object');
  return `127.0.0.1:${bound.port}`;
}

function node(...lines: readonly string[]): string {
  const texts = lines.map((line) => `$${line.length + 1}\r\n${line}\n\r\n`);
  return `*${lines.length}\r\n${texts.join('')}`;
}

const NODE = address('10.0.0.1:7001');
const ORIGINAL = ['cluster:demo', 'role:replica', `node_address:${NODE}`, 'master:a:1@b:1'];
const MASTER = ['cluster:demo', 'role:master', 'node_address:10.0.0.1:7002', 'replica:a:2@b:1'];
const replyOf = (...told: readonly string[]): string =>
  `*2\r\n${node(...MASTER, 'state:ok', 'down_for_ms:7', 'last_in_sync_ago_ms:20')}${node(...ORIGINAL, ...told)}`;
const told = (link: string, state: string, missedMs: number, copiedMs: number): string =>
  replyOf(
    `link:${link}`,
    `state:${state}`,
    `down_for_ms:${missedMs}`,
    `last_in_sync_ago_ms:${copiedMs}`,
  );

const REPLICA = { node: NODE, master: 'a:1', isTold: true, missedMs: 0, copiedMs: 12 };

async function seenAt(...parts: readonly string[]): ReturnType<typeof askServers> {
  return askServers(address(await proxyThatSays(...parts)));
}

describe('a proxy says of a replica', () => {
  test.each([
    ['that it is in step', told('connected', 'ok', 0, 12), { isFollowing: true }],
    ['that its link is down', told('down', 'link-down', 0, 12), { isFollowing: false }],
    ['that it is out of reach', told('none', 'x', 9, 12), { isFollowing: false, missedMs: 9 }],
    [
      'when it last heard of the master, and how much it has',
      replyOf(
        'link:down',
        'state:link-down',
        'down_for_ms:0',
        'last_in_sync_ago_ms:12',
        'last_contact_ago_ms:5',
        'keys:7',
      ),
      { isFollowing: false, heardMs: 5, keyCount: 7, hasLostMemory: false },
    ],
    ['no copy', told('connected', 'ok', 0, -1), { isFollowing: true, copiedMs: null }],
    [
      'nothing, like one of undermoon 0.6',
      replyOf(),
      { isFollowing: true, isTold: false, copiedMs: null },
    ],
  ])('%s', async (_, reply, expected) => {
    const sights = [
      { node: '10.0.0.1:7002', master: null, missedMs: 7, copiedMs: 20 },
      { ...REPLICA, ...expected },
    ];
    expect(await seenAt(reply)).toMatchObject(sights);
    expect(await seenAt(...reply.split(/(?<=[\r*:])/))).toMatchObject(sights);
  });
});

test('a proxy without metadata has no servers', async () => {
  expect(await seenAt('*0\r\n')).toEqual([]);
});

test.each([
  ['replies with an error', ['-ERR nope\r\n']],
  ['replies with a string', ['+OK\r\n']],
  ['replies in another shape', ['*1\r\n:1\r\n']],
  ['sends numbers for lines', ['*1\r\n*1\r\n:1\r\n']],
  ['is silent', []],
  ['stops in the middle', ['*2\r\n']],
  ['claims more than any proxy has', [`*99999999\r\n`]],
  ['sends no end', [`*1\r\n*1\r\n$999999\r\n${'x'.repeat(70_000)}`]],
])('a proxy that %s does not answer', async (_, parts) => {
  expect(await seenAt(...parts)).toBeNull();
});

test('a reply that comes in drops is given up', async () => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    const drip = setInterval(() => socket.write('1'), 100);
    socket.on('close', () => clearInterval(drip));
    socket.write(':');
  });
  listeners.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bound = server.address();
  assert(bound !== null && typeof bound === 'object');
  expect(await askServers(address(`127.0.0.1:${bound.port}`))).toBeNull();
});

test('a proxy that is gone does not answer', async () => {
  const proxy = address(await proxyThatSays('*0\r\n'));
  listeners.pop()?.close();
  expect(await askServers(proxy)).toBeNull();
});

test('many are asked, each once, some at a time', async () => {
  let [asked, askedMost] = [0, 0];
  const proxies = Array.from({ length: 200 }, (_, n) => address(`10.1.0.${n}:6001`));
  const sights = await sightsOf([...proxies, ...proxies], async () => {
    asked += 1;
    askedMost = Math.max(askedMost, asked);
    await Promise.resolve();
    asked -= 1;
    return null;
  });
  expect(sights).toEqual(proxies.map((proxy) => ({ proxy, servers: null })));
  expect(askedMost).toBeLessThanOrEqual(64);
});
