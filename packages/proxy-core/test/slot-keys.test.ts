// Compares the commands that list and count a slot's keys with a Redis Cluster node that has the same keys.
import { stringKeySlot } from '@undermoon/slots';
import type { RespValue } from '@undermoon/resp';
import {
  RawClient,
  type RedisServer,
  startRedisCluster,
  startScriptedPeer,
} from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { type Fixture, setCluster, startFixture } from './fixture.ts';

const SLOT = stringKeySlot('{tag}');
const EMPTY_SLOT = 8000;
/** A slot that another proxy serves. */
const FOREIGN_SLOT = 16_383;

let real: RedisServer;
let theirs: RawClient;
let fixture: Fixture;
let ours: RawClient;

beforeAll(async () => {
  const args = ['--cluster-require-full-coverage', 'no'];
  [real] = (await startRedisCluster({ slots: [[0, 16_000]], args })).nodes;
  theirs = await RawClient.connect(real.address);
  fixture = await startFixture(['0-7999', '8000-16000'], {}, [['10.0.0.1:1', '16001-16383']]);
  ours = await fixture.connect();
  for (const client of [ours, theirs]) {
    for (let i = 0; i < 40; i++) await client.command('SET', `{tag}${i}\u0000\xff`, 'x');
    await Promise.all(
      Array.from({ length: 3000 }, (_, i) => client.command('SET', `other:${i}`, 'x')),
    );
  }
});

afterAll(async () => {
  await theirs.close();
  await fixture.stop();
  await real.stop();
});

function formatReply(reply: RespValue): string {
  if (reply.type === 'array') return `[${reply.items.map(formatReply).join(' ')}]`;
  if (reply.type === 'map') return `{${reply.entries.flat().map(formatReply).join(' ')}}`;
  return 'value' in reply ? `${reply.type} ${String(reply.value)}` : reply.type;
}

function sortedItems(reply: RespValue): string[] {
  return reply.type === 'array' ? reply.items.map(formatReply).toSorted() : [formatReply(reply)];
}

test.each([
  `COUNTKEYSINSLOT ${SLOT}`,
  `countKeysInSlot ${SLOT}`,
  `COUNTKEYSINSLOT ${EMPTY_SLOT}`,
  `COUNTKEYSINSLOT ${FOREIGN_SLOT}`,
  'COUNTKEYSINSLOT -1',
  'COUNTKEYSINSLOT 16384',
  'COUNTKEYSINSLOT x',
  'COUNTKEYSINSLOT 1.5',
  'COUNTKEYSINSLOT 99999999999999999999',
  'COUNTKEYSINSLOT',
  'COUNTKEYSINSLOT 1 2',
  `GETKEYSINSLOT ${SLOT} 100`,
  `GETKEYSINSLOT ${SLOT} 0`,
  `GETKEYSINSLOT ${EMPTY_SLOT} 10`,
  `GETKEYSINSLOT ${FOREIGN_SLOT} 10`,
  'GETKEYSINSLOT -1 1',
  `GETKEYSINSLOT ${SLOT} -1`,
  `GETKEYSINSLOT ${SLOT} x`,
  'GETKEYSINSLOT x x',
  `GETKEYSINSLOT ${SLOT}`,
  'GETKEYSINSLOT',
  'COUNT-FAILURE-REPORTS nosuch',
  'COUNT-FAILURE-REPORTS',
])('replies like Redis to CLUSTER %s', async (line) => {
  const args = ['CLUSTER', ...line.split(' ')];
  const reply = await ours.command(...args);
  expect(sortedItems(reply)).toEqual(sortedItems(await theirs.command(...args)));
});

test('returns at most the requested number of keys from GETKEYSINSLOT', async () => {
  const reply = await ours.command('CLUSTER', 'GETKEYSINSLOT', `${SLOT}`, '7');
  const all = sortedItems(await theirs.command('CLUSTER', 'GETKEYSINSLOT', `${SLOT}`, '100'));
  const keys = sortedItems(reply);
  expect(keys.length).toBe(7);
  expect(keys.every((key) => all.includes(key))).toBe(true);
});

test('reports no failure reports for any node', async () => {
  for (const client of [ours, theirs]) {
    const id = formatReply(await client.command('CLUSTER', 'MYID')).slice('bulk '.length);
    expect(formatReply(await client.command('CLUSTER', 'COUNT-FAILURE-REPORTS', id))).toBe(
      'integer 0',
    );
  }
});

test("delays only the same client's later commands, and runs at EXEC in a transaction", async () => {
  const args = ['CLUSTER', 'COUNTKEYSINSLOT', `${SLOT}`] as const;
  await ours.send(`${args.join(' ')}\r\nPING\r\nMULTI\r\n${args.join(' ')}\r\nDBSIZE\r\nEXEC\r\n`);
  const other = await fixture.connect();
  expect(formatReply(await other.command('PING'))).toBe('simple PONG');
  expect((await ours.replies(2)).map(formatReply)).toEqual(['integer 40', 'simple PONG']);
  expect((await ours.replies(4)).map(formatReply).at(-1)).toMatch(/^\[integer 40 integer \d+\]$/);
  await ours.send(`MULTI\r\n${args.join(' ')}\r\nPING\r\nEXEC\r\n`);
  expect((await ours.replies(4)).map(formatReply).at(-1)).toBe('[integer 40 simple PONG]');
  await other.close();
});

test('limits the duration, memory and concurrency of slot scans', async () => {
  const cases = [
    [{ slotScanTimeoutMs: 0 }, /^error ERR slot scan .* within 0 ms \(slot_scan_timeout_ms\)/],
    [
      { internalLimits: { slotScanBytesMax: 100 } },
      /^error ERR the keys in this slot exceed 100 bytes/,
    ],
    [{ internalLimits: { slotScansMax: 0 } }, /^error ERR too many slot scans .* at most 0\b/],
    [{ dedicatedConnectionsMax: 1 }, /^integer/],
  ] as const;
  for (const [options, text] of cases) {
    const limited = await startFixture(['0-16383'], options);
    await using client = await limited.connect();
    await client.command(
      'MSET',
      ...Array.from({ length: 2000 }, (_, i) => [`{tag}${i}`, 'x']).flat(),
    );
    expect(formatReply(await client.command('CLUSTER', 'COUNTKEYSINSLOT', `${SLOT}`))).toMatch(
      text,
    );
    await limited.stop();
  }
});

test.each([
  ['-NOPERM no\r\n', 'error NOPERM no'],
  ['+OK\r\n', 'error ERR unexpected reply to SCAN from the server'],
  ['*2\r\n$1\r\n0\r\n*1\r\n$-1\r\n', 'error ERR unexpected reply to SCAN from the server'],
])('fails when a server replies to SCAN with %j', async (reply, text) => {
  const isScan = (request: readonly Buffer[]): boolean => String(request[0]) === 'SCAN';
  await using peer = await startScriptedPeer({
    connections: [[], []],
    always: (request) => (isScan(request) ? reply : ':1\r\n'),
  });
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
  await using client = await RawClient.connect(proxy.address);
  expect(formatReply(await client.command('CLUSTER', 'COUNTKEYSINSLOT', '1'))).toBe(text);
  proxy.destroy();
});
