import { RawClient, startFaultRelay, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { high } from '../moving-slots.ts';
import { createProxyServer } from '../program-proxy.ts';
import { TextClient } from '../shards.ts';
import { HALVES } from '../standalone-fixture.ts';

const RECORD_KEY = 'undermoon:migrations';

test('stops deleting the keys of slots that the metadata returns to the server', async () => {
  const [key = ''] = high;
  await using redis = await startRedis();
  await using direct = await RawClient.connect(redis.address);
  const server = new TextClient(direct);
  const record = `handed-over - - ${HALVES[1]}`;
  await server.query(`SET ${key} old`, 'SELECT 15', ['SET', RECORD_KEY, record]);
  await using relay = await startFaultRelay({ target: redis });
  relay.freezeRepliesAfter = 'um-copy-leftovers';
  const proxy = await createProxyServer({ address: '127.0.0.1:0' }).listen();
  onTestFinished(() => proxy.destroy());

  await setCluster(proxy, [[relay.address, HALVES[0]]], { peers: [['127.0.0.1:1', HALVES[1]]] });
  await expect.poll(() => relay.isFrozen.down).toBe(true);
  await setCluster(proxy, [[relay.address, ALL_SLOTS]], { epoch: 2 });
  relay.thaw();
  await expect.poll(() => server.query(`GET ${RECORD_KEY}`)).not.toEqual([record]);
  expect(await server.query('SELECT 0', `GET ${key}`)).toEqual(['OK', 'old']);
});
