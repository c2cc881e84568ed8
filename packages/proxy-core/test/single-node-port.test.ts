// The single-node port, which describes the whole cluster as one node at the address of a load balancer.
import { stringKeySlot } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { keysIn, Shards, TextClient, TWO_EACH } from './shards.ts';

const PORTS = {
  singleNodeAddress: '127.0.0.1:0',
  announceSingleNodeAddress: 'redis.example.com:5299',
};
const ID = /[0-9a-f]{40}/;

let shards: Shards;

beforeAll(async () => {
  shards = await Shards.start(4, PORTS, { threads: 2 });
  await shards.sendMetadata(TWO_EACH);
});

afterAll(() => shards.stop());

async function connect(index: number): Promise<TextClient> {
  const client = await RawClient.connect(shards.proxies[index]?.singleNodeAddress ?? '');
  onTestFinished(() => client.close());
  return new TextClient(client);
}

test('every proxy describes the same node, whatever the metadata', async () => {
  const describeNode = async (index: number): Promise<string[]> =>
    (await connect(index)).query('CLUSTER NODES', 'CLUSTER MYID', 'CLUSTER INFO');
  const first = await describeNode(0);
  const [nodes, id, info] = first;
  expect(id).toMatch(ID);
  expect(nodes).toBe(
    `${id} redis.example.com:5299@15299 myself,master - 0 0 0 connected 0-16383\n`,
  );
  expect(info).toMatch(/state:ok.*slots_ok:16384.*known_nodes:1\r.*size:1\r/s);
  await shards.sendMetadata(TWO_EACH);
  expect(await describeNode(1)).toEqual(first);

  const { client } = await connect(1);
  for (const name of ['SLOTS', 'SHARDS']) {
    await client.command('CLUSTER', name);
    expect(String(client.receivedBytes)).not.toContain('127.0.0.1');
  }
  expect(String(client.receivedBytes)).toContain(
    `*1\r\n*3\r\n:0\r\n:16383\r\n*4\r\n$17\r\nredis.example.com\r\n:5299\r\n$40\r\n${id}\r\n`,
  );
});

describe.each([0, 1])('through proxy %i', (index) => {
  test('keys of all shards are served without a redirect', async () => {
    await shards.flush();
    const client = await connect(index);
    const keys = TWO_EACH.flatMap(([range]) => keysIn(range, 1));
    expect(await client.query('READONLY', 'ASKING', 'READWRITE')).toEqual(['OK', 'OK', 'OK']);
    for (const key of keys) {
      const slot = stringKeySlot(key);
      expect(
        await client.query(
          `INCR ${key}`,
          `CLUSTER GETKEYSINSLOT ${slot} 5`,
          `CLUSTER COUNTKEYSINSLOT ${slot}`,
        ),
      ).toEqual(['1', `[${key}]`, '1']);
    }
    expect(await client.query(['MGET', ...keys], 'DBSIZE')).toEqual(['[1 1 1 1]', '4']);
  });

  test('only this port says that cluster mode is on', async () => {
    const commands = [
      'HELLO',
      'INFO server cluster',
      'CONFIG GET cluster-enabled',
      'CLUSTER NODES',
    ];
    expect((await (await connect(index)).query(...commands)).join()).toMatch(
      /mode cluster role master.*redis_mode:cluster.*cluster_enabled:1.*enabled yes.*myself/s,
    );
    expect((await (await shards.connect(index)).query(...commands)).join()).toMatch(
      /mode standalone.*redis_mode:standalone.*cluster_enabled:0.*enabled no.*support disabled/s,
    );
  });
});

test.each([
  [{ singleNodeAddress: '127.0.0.1:0' }, 'singleNodeAddress: requires announceSingleNodeAddress'],
  [PORTS, 'singleNodeAddress: requires standaloneAddress'],
  [
    { ...PORTS, standaloneAddress: '127.0.0.1:0', singleNodeAddress: '0.0.0.0:0' },
    'protected mode',
  ],
])('rejects %j', (options, message) => {
  expect(() => createProxyServer(options)).toThrow(message);
});
