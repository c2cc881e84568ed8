// Standalone clients on both event loops of two proxies.
import type { RespValue } from '@undermoon/resp';
import type { RawClient } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import {
  type StandalonePair,
  startStandalonePair,
  replyToString,
  replyToStrings,
} from '../standalone-fixture.ts';

/** Number of clients per proxy. */
const CLIENTS = 4;
const keys = Array.from({ length: 40 }, (_, i) => `key:${i}`);
const pairs = keys.flatMap((key) => [key, `value of ${key}`]);

let pair: StandalonePair;
/** The clients of the first proxy, followed by those of the second. */
let clients: RawClient[] = [];

beforeAll(async () => {
  pair = await startStandalonePair({ threads: 2 });
  // Make the proxies connect to each other first.
  clients = await Promise.all([0, 1].map((i) => pair.connect(i)));
  for (const client of clients) await client.command('MSET', ...pairs);
  await closeAll();
});

beforeEach(async () => {
  for (let i = 0; i < 2 * CLIENTS; i++) {
    const client = await pair.connect(i < CLIENTS ? 0 : 1);
    await client.command('PING');
    clients.push(client);
  }
  await clients[0]?.command('FLUSHALL');
});

afterEach(closeAll);
afterAll(() => pair.stop());

async function closeAll(): Promise<void> {
  await Promise.all(clients.splice(0).map((client) => client.close()));
}

async function query(client: RawClient | undefined, line: string): Promise<string> {
  if (client === undefined) throw new Error('there is no such client');
  return replyToString(await client.command(...line.split(' ')));
}

/** Returns the clients of a proxy. */
function getClients(proxy: number): readonly RawClient[] {
  return clients.slice(proxy * CLIENTS, (proxy + 1) * CLIENTS);
}

test('assigns new clients to the event loop with the fewest', async () => {
  for (const proxy of [0, 1]) {
    const info = await query(getClients(proxy)[0], 'INFO');
    const counts = [...info.matchAll(/loop\d:clients=(\d+)/g)].map(([, count]) => Number(count));
    expect(counts).toHaveLength(2);
    // The counts include the other proxy's connections.
    expect(Math.abs((counts[0] ?? 0) - (counts[1] ?? 0))).toBeLessThan(4);
    for (const count of counts) expect(count).toBeGreaterThan(1);
    expect(info).toContain('redis_mode:standalone');
  }
});

test('runs split commands and commands for all servers', async () => {
  for (const client of clients) {
    expect(replyToString(await client.command('MSET', ...pairs))).toBe('OK');
    expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(
      keys.map((key) => `value of ${key}`),
    );
    expect(await query(client, 'DBSIZE')).toBe('40');
    expect(replyToStrings(await client.command('KEYS', '*')).toSorted()).toEqual(keys.toSorted());
    expect(await scanAll(client)).toEqual(keys.toSorted());
    expect(await query(client, 'INFO keyspace')).toContain('db0:keys=40,');
    expect(replyToString(await client.command('DEL', ...keys))).toBe('40');
  }
});

async function scanAll(client: RawClient): Promise<string[]> {
  const found = new Set<string>();
  let cursor = '0';
  do {
    const reply: RespValue = await client.command('SCAN', cursor, 'COUNT', '5');
    if (reply.type !== 'array') throw new Error(replyToString(reply));
    cursor = replyToString(reply.items[0]);
    for (const key of replyToStrings(reply.items[1])) found.add(key);
  } while (cursor !== '0');
  return [...found].toSorted();
}

test('continues a SCAN cursor on another event loop', async () => {
  await clients[0]?.command('MSET', ...pairs);
  const found = new Set<string>();
  let cursor = '0';
  let calls = 0;
  do {
    const reply = await getClients(0)[calls++ % CLIENTS]!.command('SCAN', cursor, 'COUNT', '3');
    if (reply.type !== 'array') throw new Error(replyToString(reply));
    cursor = replyToString(reply.items[0]);
    for (const key of replyToStrings(reply.items[1])) found.add(key);
  } while (cursor !== '0');
  expect(calls).toBeGreaterThan(4);
  expect([...found].toSorted()).toEqual(keys.toSorted());
});

test('runs transactions, also with watched keys', async () => {
  for (const [i, client] of clients.entries()) {
    const other = clients[(i + 1) % clients.length];
    for (const key of keys.slice(0, 6)) {
      expect(await query(client, `WATCH n{${key}}`)).toBe('OK');
      expect(await query(client, 'MULTI')).toBe('OK');
      expect(await query(client, `INCR n{${key}}`)).toBe('QUEUED');
      expect(replyToStrings(await client.command('EXEC'))).toEqual([`${2 * i + 1}`]);
      await client.command('WATCH', `n{${key}}`);
      await query(other, `INCR n{${key}}`);
      await client.command('MULTI');
      await client.command('INCR', `n{${key}}`);
      expect(await client.command('EXEC')).toMatchObject({ type: 'null' });
    }
  }
});

