import { stringKeySlot } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MigrationFixture, pollUntil, getReplyValue } from './migration-fixture.ts';
import { PRODUCTION_DEFAULTS } from '../program-proxy.ts';

// Client state on the source during a slot migration: watched and tracked keys, shard channels and blocked reads.

const KEY = 'key:3';
const MOVED = `MOVED ${stringKeySlot(KEY)} `;
const BYTES = 3_000_000;

let fixture: MigrationFixture;
let client: RawClient;
beforeEach(async () => {
  fixture = await MigrationFixture.start(2, {
    ...PRODUCTION_DEFAULTS,
    standaloneAddress: '127.0.0.1:0',
  });
  await fixture.sendMetadata(['0-16383', null]);
  client = await fixture.connect(0);
  await client.command('SET', KEY, 'old');
});
afterEach(() => fixture.stop());

/** Migrates the upper half of the slots, which contains the key, to the other proxy and commits the migration. */
async function migrate(from: number): Promise<void> {
  const to = 1 - from;
  const range = '8192-16383';
  const owners = (owner: number): (string[] | null)[] =>
    [0, 1].map((index) => [
      ...(index === 0 ? ['0-8191'] : []),
      ...(index === owner ? [range] : []),
    ]);
  await fixture.sendMetadata(owners(-1), [{ range, from, to, epoch: fixture.epoch + 1 }]);
  await pollUntil(async () => (await fixture.finished(to)).length > 0);
  await fixture.sendMetadata(owners(to));
}

test('aborts a transaction on a watched key even if its slot has migrated back', async () => {
  await client.command('WATCH', KEY);
  await migrate(0);
  await fixture.query(1, 'SET', KEY, 'new');
  await migrate(1);
  await client.command('MULTI');
  await client.command('SET', KEY, 'by a transaction');
  expect(await client.command('EXEC')).toEqual({ type: 'null' });
  expect(getReplyValue(await client.command('GET', KEY))).toBe('new');
});

test('loses no write or flush in database 1 while it migrates there and back', async () => {
  await using writer = await RawClient.connect(fixture.proxies[0]!.standaloneAddress!);
  await writer.command('SELECT', '1');
  const state = { isMigrating: true };
  const migrated = migrate(0)
    .then(() => migrate(1))
    .finally(() => (state.isMigrating = false));
  for (let count = 0; state.isMigrating; count++) {
    if (count % 50 === 0) expect(getReplyValue(await writer.command('FLUSHDB'))).toBe('OK');
    // The key's own slot does not move.
    expect(Number(getReplyValue(await writer.command('RPUSH', 'b', 'job')))).toBe((count % 50) + 1);
  }
  await migrated;
});

test('invalidates a tracked key', async () => {
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'TRACKING', 'ON');
  await client.command('GET', KEY);
  const pushed = client.reply();
  await migrate(0);
  const message = await pushed;
  expect(message.type).toBe('push');
  expect(JSON.stringify(message)).toContain(JSON.stringify(Buffer.from('invalidate')));
});

test('publishes keyspace events once for client writes and never for the migration', async () => {
  const servers = await Promise.all(fixture.redis.map(({ address }) => RawClient.connect(address)));
  for (const server of servers)
    await server.command('CONFIG', 'SET', 'notify-keyspace-events', 'KEA');
  const subscribers = await Promise.all([fixture.connect(0), fixture.connect(1)]);
  for (const subscriber of subscribers) await subscriber.command('PSUBSCRIBE', '*');
  const received = subscribers.map((subscriber) => subscriber.replies(2));
  await migrate(0);
  await pollUntil(async () => getReplyValue((await servers[0]?.command('DBSIZE'))!) === 0);
  await fixture.query(0, 'SET', 'b', 'stays');
  await fixture.query(1, 'APPEND', KEY, 'has moved');
  const channels = (await Promise.all(received)).map((messages) =>
    messages.map((message) => message.type === 'array' && getReplyValue(message.items[2]!)),
  );
  expect(channels).toEqual([
    ['__keyspace@0__:b', '__keyevent@0__:set'],
    [`__keyspace@0__:${KEY}`, '__keyevent@0__:append'],
  ]);
});

test('keeps compression, scripts and commands with keys on both sides working', async () => {
  fixture.config = ['compression_strategy', 'set_get_only'];
  await fixture.sendMetadata(['0-16383', null]);
  await using standalone = await RawClient.connect(fixture.proxies[0]?.standaloneAddress ?? '');
  const value = 'x'.repeat(1000);
  await standalone.command('MSET', KEY, value, 'b', value);
  const script = String(
    getReplyValue(
      await standalone.command('SCRIPT', 'LOAD', "return redis.call('EXISTS', KEYS[1])"),
    ),
  );
  let isMoved = false;
  const moved = migrate(0).then(() => (isMoved = true));
  for (let isLast = false; !isLast;) {
    isLast = isMoved;
    const values = await standalone.command('MGET', 'b', KEY);
    expect(values.type === 'array' ? values.items.map(getReplyValue) : values).toEqual([
      value,
      value,
    ]);
  }
  await moved;
  expect(getReplyValue(await fixture.query(1, 'GET', KEY))).toBe(value);
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  expect(getReplyValue(await fixture.query(1, 'EVALSHA', script, '1', KEY))).toBe(1);
});

test('unsubscribes clients from a shard channel', async () => {
  const channel = `{${KEY}}channel`;
  await client.command('SSUBSCRIBE', channel);
  const pushed = client.reply();
  await migrate(0);
  const message = await pushed;
  const args = message.type === 'array' ? message.items.map(getReplyValue) : [];
  expect(args).toEqual(['sunsubscribe', channel, 0]);
  expect(getReplyValue(await client.command('SSUBSCRIBE', channel))).toContain(MOVED);
});

