import { keySlotOf } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MoveFixture, until, valueOf } from './move-fixture.ts';

// What clients have at the source besides keys, when its slots go: watched and tracked keys, shard channels, reads that wait.

const KEY = 'key:3';
const MOVED = `MOVED ${keySlotOf(KEY)} `;
const BYTES = 3_000_000;

let fixture: MoveFixture;
let client: RawClient;
beforeEach(async () => {
  fixture = await MoveFixture.start(2, { plainAddress: '127.0.0.1:0' });
  await fixture.tell(['0-16383', null]);
  client = await fixture.connect(0);
  await client.command('SET', KEY, 'old');
});
afterEach(() => fixture.stop());

/** The upper half of the slots, in which the key is, goes to the other proxy, and the broker makes it final. */
async function move(from: number): Promise<void> {
  const to = 1 - from;
  const range = '8192-16383';
  const owners = (owner: number): (string[] | null)[] =>
    [0, 1].map((index) => [
      ...(index === 0 ? ['0-8191'] : []),
      ...(index === owner ? [range] : []),
    ]);
  await fixture.tell(owners(-1), [{ range, from, to, epoch: fixture.epoch + 1 }]);
  await until(async () => (await fixture.finished(to)).length > 0);
  await fixture.tell(owners(to));
}

test('a transaction on a watched key is not executed, also when its slot has come back', async () => {
  await client.command('WATCH', KEY);
  await move(0);
  await fixture.ask(1, 'SET', KEY, 'new');
  await move(1);
  await client.command('MULTI');
  await client.command('SET', KEY, 'by a transaction');
  expect(await client.command('EXEC')).toEqual({ type: 'null' });
  expect(valueOf(await client.command('GET', KEY))).toBe('new');
});

test('a tracked key is invalidated', async () => {
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'TRACKING', 'ON');
  await client.command('GET', KEY);
  const pushed = client.reply();
  await move(0);
  const message = await pushed;
  expect(message.type).toBe('push');
  expect(JSON.stringify(message)).toContain(JSON.stringify(Buffer.from('invalidate')));
});

test('subscribers hear what clients do with keys, once, and nothing of the move', async () => {
  const servers = await Promise.all(fixture.redis.map(({ address }) => RawClient.connect(address)));
  for (const server of servers)
    await server.command('CONFIG', 'SET', 'notify-keyspace-events', 'KEA');
  const subscribers = await Promise.all([fixture.connect(0), fixture.connect(1)]);
  for (const subscriber of subscribers) await subscriber.command('PSUBSCRIBE', '*');
  const heard = subscribers.map((subscriber) => subscriber.replies(2));
  await move(0);
  await until(async () => valueOf((await servers[0]?.command('DBSIZE'))!) === 0);
  await fixture.ask(0, 'SET', 'b', 'stays');
  await fixture.ask(1, 'APPEND', KEY, 'has moved');
  const channels = (await Promise.all(heard)).map((messages) =>
    messages.map((message) => message.type === 'array' && valueOf(message.items[2]!)),
  );
  expect(channels).toEqual([
    ['__keyspace@0__:b', '__keyevent@0__:set'],
    [`__keyspace@0__:${KEY}`, '__keyevent@0__:append'],
  ]);
});

test('compressed values, scripts and commands with keys on both sides work as before', async () => {
  fixture.config = ['compression_strategy', 'set_get_only'];
  await fixture.tell(['0-16383', null]);
  await using plain = await RawClient.connect(fixture.proxies[0]?.plainAddress ?? '');
  const value = 'x'.repeat(1000);
  await plain.command('MSET', KEY, value, 'b', value);
  const script = String(
    valueOf(await plain.command('SCRIPT', 'LOAD', "return redis.call('EXISTS', KEYS[1])")),
  );
  let isMoved = false;
  const moved = move(0).then(() => (isMoved = true));
  for (let isLast = false; !isLast;) {
    isLast = isMoved;
    const values = await plain.command('MGET', 'b', KEY);
    expect(values.type === 'array' ? values.items.map(valueOf) : values).toEqual([value, value]);
  }
  await moved;
  expect(valueOf(await fixture.ask(1, 'GET', KEY))).toBe(value);
  fixture.config = [];
  await fixture.tell(['0-8191', '8192-16383']);
  expect(valueOf(await fixture.ask(1, 'EVALSHA', script, '1', KEY))).toBe(1);
});

test('a shard channel is unsubscribed', async () => {
  const channel = `{${KEY}}channel`;
  await client.command('SSUBSCRIBE', channel);
  const pushed = client.reply();
  await move(0);
  const message = await pushed;
  const words = message.type === 'array' ? message.items.map(valueOf) : [];
  expect(words).toEqual(['sunsubscribe', channel, 0]);
  expect(valueOf(await client.command('SSUBSCRIBE', channel))).toContain(MOVED);
});

