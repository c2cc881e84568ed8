import { encodeSetCluster, type SetCluster } from '@undermoon/cluster-meta';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import {
  largeMetadata,
  MANY_PROXIES,
  SINGLE_SLOTS_OF_MANY,
  SINGLE_SLOTS_OF_TWO,
} from './large-metadata.ts';
import { useProxies } from './use-proxies.ts';

const LOCAL = '127.0.0.1:1';
const proxies = useProxies();

async function connect(proxy: ProxyServer): Promise<RawClient> {
  const client = await RawClient.connect(proxy.address);
  proxies.onCleanup(() => client.close());
  return client;
}

function encodeFrame(document: SetCluster, compress = false): Buffer {
  return encodeCommand(['UMCTL', 'SETCLUSTER', ...encodeSetCluster(document, { compress })]);
}

const textOf = (value: RespValue): string =>
  value.type === 'simple' || value.type === 'error' ? value.value : JSON.stringify(value);

test.each([
  ['a thousand proxies', MANY_PROXIES],
  ['single slots of two proxies', SINGLE_SLOTS_OF_TWO],
  ['single slots of a thousand', SINGLE_SLOTS_OF_MANY],
])('accepts %s, uncompressed and compressed', async (_, shape) => {
  const proxy = await proxies.start();
  const client = await connect(proxy);
  for (const [index, compress] of [false, true].entries()) {
    await client.send(
      encodeFrame(largeMetadata(shape, { epoch: index + 1, local: LOCAL }), compress),
    );
    expect(textOf(await client.reply())).toBe('OK');
    expect(proxy.epoch).toBe(index + 1);
    const ranges = await client.command('CLUSTER', 'SLOTS');
    expect(ranges.type === 'array' && ranges.items).toHaveLength(shape.proxies * shape.rangesEach);
  }
});

test("replies only after the metadata is applied, and delays the sender's later commands", async () => {
  const proxy = await proxies.start();
  const client = await connect(proxy);
  const document = largeMetadata(SINGLE_SLOTS_OF_TWO, { epoch: 7, local: LOCAL });
  await client.send(
    Buffer.concat([
      encodeCommand(['PING']),
      encodeFrame(document),
      encodeCommand(['UMCTL', 'GETEPOCH']),
      encodeCommand(['CLUSTER', 'SLOTS']),
      encodeCommand(['ECHO', 'last']),
    ]),
  );
  const [ping, set, epoch, slots, last] = await client.replies(5);
  expect([ping, set, epoch]).toMatchObject([{ value: 'PONG' }, { value: 'OK' }, { value: 7 }]);
  expect(slots).toMatchObject({ type: 'array' });
  expect(JSON.stringify(last)).toContain(JSON.stringify(Buffer.from('last')));
});

test('applies two concurrent updates in the order in which they complete', async () => {
  const proxy = await proxies.start();
  const [first, second] = [await connect(proxy), await connect(proxy)];
  const replies = [first.reply(), second.reply()];
  const large = encodeFrame(largeMetadata(SINGLE_SLOTS_OF_MANY, { epoch: 9, local: LOCAL }));
  // The large update completes after the small one has arrived.
  await first.send(large);
  await second.send(encodeCommand('UMCTL SETCLUSTER v2 8 NOFLAG c'.split(' ')));
  expect((await Promise.all(replies)).map(textOf)).toContain('OK');
  // The higher epoch wins, whichever update completed first.
  expect(proxy.epoch).toBe(9);
  expect(textOf(await second.command(...'UMCTL SETCLUSTER v2 8 NOFLAG c'.split(' ')))).toBe(
    'OLD_EPOCH',
  );
  await second.send(
    Buffer.concat([
      encodeFrame(largeMetadata(SINGLE_SLOTS_OF_TWO, { epoch: 11, local: LOCAL })),
      encodeCommand('UMCTL SETCLUSTER v2 10 NOFLAG c'.split(' ')),
    ]),
  );
  expect((await second.replies(2)).map(textOf)).toEqual(['OK', 'OLD_EPOCH']);
});

test('applies metadata even if its sender has disconnected', async () => {
  const proxy = await proxies.start();
  const [gone, other] = [await connect(proxy), await connect(proxy)];
  await gone.send(encodeFrame(largeMetadata(SINGLE_SLOTS_OF_TWO, { epoch: 3, local: LOCAL })));
  gone.end();
  await gone.closed;
  while (proxy.epoch !== 3) await other.command('PING');
  expect(await other.command('UMCTL', 'GETEPOCH')).toMatchObject({ value: 3 });
});

test('gives every client the same reply after a routing table swap', async () => {
  const proxy = await proxies.start();
  const sender = await connect(proxy);
  const clients = await Promise.all(Array.from({ length: 12 }, () => connect(proxy)));
  await sender.send(encodeFrame(largeMetadata(SINGLE_SLOTS_OF_TWO, { epoch: 3, local: LOCAL })));
  expect(textOf(await sender.reply())).toBe('OK');
  const query = encodeCommand(['CLUSTER', 'SLOTS']);
  await Promise.all(clients.map((client) => client.send(query)));
  await Promise.all(clients.map((client) => client.reply()));
  const [expected, ...others] = clients.map((client) => client.receivedBytes);
  expect(expected?.length).toBeGreaterThan(1_000_000);
  for (const bytes of others) expect(expected?.equals(bytes)).toBe(true);
});

test('rejects metadata that exceeds the limits', async () => {
  const client = await connect(await proxies.start());
  const local = Array.from({ length: 65 }, (_, i) => ['127.0.0.1:' + (i + 1), '0']).flat();
  const refused = await client.command('UMCTL', 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'c', ...local);
  expect(textOf(refused)).toBe(
    'Failed to parse args: InvalidArgs: 65 nodes: at most 64 (localNodesMax)',
  );
  const other = await connect(await proxies.start());
  const peers = Array.from({ length: 10_001 }, (_, i) => [`h${i}:1`, '0']).flat();
  const many = await other.command(
    'UMCTL',
    'SETCLUSTER',
    'v2',
    '1',
    'NOFLAG',
    'c',
    'PEER',
    ...peers,
  );
  expect(textOf(many)).toContain('peer[10000]: more than 10000 addresses');
  const invalidArg = encodeCommand(['UMCTL', 'SETCLUSTER', 'v2', '1', Uint8Array.of(0xc3), 'c']);
  await other.send(invalidArg);
  expect(textOf(await other.reply())).toBe(
    'Failed to parse args: InvalidArgs: argument 4: not UTF-8',
  );
});