test.each([
  ['XREAD', 'BLOCK', '0', 'STREAMS', `{${KEY}}stream`, '$'],
  ['BZPOPMIN', `{${KEY}}set`, '0'],
  ['BLMOVE', `{${KEY}}from`, `{${KEY}}to`, 'LEFT', 'LEFT', '0'],
])('redirects %s while it is blocked', async (...args) => {
  const reply = client.command(...args);
  await pollUntil(async () =>
    /blocked_clients:1/.test(String(getReplyValue(await fixture.query(0, 'INFO')))),
  );
  await migrate(0);
  expect(getReplyValue(await reply)).toContain(MOVED);
});

test('counts keys in transit once, on the proxy that serves them', async () => {
  const value = 'x'.repeat(1000);
  const fill = `for i = 1, ${BYTES / 1000} do redis.call('SET', '{${KEY}}' .. i, ARGV[1]) end`;
  const servers = await Promise.all(fixture.redis.map(({ address }) => RawClient.connect(address)));
  await servers[0]?.command('EVAL', fill, '0', value);
  const total = BYTES / 1000 + 1;
  const fetchSize = async (index: number): Promise<unknown> =>
    getReplyValue(await fixture.query(index, 'DBSIZE'));
  fixture.config = ['migration_bytes_per_second', '1000000'];
  const range = '8192-16383';
  await fixture.sendMetadata(
    ['0-8191', null],
    [{ range, from: 0, to: 1, epoch: fixture.epoch + 1 }],
  );
  await pollUntil(async () => Number(getReplyValue((await servers[1]?.command('DBSIZE'))!)) > 100);
  expect([await fetchSize(0), await fetchSize(1)]).toEqual([total, 0]);
  expect(await fixture.finished(1)).toEqual([]);
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', null], [{ range, from: 0, to: 1, epoch: 2 }]);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect([await fetchSize(0), await fetchSize(1)]).toEqual([0, total]);
});

test('transfers and hands over nothing while migrations are paused, but forwards writes', async () => {
  const destination = await RawClient.connect(fixture.redis[1]?.address ?? '');
  const hasThere = async (key: string): Promise<unknown> =>
    getReplyValue(await destination.command('EXISTS', key));
  const plan = [{ range: '8192-16383', from: 0, to: 1, epoch: fixture.epoch + 1 }];
  fixture.config = ['migration_paused', 'true'];
  await fixture.sendMetadata(['0-8191', null], plan);
  await pollUntil(async () => (await fixture.progress(0)).sourceKeys > 0);
  expect(await fixture.progress(0)).toMatchObject({ state: 'paused' });
  await fixture.query(0, 'SET', `{${KEY}}new`, 'value');
  await pollUntil(async () => (await hasThere(`{${KEY}}new`)) === 1);
  expect(await hasThere(KEY)).toBe(0);
  expect(await fixture.finished(1)).toEqual([]);
  fixture.config = [];
  await fixture.sendMetadata(['0-8191', null], plan);
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  expect(await hasThere(KEY)).toBe(1);
});

test('gives a client that enabled migration notifications time to follow before redirecting it', async () => {
  const refused = await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  expect(getReplyValue(refused)).toContain('needs RESP3');
  await client.command('HELLO', '3');
  const args = ['MAINT_NOTIFICATIONS', 'ON', 'moving-endpoint-type', 'internal-ip'];
  expect(getReplyValue(await client.command('CLIENT', ...args))).toBe('OK');
  await client.command('CLIENT', 'SETINFO', 'LIB-NAME', 'node-redis');
  client.forgetReceived();
  const pushed = Promise.all([client.reply(), client.reply()]);
  const plan = { range: '8192-16383', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.sendMetadata(['0-8191', null], [plan]);
  await pushed;
  const id = plan.epoch * 16_384 + 8192;
  const [from = '', to = ''] = fixture.proxies.map(({ address }) => address);
  const ends = [from, to].map((address) => `$${address.length}\r\n${address}\r\n`).join('');
  expect(client.receivedBytes.toString()).toBe(
    `>3\r\n$10\r\nSMIGRATING\r\n:${id}\r\n$10\r\n8192-16383\r\n` +
      `>3\r\n$9\r\nSMIGRATED\r\n:${id}\r\n*1\r\n*3\r\n${ends}$10\r\n8192-16383\r\n`,
  );
  expect(getReplyValue(await client.command('GET', KEY))).toBe('old');
  await client.command('MULTI');
  await client.command('SET', KEY, 'new');
  expect((await client.command('EXEC')).type).toBe('array');
  const other = await fixture.connect(0);
  expect(getReplyValue(await other.command('GET', KEY))).toContain(MOVED);
  await other.close();
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  expect(getReplyValue(await client.command('GET', KEY))).toBe('new');
  await pollUntil(async () =>
    String(getReplyValue(await client.command('GET', KEY))).startsWith(MOVED),
  );
});

test('sends SMIGRATED to an idle client only before a reply, never while it routes a pipeline', async () => {
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  await migrate(0);
  expect((await client.command('COMMAND', 'GETKEYS', 'GET', KEY)).type).toBe('array');
  const [start, end, set, get] = await Promise.all([
    client.command('SET', KEY, 'new'),
    client.command('GET', KEY),
    client.reply(),
    client.reply(),
  ]);
  expect([start.type, end.type]).toEqual(['push', 'push']);
  expect([getReplyValue(set), getReplyValue(get)]).toEqual(['OK', 'new']);
  expect(getReplyValue(await client.command('PING'))).toBe('PONG');
});
