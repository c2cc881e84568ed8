// Commands without keys from cluster clients that do not know that another proxy has got slots.
import { getAddressPort, parseNodeAddress } from '@undermoon/cluster-meta';
import type { RawClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { query } from '../use-replicated.ts';
import { connect, type Migration, POLL, ShapeFixture } from './shape-fixture.ts';

const KEYS = Array.from({ length: 200 }, (_, index) => `key:${index}`).toSorted();
const OPTIONS = { standaloneAddress: '127.0.0.1:0' };
/** The second proxy gives some of its slots to the third, which has two masters, and to the fourth. */
const SCALE_OUT: readonly Migration[] = [
  { from: 1, to: 2, ranges: [[10_000, 11_999]] },
  { from: 1, to: 3, ranges: [[12_000, 13_999]] },
  { from: 1, to: 4, ranges: [[14_000, 16_383]] },
];

type Send = (args: string[]) => Promise<unknown>;

/** Returns the keys that a scan of one node finds. */
async function scan(send: Send): Promise<string[]> {
  const found: string[] = [];
  let cursor = '0';
  do {
    const page = (await send(['SCAN', cursor, 'COUNT', '7'])) as [string, string[]];
    // Some clients keep the cursor in a JavaScript number.
    cursor = String(Number(page[0]));
    found.push(...page[1]);
    expect(cursor).not.toBe('NaN');
  } while (cursor !== '0');
  return found;
}

function toSend(client: RawClient): Send {
  return async (args) => {
    const words = (await query(client, args.join(' '))).match(/[^\s[\]]+/g) ?? [];
    return args[0] === 'SCAN' ? [words[0], words.slice(1)] : words;
  };
}

async function collect(
  nodes: readonly Send[],
  list: (send: Send) => Promise<unknown>,
): Promise<string[]> {
  return ((await Promise.all(nodes.map(list))) as string[][]).flat().toSorted();
}

async function writeKeys({ proxies }: ShapeFixture): Promise<RawClient> {
  const writer = await connect(proxies[0]!.standaloneAddress);
  await Promise.all(KEYS.map((key) => query(writer, `SET ${key} 1`)));
  return writer;
}

test('idle clients find and flush all keys after a scale-out', async () => {
  const shape = { servers: [1, 1, 2, 1], shards: [[0], [1], [2], [2], [3]], ownerCount: 2 };
  const fixture = await ShapeFixture.start(shape, OPTIONS);
  const standalone = await writeKeys(fixture);
  const addresses = fixture.proxies.map(({ address }) => address);
  const seed = { host: '127.0.0.1', port: getAddressPort(parseNodeAddress(addresses[0])!) };
  const ioredis = new Cluster([seed]);
  // With RESP3, it would be notified of the migration.
  const nodeRedis = createCluster({ rootNodes: [{ socket: seed }], RESP: 2 });
  onTestFinished(() => {
    ioredis.disconnect();
    nodeRedis.destroy();
  });
  await Promise.all([nodeRedis.connect(), ioredis.ping()]);
  // Its only old connection is to the proxy that keeps its slots.
  const old = await connect(addresses[0]!);
  await query(old, 'PING');
  await fixture.migrate(SCALE_OUT);
  // The source deletes the keys that it has handed over.
  await expect.poll(() => query(standalone, 'DBSIZE'), POLL).toBe('200');

  const fresh = await Promise.all(addresses.map((address) => connect(address)));
  const clients: Send[][] = [
    ioredis.nodes('master').map(
      (node) =>
        ([name, ...args]) =>
          node.call(name!, ...args),
    ),
    nodeRedis.masters.map(
      (node) => async (args) => (await nodeRedis.nodeClient(node)).sendCommand(args),
    ),
    [toSend(old), toSend(fresh[1]!)],
  ];
  for (const list of [scan, (send: Send) => send(['KEYS', '*'])]) {
    for (const nodes of clients) {
      expect(nodes).toHaveLength(2);
      expect([...new Set(await collect(nodes, list))]).toEqual(KEYS);
    }
    expect(await collect(fresh.map(toSend), list)).toEqual(KEYS);
  }

  for (const [index, nodes] of clients.entries()) {
    await writeKeys(fixture);
    await collect(nodes, (send) => send([index === 0 ? 'FLUSHDB' : 'FLUSHALL']));
    expect(await query(standalone, 'KEYS *')).toBe('[]');
  }
  // In slot 15495.
  await query(standalone, 'SET a 1');
  expect(await query(old, 'RANDOMKEY')).toBe('a');
});

test('a connection that is older than a switchover covers the new master’s proxy until it reads the slot map', async () => {
  const fixture = await ShapeFixture.start({ servers: [1, 1], shards: [[0, 1]] }, OPTIONS);
  const standalone = await writeKeys(fixture);
  await expect.poll(() => query(standalone, 'WAIT 1 100'), POLL).toBe('1');
  const old = await connect(fixture.proxies[0]!.address);
  await query(old, 'PING');
  const [shard] = fixture.shards;
  Object.assign(shard!, { master: shard!.replicas[0], replicas: [shard!.master] });
  fixture.push();
  const fresh = await connect(fixture.proxies[0]!.address);
  await expect.poll(() => query(fresh, 'DBSIZE'), POLL).toBe('0');
  expect(await collect([toSend(old)], scan)).toEqual(KEYS);
  expect(await query(old, 'DBSIZE')).toMatch(/CLUSTERDOWN/);
  expect(await query(old, 'DBSIZE')).toBe('0');

  // A pool may continue the scan on another connection.
  const [cursor] = (await toSend(old)(['SCAN', '0'])) as [string];
  expect(await query(fresh, `SCAN ${cursor} COUNT 1000`)).toContain('key:199');
  await query(old, 'CLUSTER SLOTS');
  expect(await query(old, 'KEYS *')).toBe('[]');
});

test("a library's new connection covers a new proxy, whoever else has read the slot map", async () => {
  const shape = { servers: [1, 1], shards: [[0], [1]], ownerCount: 1 };
  const fixture = await ShapeFixture.start(shape, OPTIONS);
  const runOnce = async (index: number, ...lines: string[]): Promise<string | undefined> => {
    const client = await connect(fixture.proxies[index]!.address);
    await query(client, 'CLIENT SETINFO LIB-NAME library');
    const replies = await Promise.all(lines.map((line) => query(client, line)));
    await client.close();
    return replies.at(-1);
  };
  await fixture.migrate([{ from: 0, to: 1, ranges: [[15_000, 16_383]] }]);
  expect(await runOnce(1, 'SET a 1')).toBe('OK');
  await expect.poll(() => runOnce(0, 'GET a'), POLL).toMatch(/^MOVED/);

  expect(await runOnce(0, 'CLUSTER SLOTS', 'KEYS a')).toBe('[]');
  expect(await runOnce(0, 'KEYS a')).toBe('[a]');
  expect(await runOnce(0, 'FLUSHALL')).toBe('OK');
  expect(await runOnce(1, 'GET a')).toBe('null');
});

test.each(['FUNCTION FLUSH', 'MULTI, FLUSHDB'])(
  'asks for a refresh instead of running %s on too few proxies',
  async (lines) => {
    const fixture = await ShapeFixture.start({
      servers: [1, 1],
      shards: [[0], [1]],
      ownerCount: 1,
    });
    const old = await connect(fixture.proxies[0]!.address);
    await query(old, 'PING');
    await fixture.migrate([{ from: 0, to: 1, ranges: [[0, 99]] }]);
    const replies = await Promise.all(lines.split(', ').map((line) => query(old, line)));
    expect(replies.at(-1)).toMatch(/CLUSTERDOWN/);
  },
);
