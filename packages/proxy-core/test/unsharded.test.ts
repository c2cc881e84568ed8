// Database 0 of a cluster whose setting `sharding` is false. Proxy 0 has the only shard, and proxy 1 forwards to it.
import { until } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS } from './fixture.ts';
import { keysIn, Shards, type SlotAssignment, type TextClient } from './shards.ts';

const ONE_SHARD: readonly SlotAssignment[] = [[ALL_SLOTS, 0, 0]];
const UNSHARDED: [string, string][] = [['sharding', 'false']];
const MOVE = "redis.call('SET', 'undeclared', 1) return redis.call('RENAME', KEYS[1], KEYS[2])";
const OWN_KEY = "return redis.call('SET', 'undermoon:' .. 'moves', 1)";

let shards: Shards;

beforeAll(async () => {
  shards = await Shards.start(2, {}, { threads: 2 });
});

beforeEach(async () => {
  await shards.closeClients();
  await shards.flush();
  await shards.sendMetadata(ONE_SHARD, { config: UNSHARDED });
});

afterAll(() => shards.stop());

/** Runs commands whose keys are all in different slots. */
async function expectOneServer(client: TextClient): Promise<void> {
  const script = ['EVAL', MOVE, '2', 'a', 'c'];
  expect(await client.query('MSETNX a 1 b 2', script, 'MGET a b c undeclared')).toEqual([
    '1',
    'OK',
    '[(nil) 2 1 1]',
  ]);
  expect(await client.query('WATCH b c', 'MULTI', 'RENAME b d', 'INCR c', 'EXEC')).toEqual([
    'OK',
    'OK',
    'QUEUED',
    'QUEUED',
    '[OK 2]',
  ]);
  expect(await client.query('RPUSH list d c', 'SORT list BY nosort GET *')).toEqual(['2', '[2 2]']);
  expect(await client.query('BLMOVE list done LEFT LEFT 0', 'BLPOP none done 0')).toEqual([
    'd',
    '[done d]',
  ]);
  const keyless = ['EVAL', "return #redis.call('KEYS', '*')", '0'];
  expect(await client.query(keyless, 'DBSIZE', 'FLUSHDB')).toEqual(['4', '4', 'OK']);
}

describe.each([0, 1])('through proxy %i', (index) => {
  test('commands take any keys, also after sharding was turned on and off', async () => {
    const client = await shards.connect(index);
    await expectOneServer(client);
    await shards.sendMetadata(ONE_SHARD);
    const script = ['EVAL', MOVE, '2', 'a', 'c'];
    expect(await client.query('SET a 1', script, 'FLUSHDB')).toEqual(['OK', 'OK', 'OK']);
    await shards.sendMetadata(ONE_SHARD, { config: UNSHARDED });
    await expectOneServer(client);
  });

  test('a scan continues across a change of the setting', async () => {
    const client = await shards.connect(index);
    const keys = keysIn(ALL_SLOTS, 200);
    await client.query(['MSET', ...keys.flatMap((key) => [key, '1'])]);
    const found = new Set<string>();
    let cursor = '0';
    let isSharded = false;
    do {
      const [page = ''] = await client.query(`SCAN ${cursor} COUNT 50`);
      const [next = '', ...names] = page.match(/[\w:]+/g) ?? [];
      for (const name of names) found.add(name);
      cursor = next;
      isSharded = !isSharded;
      await shards.sendMetadata(ONE_SHARD, isSharded ? {} : { config: UNSHARDED });
    } while (cursor !== '0');
    expect(found).toEqual(new Set(keys));
  });

  test('what began without sharding does not reach the wrong shard after a scale-out', async () => {
    const [key = ''] = keysIn('0-100', 1);
    const [queued, watcher, blocked] = [
      await shards.connect(index),
      await shards.connect(index),
      await shards.connect(index),
    ];
    await queued.query('MULTI', `SET ${key} 1`);
    await watcher.query(`WATCH ${key}`);
    const popped = blocked.query(`BLPOP ${key} 0`);
    const observer = await shards.connectToCluster();
    await until(
      'BLPOP blocks',
      async () => (await observer.query('INFO clients')).join().includes('blocked_clients:1'),
      { timeoutMs: 10_000 },
    );
    await shards.sendMetadata(ONE_SHARD);
    await shards.sendMetadata([
      ['0-100', 1, 1],
      ['101-16383', 0, 0],
    ]);
    expect(await popped).toEqual([expect.stringMatching(/^UNBLOCKED the cluster is adding/)]);
    // That error may be the other proxy's. CLIENT LIST reaches each thread of this one after its new table.
    await (await shards.connectToCluster(index)).query('CLIENT LIST');
    expect(await queued.query('EXEC')).toEqual([expect.stringMatching(/^EXECABORT/)]);
    expect(await watcher.query('MULTI', 'INCR other', 'EXEC')).toEqual(['OK', 'QUEUED', '(nil)']);
  });
});

test('the proxy of the master accepts any keys from one that has yet to turn sharding on', async () => {
  await shards.sendMetadata(ONE_SHARD, { to: [0] });
  const client = await shards.connect(1);
  expect(await client.query('MSET x 1 y 2', 'DEL x y')).toEqual(['OK', '2']);
  await expectOneServer(client);
});

test('the cluster port keeps the rules of Redis Cluster', async () => {
  const [owner, other] = [await shards.connectToCluster(0), await shards.connectToCluster(1)];
  expect(await owner.query('SET a 1', 'MGET a b')).toEqual([
    'OK',
    "CROSSSLOT Keys in request don't hash to the same slot",
  ]);
  expect(await other.query('GET a')).toEqual([`MOVED 15495 ${shards.proxies[0]?.address}`]);
});

test('users and tenants use any keys that they are allowed', async () => {
  const secured = await Shards.start(1, {
    controlPassword: 'control-secret',
    authenticate: ({ password }) =>
      password === 'tenant' ? { keyPrefix: 't:' } : { user: 'app', rules: '~* +@all -debug' },
  });
  onTestFinished(() => secured.stop());
  await secured.sendMetadata(ONE_SHARD, { config: UNSHARDED });
  for (const index of [0, 1]) {
    const [user, tenant] = [await secured.connect(index), await secured.connect(index)];
    await user.query('AUTH app');
    await tenant.query('AUTH tenant');
    await expectOneServer(user);
    expect(await user.query(['EVAL', OWN_KEY, '0'])).toEqual([expect.stringMatching(/reserved/)]);
    expect(await tenant.query('SET a 1', ['EVAL', MOVE, '2', 'a', 'c'])).toEqual(['OK', 'OK']);
    expect(await user.query('MGET t:c t:undeclared', 'FLUSHDB')).toEqual(['[1 1]', 'OK']);
  }
});
