import { stringKeySlot, hasSlot } from '@undermoon/slots';
import type { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { PRODUCTION_DEFAULTS } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';
import { connect, type Migration, POLL, ShapeFixture } from './shape-fixture.ts';

const KEYS = Array.from({ length: 10 }, (_, index) => `key:${index}`);
const OPTIONS = { ...PRODUCTION_DEFAULTS, standaloneAddress: '127.0.0.1:0' };

// In slot 15495.
const HIGH = '{a}';
const OUT: readonly Migration[] = [
  { from: 0, to: 1, ranges: [[5000, 9999]] },
  { from: 0, to: 2, ranges: [[10_000, 16_383]] },
];
// The middle shard is a source and a destination at once.
const BACK: readonly Migration[] = [
  { from: 1, to: 0, ranges: [[5000, 9999]] },
  { from: 2, to: 1, ranges: [[10_000, 16_383]] },
];

/**
 * Increments every key in rounds, and checks each reply. The returned function stops after one more round, and
 * resolves to the first wrong reply, or `null`.
 */
function count(increment: (key: string) => Promise<string>): () => Promise<string | null> {
  let isStopped = false;
  const run = async (): Promise<string | null> => {
    for (let round = 1, isLast = false; !isLast; round++) {
      isLast = isStopped;
      const replies = await Promise.all(KEYS.map(increment));
      const wrong = replies.find((reply) => reply !== `${round}`);
      if (wrong !== undefined) return `round ${round}: ${wrong}`;
    }
    return null;
  };
  const result = run();
  return () => {
    isStopped = true;
    return result;
  };
}

async function transact(client: RawClient, command: string): Promise<string> {
  const replies = await Promise.all(['MULTI', command, 'EXEC'].map((line) => query(client, line)));
  return replies[2]!.replace(/^\[(.*)\]$/, '$1');
}

test.each([1, 2])('clients notice no migration within a proxy with %i threads', async (threads) => {
  const shape = { servers: [4], shards: [[0], [0], [0]], ownerCount: 1 };
  const fixture = await ShapeFixture.start(shape, { ...OPTIONS, threads });
  const { address, standaloneAddress } = fixture.proxies[0]!;
  const [plain, scripts, transactions, blocked, standalone, database] = await Promise.all([
    connect(address),
    connect(address),
    connect(address),
    connect(address),
    connect(standaloneAddress),
    connect(standaloneAddress),
  ]);
  await query(database, 'SELECT 3');
  const digest = await query(scripts, "SCRIPT LOAD return(redis.call('INCR',KEYS[1]))");
  await scripts.command(
    'FUNCTION',
    'LOAD',
    "#!lua name=l\nredis.register_function('f', function(k) return redis.call('INCR', k[1]) end)",
  );
  const popped = query(blocked, `BLPOP ${HIGH}list 0`);
  const stops = [
    count((key) => query(plain, `INCR a${key}`)),
    count((key) => query(scripts, `EVALSHA ${digest} 1 b${key}`)),
    count((key) => query(scripts, `FCALL f 1 c${key}`)),
    count((key) => transact(transactions, `INCR d${key}`)),
    count((key) => transact(standalone, `INCR e${key}`)),
    count((key) => query(database, `INCR ${key}`)),
  ];
  await fixture.migrate(OUT);
  await fixture.migrate(BACK);
  for (const stop of stops) expect(await stop()).toBeNull();
  await query(plain, `RPUSH ${HIGH}list element`);
  expect(await popped).toBe(`[${HIGH}list element]`);

  // Each server is left with the keys of its own slots.
  for (const { master, slots } of fixture.shards) {
    const server = await connect(master.redis.address);
    const listStray = async (): Promise<string[]> => {
      const keys = (await query(server, 'KEYS ?key:*')).slice(1, -1).split(' ');
      return keys.filter((key) => key !== '' && !hasSlot(slots, stringKeySlot(key)));
    };
    await expect.poll(listStray, POLL).toEqual([]);
  }
});

test('counts keys and delivers messages once between the handover and the commit', async () => {
  const fixture = await ShapeFixture.start(
    { servers: [3], shards: [[0], [0], [0]], ownerCount: 1 },
    OPTIONS,
  );
  const { address, standaloneAddress } = fixture.proxies[0]!;
  const clients = await Promise.all([connect(address), connect(standaloneAddress)]);
  const [client, standalone] = clients;
  const [subscriber, former] = await Promise.all([connect(address), connect(address)]);
  for (const key of KEYS) await query(client, `SET ${key} value`);
  await query(subscriber, 'SUBSCRIBE news');
  await query(former, `SSUBSCRIBE ${HIGH}`);
  fixture.begin(OUT);
  await fixture.waitForFinished();
  await expect.poll(() => query(client, 'UMCTL REPORT'), POLL).toMatch(/handed over.*handed over/s);

  for (const each of clients) {
    expect(await query(each, 'DBSIZE')).toBe(`${KEYS.length}`);
    expect((await query(each, 'KEYS *')).split(' ')).toHaveLength(KEYS.length);
  }
  expect(await query(client, 'CLUSTER INFO')).toContain('cluster_state:ok');
  // A new subscription is confirmed once every link has the earlier ones.
  await query(subscriber, 'SUBSCRIBE other');
  // The channel has moved between two servers of one proxy, so there is no redirect to report the gap.
  await former.closed;
  const shardSubscriber = await connect(address);
  await query(shardSubscriber, `SSUBSCRIBE ${HIGH}`);
  for (const text of ['first', 'second']) {
    const received = [subscriber.reply(), shardSubscriber.reply()];
    expect(await query(standalone, `PUBLISH news ${text}`)).toBe('1');
    expect(await query(client, `SPUBLISH ${HIGH} ${text}`)).toBe('1');
    for (const message of await Promise.all(received)) {
      expect(message).toMatchObject({ items: [{}, {}, { value: Buffer.from(text) }] });
    }
  }
});

test('migrates within a proxy, to it and from it at once, with two replicas and with none', async () => {
  const shape = { servers: [2, 2, 1], shards: [[0], [1], [0, 1, 2]], ownerCount: 2 };
  const fixture = await ShapeFixture.start(shape, OPTIONS);
  const clients = await Promise.all(
    fixture.proxies.map((proxy) => connect(proxy.standaloneAddress)),
  );
  const stops = clients.map((client, i) => count((key) => query(client, `INCR ${i}${key}`)));
  await fixture.migrate([
    { from: 0, to: 2, ranges: [[0, 3999]] },
    { from: 0, to: 1, ranges: [[4000, 5999]] },
    { from: 1, to: 2, ranges: [[12_000, 16_383]] },
  ]);
  await fixture.migrate([
    { from: 2, to: 0, ranges: [[12_000, 16_383]] },
    { from: 2, to: 1, ranges: [[0, 3999]] },
  ]);
  for (const stop of stops) expect(await stop()).toBeNull();
});

test('lists the functions of a master with slots, because a new one may have none yet', async () => {
  const fixture = await ShapeFixture.start(
    { servers: [1, 1], shards: [[0], [1]], ownerCount: 1 },
    { standaloneAddress: '127.0.0.1:0' },
  );
  const [owner, added] = fixture.shards.map(({ master }) => master);
  const library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
  await query(
    await connect(added!.redis.address),
    'ACL SETUSER default -function|restore -function|load',
  );
  await (await connect(owner!.redis.address)).command('FUNCTION', 'LOAD', library);
  fixture.begin([{ from: 0, to: 1, ranges: [[0, 99]] }]);
  expect(await query(await connect(added!.proxy.standaloneAddress), 'FUNCTION LIST')).toContain(
    'shop',
  );
});