test.each([
  ['XREAD', 'BLOCK', '0', 'STREAMS', `{${KEY}}stream`, '$'],
  ['BZPOPMIN', `{${KEY}}set`, '0'],
  ['BLMOVE', `{${KEY}}from`, `{${KEY}}to`, 'LEFT', 'LEFT', '0'],
])('%s is redirected while it waits', async (...words) => {
  const reply = client.command(...words);
  await until(async () => /blocked_clients:1/.test(String(valueOf(await fixture.ask(0, 'INFO')))));
  await move(0);
  expect(valueOf(await reply)).toContain(MOVED);
});

test('keys that are on the way are counted once, where they are served', async () => {
  const value = 'x'.repeat(1000);
  const fill = `for i = 1, ${BYTES / 1000} do redis.call('SET', '{${KEY}}' .. i, ARGV[1]) end`;
  const servers = await Promise.all(fixture.redis.map(({ address }) => RawClient.connect(address)));
  await servers[0]?.command('EVAL', fill, '0', value);
  const total = BYTES / 1000 + 1;
  const sizeOf = async (index: number): Promise<unknown> =>
    valueOf(await fixture.ask(index, 'DBSIZE'));
  fixture.config = ['migration_bytes_per_second', '1000000'];
  const range = '8192-16383';
  await fixture.tell(['0-8191', null], [{ range, from: 0, to: 1, epoch: fixture.epoch + 1 }]);
  await until(async () => Number(valueOf((await servers[1]?.command('DBSIZE'))!)) > 100);
  expect([await sizeOf(0), await sizeOf(1)]).toEqual([total, 0]);
  expect(await fixture.finished(1)).toEqual([]);
  fixture.config = [];
  await fixture.tell(['0-8191', null], [{ range, from: 0, to: 1, epoch: 2 }]);
  await until(async () => (await fixture.finished(1)).length > 0);
  expect([await sizeOf(0), await sizeOf(1)]).toEqual([0, total]);
});

test('while moves are paused nothing is copied or handed over, and writes are passed on', async () => {
  const destination = await RawClient.connect(fixture.redis[1]?.address ?? '');
  const hasThere = async (key: string): Promise<unknown> =>
    valueOf(await destination.command('EXISTS', key));
  const progress = async (): Promise<string> =>
    String(valueOf(await fixture.ask(0, 'UMCTL', 'MOVES')));
  const plan = [{ range: '8192-16383', from: 0, to: 1, epoch: fixture.epoch + 1 }];
  fixture.config = ['migration_paused', 'true'];
  await fixture.tell(['0-8191', null], plan);
  await until(async () => /phase=paused .*total=[1-9]/.test(await progress()));
  await fixture.ask(0, 'SET', `{${KEY}}new`, 'value');
  await until(async () => (await hasThere(`{${KEY}}new`)) === 1);
  expect(await hasThere(KEY)).toBe(0);
  expect(await fixture.finished(1)).toEqual([]);
  fixture.config = [];
  await fixture.tell(['0-8191', null], plan);
  await until(async () => (await fixture.finished(1)).length > 0);
  expect(await hasThere(KEY)).toBe(1);
});

test('a client that wants to be told is not redirected until it had the time to follow', async () => {
  const refused = await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  expect(valueOf(refused)).toContain('needs RESP3');
  await client.command('HELLO', '3');
  const words = ['MAINT_NOTIFICATIONS', 'ON', 'moving-endpoint-type', 'internal-ip'];
  expect(valueOf(await client.command('CLIENT', ...words))).toBe('OK');
  await client.command('CLIENT', 'SETINFO', 'LIB-NAME', 'node-redis');
  client.forgetReceived();
  const pushed = client.reply();
  const plan = { range: '8192-16383', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.tell(['0-8191', null], [plan]);
  expect((await pushed).type).toBe('push');
  const [from = '', to = ''] = fixture.proxies.map(({ address }) => address);
  const ends = [from, to].map((address) => `$${address.length}\r\n${address}\r\n`).join('');
  expect(client.receivedBytes.toString()).toBe(
    `>3\r\n$9\r\nSMIGRATED\r\n:${plan.epoch * 16_384 + 8192}\r\n*1\r\n*3\r\n${ends}$10\r\n8192-16383\r\n`,
  );
  expect(valueOf(await client.command('GET', KEY))).toBe('old');
  await client.command('MULTI');
  await client.command('SET', KEY, 'new');
  expect((await client.command('EXEC')).type).toBe('array');
  const other = await fixture.connect(0);
  expect(valueOf(await other.command('GET', KEY))).toContain(MOVED);
  await other.close();
  await fixture.tell(['0-8191', '8192-16383']);
  expect(valueOf(await client.command('GET', KEY))).toBe('new');
  await until(async () => String(valueOf(await client.command('GET', KEY))).startsWith(MOVED));
});

test('an idle client gets SMIGRATED only in front of a reply, never while it routes a pipeline', async () => {
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  await move(0);
  expect((await client.command('COMMAND', 'GETKEYS', 'GET', KEY)).type).toBe('array');
  const [push, set, get] = await Promise.all([
    client.command('SET', KEY, 'new'),
    client.command('GET', KEY),
    client.reply(),
  ]);
  expect(push.type).toBe('push');
  expect([valueOf(set), valueOf(get)]).toEqual(['OK', 'new']);
  expect(valueOf(await client.command('PING'))).toBe('PONG');
});