test('wakes blocked clients on a push from any event loop', async () => {
  for (const [i, client] of clients.entries()) {
    for (const key of keys.slice(0, 6)) {
      const popped = client.command('BLPOP', key, '0');
      await query(clients[(i + 1) % clients.length], `RPUSH ${key} ${i}`);
      expect(replyToStrings(await popped)).toEqual([key, `${i}`]);
    }
  }
});

test('delivers a message from any client once to each subscriber', async () => {
  for (const client of clients) await client.command('SUBSCRIBE', 'news');
  const publishers = await Promise.all(clients.map((_, i) => pair.connect(i % 2)));
  await Promise.all(publishers.map((one, i) => query(one, `PUBLISH news ${i}`)));
  const expected = publishers.map((_, i) => `message news ${i}`);
  for (const client of clients) {
    const messages = await client.replies(publishers.length);
    expect(messages.map((message) => replyToStrings(message).join(' ')).toSorted()).toEqual(
      expected,
    );
    // No further messages arrived.
    expect(replyToStrings(await client.command('PING', 'end'))).toEqual(['pong', 'end']);
  }
  await Promise.all(publishers.map((one) => one.close()));
});

test('invalidates tracked keys on writes from any event loop', async () => {
  const tracking = getClients(0);
  for (const client of tracking) {
    await client.command('HELLO', '3');
    expect(await query(client, 'CLIENT TRACKING ON')).toBe('OK');
  }
  await using local = await pair.connect(0);
  for (const [i, writer] of [...getClients(1), local].entries()) {
    for (const key of keys.slice(0, 6)) {
      for (const client of tracking) await query(client, `GET ${key}`);
      await query(writer, `SET ${key} ${i}`);
      for (const client of tracking) {
        const name = { value: Buffer.from('invalidate') };
        const changed = { items: [{ value: Buffer.from(key) }] };
        expect(await client.reply()).toMatchObject({ type: 'push', items: [name, changed] });
      }
    }
  }
});

test('covers both event loops with CLIENT LIST and CLIENT KILL', async () => {
  const own = getClients(0);
  const ids: string[] = [];
  for (const client of own) ids.push(await query(client, 'CLIENT ID'));
  const port = pair.proxies[0]?.standaloneAddress ?? '';
  for (const client of own) {
    const lines = (await query(client, 'CLIENT LIST'))
      .split('\n')
      .filter((one) => one.includes(port));
    expect(lines.map((line) => /^id=(\d+)/.exec(line)?.[1])).toEqual(ids);
  }
  const [killer, ...others] = own;
  for (const id of ids.slice(1)) expect(await query(killer, `CLIENT KILL ID ${id}`)).toBe('1');
  await Promise.all(others.map((client) => client.closed));
  clients = clients.filter((client) => !others.includes(client));
});

test('covers both event loops with CLIENT PAUSE and CLIENT UNBLOCK', async () => {
  const [caller, ...others] = getClients(0);
  expect(await query(caller, 'CLIENT PAUSE 100000 WRITE')).toBe('OK');
  const written = others.map((client) => client.command('INCR', 'paused'));
  expect(await query(caller, 'EXISTS paused')).toBe('0');
  expect(await query(caller, 'CLIENT UNPAUSE')).toBe('OK');
  expect((await Promise.all(written)).map(replyToString).toSorted()).toEqual(['1', '2', '3']);
  for (const client of others) {
    const id = await query(client, 'CLIENT ID');
    const popped = client.command('BLPOP', 'never', '0');
    await expect.poll(() => query(caller, `CLIENT UNBLOCK ${id}`)).toBe('1');
    expect(await popped).toMatchObject({ type: 'null' });
  }
});

test('works with ioredis', async () => {
  const [host = '', port = ''] = (pair.proxies[0]?.standaloneAddress ?? '').split(':');
  const all = Array.from({ length: 6 }, () => new Redis({ host, port: Number(port) }));
  await Promise.all(
    all.map(async (redis, i) => {
      const pipeline = redis.pipeline();
      for (const key of keys) pipeline.set(`${i}:${key}`, key).get(`${i}:${key}`).incr(`n:${key}`);
      const replies = (await pipeline.exec()) ?? [];
      expect(replies.map(([error]) => error)).toEqual(replies.map(() => null));
      expect(await redis.mget(keys.map((key) => `${i}:${key}`))).toEqual(keys);
    }),
  );
  for (const redis of all) expect(await redis.get('n:key:7')).toBe('6');
  const found: string[] = [];
  for await (const batch of all[3]!.scanStream({ match: '3:*' }))
    found.push(...(batch as string[]));
  expect(found).toHaveLength(keys.length);
  await Promise.all(all.map((redis) => redis.quit()));
});
