import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import { listenAsProxy } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import { address } from '../../test/store-fixture.ts';
import { fetchStatus, collectStatuses } from './fetch-status.ts';

const listeners: Server[] = [];
afterEach(() => {
  for (const server of listeners.splice(0)) server.close();
});

/** Starts a fake proxy that sends its reply in the given parts. */
async function startFakeProxy(...parts: readonly string[]): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      assert.equal(bytes.toString(), '*2\r\n$5\r\nUMCTL\r\n$8\r\nINFOREPL\r\n');
      for (const part of parts) socket.write(part);
      if (parts.length === 0) socket.end();
    });
  });
  listeners.push(server);
  return listenAsProxy(server);
}

function node(...lines: readonly string[]): string {
  const texts = lines.map((line) => `$${line.length + 1}\r\n${line}\n\r\n`);
  return `*${lines.length}\r\n${texts.join('')}`;
}

const NODE = address('10.0.0.1:7001');
const ORIGINAL = ['cluster:demo', 'role:replica', `node_address:${NODE}`, 'master:a:1@b:1'];
const MASTER = ['cluster:demo', 'role:master', 'node_address:10.0.0.1:7002', 'replica:a:2@b:1'];
const LINKED = ['link:connected', 'state:ok', 'down_for_ms:0'];

const REPLICA = {
  node: NODE,
  master: 'a:1',
  isManaged: true,
  isUp: true,
  runId: null,
  hasSynced: false,
  isLinked: true,
  keyCount: null,
};

async function fetchFromFake(...parts: readonly string[]): ReturnType<typeof fetchStatus> {
  return fetchStatus(address(await startFakeProxy(...parts)));
}

test.each([
  [
    [...LINKED, 'mode:replica', 'run_id:r', 'has_synced:1', 'keys:7'],
    { runId: 'r', hasSynced: true, keyCount: 7 },
  ],
  [[...LINKED, 'mode:unmanaged'], { isManaged: false }],
  [[...LINKED, 'loading:1'], { isUp: false }],
  [['link:down', 'state:link-down', 'down_for_ms:0'], { isLinked: false }],
  [['down_for_ms:9'], { isLinked: false, isUp: false }],
  // undermoon 0.6.2 reports no status.
  [[], { isLegacy: true, isManaged: false, hasSynced: true }],
])('converts the status %j', async (lines, expected) => {
  const reply = `*2\r\n${node(...MASTER)}${node(...ORIGINAL, ...lines)}`;
  expect(await fetchFromFake(...reply.split(/(?<=[\r*:])/))).toMatchObject([
    { node: '10.0.0.1:7002', master: null },
    { ...REPLICA, ...expected },
  ]);
});

test.each([
  ['solo', true],
  ['waiting', false],
])('a reachable master in mode %s is up: %s', async (mode, isUp) => {
  const reply = `*1\r\n${node(...MASTER, 'down_for_ms:0', `mode:${mode}`)}`;
  expect(await fetchFromFake(reply)).toMatchObject([{ isUp }]);
});

test('a proxy without metadata has no servers', async () => {
  expect(await fetchFromFake('*0\r\n')).toEqual([]);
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
])('returns null for a proxy that %s', async (_, parts) => {
  expect(await fetchFromFake(...parts)).toBeNull();
});

test('times out on a reply that trickles in', async () => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    const drip = setInterval(() => socket.write('1'), 100);
    socket.on('close', () => clearInterval(drip));
    socket.write(':');
  });
  listeners.push(server);
  expect(await fetchStatus(address(await listenAsProxy(server)))).toBeNull();
});

test('returns null for an unreachable proxy', async () => {
  const proxy = address(await startFakeProxy('*0\r\n'));
  listeners.pop()?.close();
  expect(await fetchStatus(proxy)).toBeNull();
});

test('queries each proxy once, with limited concurrency', async () => {
  let [inFlight, inFlightMax] = [0, 0];
  const proxies = Array.from({ length: 200 }, (_, n) => address(`10.1.0.${n}:6001`));
  const statuses = await collectStatuses([...proxies, ...proxies], async () => {
    inFlight += 1;
    inFlightMax = Math.max(inFlightMax, inFlight);
    await Promise.resolve();
    inFlight -= 1;
    return null;
  });
  expect(statuses).toEqual(proxies.map((proxy) => ({ proxy, servers: null })));
  expect(inFlightMax).toBeLessThanOrEqual(64);
});
