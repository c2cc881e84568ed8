// The keys of slots, beside a node of a Redis Cluster with the same keys.
import { keySlotOf } from '@undermoon/slots';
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

const SLOT = keySlotOf('{tag}');
const EMPTY_SLOT = 8000;
/** Served elsewhere. */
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
    for (let i = 0; i < 3000; i++) await client.command('SET', `other:${i}`, 'x');
  }
});

afterAll(async () => {
  await theirs.close();
  await fixture.stop();
  await real.stop();
});

function shown(reply: RespValue): string {
  if (reply.type === 'array') return `[${reply.items.map(shown).join(' ')}]`;
  if (reply.type === 'map') return `{${reply.entries.flat().map(shown).join(' ')}}`;
  return 'value' in reply ? `${reply.type} ${String(reply.value)}` : reply.type;
}

function sortedItems(reply: RespValue): string[] {
  return reply.type === 'array' ? reply.items.map(shown).toSorted() : [shown(reply)];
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
])('CLUSTER %s', async (line) => {
  const words = ['CLUSTER', ...line.split(' ')];
  const reply = await ours.command(...words);
  expect(sortedItems(reply)).toEqual(sortedItems(await theirs.command(...words)));
});

test('GETKEYSINSLOT returns no more keys than asked for', async () => {
  const reply = await ours.command('CLUSTER', 'GETKEYSINSLOT', `${SLOT}`, '7');
  const all = sortedItems(await theirs.command('CLUSTER', 'GETKEYSINSLOT', `${SLOT}`, '100'));
  const keys = sortedItems(reply);
  expect(keys.length).toBe(7);
  expect(keys.every((key) => all.includes(key))).toBe(true);
});

test('nodes have no failure reports', async () => {
  for (const client of [ours, theirs]) {
    const id = shown(await client.command('CLUSTER', 'MYID')).slice('bulk '.length);
    expect(shown(await client.command('CLUSTER', 'COUNT-FAILURE-REPORTS', id))).toBe('integer 0');
  }
});

test('commands behind it wait, those of other clients do not; in a transaction it runs at EXEC', async () => {
  const words = ['CLUSTER', 'COUNTKEYSINSLOT', `${SLOT}`] as const;
  await ours.send(
    `${words.join(' ')}\r\nPING\r\nMULTI\r\n${words.join(' ')}\r\nDBSIZE\r\nEXEC\r\n`,
  );
  const other = await fixture.connect();
  expect(shown(await other.command('PING'))).toBe('simple PONG');
  expect((await ours.replies(2)).map(shown)).toEqual(['integer 40', 'simple PONG']);
  expect((await ours.replies(4)).map(shown).at(-1)).toMatch(/^\[integer 40 integer \d+\]$/);
  await ours.send(`MULTI\r\n${words.join(' ')}\r\nPING\r\nEXEC\r\n`);
  expect((await ours.replies(4)).map(shown).at(-1)).toBe('[integer 40 simple PONG]');
  await other.close();
});

test('limits: time, memory, searches at once', async () => {
  const cases = [
    [{ slotScanTimeoutMs: 0 }, /^error ERR the keys .* within 0 ms \(slot_scan_timeout_ms\)/],
    [{ slotScanBytesMax: 100 }, /^error ERR the keys of this slot take more than 100 bytes/],
    [{ slotScansMax: 0 }, /^error ERR too many scans .* at most 0 \(slot_scans_max\)/],
    [{ dedicatedConnectionsMax: 1 }, /^integer/],
  ] as const;
  for (const [options, text] of cases) {
    const limited = await startFixture(['0-16383'], options);
    await using client = await limited.connect();
    for (let i = 0; i < 2000; i++) await client.command('SET', `{tag}${i}`, 'x');
    expect(shown(await client.command('CLUSTER', 'COUNTKEYSINSLOT', `${SLOT}`))).toMatch(text);
    await limited.stop();
  }
});

test.each([
  ['-NOPERM no\r\n', 'error NOPERM no'],
  ['+OK\r\n', 'error ERR the server answered SCAN with something else'],
  ['*2\r\n$1\r\n0\r\n*1\r\n$-1\r\n', 'error ERR the server answered SCAN with something else'],
])('a server that answers SCAN with %j', async (answer, text) => {
  const isScan = (request: readonly Buffer[]): boolean => String(request[0]) === 'SCAN';
  await using peer = await startScriptedPeer({
    connections: [[], []],
    always: (request) => (isScan(request) ? answer : ':1\r\n'),
  });
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
  await using client = await RawClient.connect(proxy.address);
  expect(shown(await client.command('CLUSTER', 'COUNTKEYSINSLOT', '1'))).toBe(text);
  proxy.destroy();
});
