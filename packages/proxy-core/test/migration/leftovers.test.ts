import { RawClient, startFaultRelay, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { high } from '../moving-slots.ts';
import { createProxyServer } from '../program-proxy.ts';
import { TextClient } from '../shards.ts';
import { HALVES } from '../standalone-fixture.ts';

const RECORD_KEY = 'undermoon:migrations';
const RECORD = `handed-over - - ${HALVES[1]}`;

/** Starts a proxy whose server has handed over `key`, and waits until the cleanup is held up in a relay. */
async function holdCleanup(key: string) {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const direct = await RawClient.connect(redis.address);
  onTestFinished(() => direct.close());
  const server = new TextClient(direct);
  await server.query(`SET ${key} old`, 'SELECT 15', ['SET', RECORD_KEY, RECORD]);
  const relay = await startFaultRelay({ target: redis });
  onTestFinished(() => relay[Symbol.asyncDispose]());
  relay.freezeRepliesAfter = 'um-copy-leftovers';
  const proxy = await createProxyServer({ address: '127.0.0.1:0' }).listen();
  onTestFinished(() => proxy.destroy());
  const keepLowHalf = (epoch: number): Promise<unknown> =>
    setCluster(proxy, [[relay.address, HALVES[0]]], { epoch, peers: [['127.0.0.1:1', HALVES[1]]] });
  await keepLowHalf(1);
  await expect.poll(() => relay.isFrozen.down).toBe(true);
  return { server, relay, proxy, keepLowHalf };
}

test('stops deleting the keys of slots that the metadata returns to the server', async () => {
  const [key = ''] = high;
  const { server, relay, proxy } = await holdCleanup(key);
  await setCluster(proxy, [[relay.address, ALL_SLOTS]], { epoch: 2 });
  relay.thaw();
  await expect.poll(() => server.query(`GET ${RECORD_KEY}`)).not.toEqual([RECORD]);
  expect(await server.query('SELECT 0', `GET ${key}`)).toEqual(['OK', 'old']);
});

test('does not scan again after other changes of the metadata', async () => {
  const [key = ''] = high;
  const { server, relay, keepLowHalf } = await holdCleanup(key);
  await keepLowHalf(2);
  relay.thaw();
  await expect.poll(() => server.query(`GET ${RECORD_KEY}`)).not.toEqual([RECORD]);
  const [, count, stats] = await server.query('SELECT 0', 'DBSIZE', 'INFO commandstats');
  expect(count).toBe('0');
  // The other one looks for records of transactions.
  expect(stats).toContain('cmdstat_scan:calls=2,');
});
