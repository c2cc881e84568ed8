import { RawClient, toRedis7Wording } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  type StandalonePair,
  startStandalonePair,
  replyToString,
  replyToStrings,
} from './standalone-fixture.ts';

let pair: StandalonePair;
let client: RawClient;
let clustered: RawClient;

beforeAll(async () => {
  pair = await startStandalonePair();
  client = await pair.connect();
  clustered = await RawClient.connect(pair.proxies[0]?.address ?? '');
});

afterAll(async () => {
  await client.close();
  await clustered.close();
  await pair.stop();
});

async function section(from: RawClient, name: string): Promise<Map<string, string>> {
  const text = replyToString(await from.command('INFO', name));
  const pairs = text.split('\r\n').flatMap((line) => {
    const [key = '', value] = line.split(':');
    return value === undefined ? [] : [[key, value] as const];
  });
  return new Map(pairs);
}

test('reports standalone mode in INFO, CONFIG and HELLO', async () => {
  expect((await section(client, 'server')).get('redis_mode')).toBe('standalone');
  expect((await section(client, 'cluster')).get('cluster_enabled')).toBe('0');
  expect(replyToStrings(await client.command('CONFIG', 'GET', 'cluster-enabled'))).toEqual([
    'cluster-enabled',
    'no',
  ]);
  expect(replyToStrings(await client.command('HELLO', '2'))).toContain('standalone');
  expect(replyToString(await client.command('SELECT', '0'))).toBe('OK');
  expect((await section(clustered, 'server')).get('redis_mode')).toBe('cluster');
  expect((await section(clustered, 'cluster')).get('cluster_enabled')).toBe('1');
  expect(replyToStrings(await clustered.command('CONFIG', 'GET', 'cluster-enabled'))).toContain(
    'yes',
  );
});

test('handles CONFIG SET and CONFIG RESETSTAT as on the cluster port', async () => {
  expect(replyToString(await client.command('CONFIG', 'SET', 'cluster-enabled', 'yes'))).toBe(
    "ERR CONFIG SET failed (possibly related to argument 'cluster-enabled') - can't set immutable config",
  );
  expect(replyToString(await client.command('CONFIG', 'RESETSTAT'))).toBe('OK');
  expect(Number((await section(client, 'stats')).get('total_commands_processed'))).toBeLessThan(5);
});

test('reports the standalone port in CLIENT INFO', async () => {
  const line = replyToString(await client.command('CLIENT', 'INFO'));
  expect(line).toContain(`laddr=${pair.proxies[0]?.standaloneAddress ?? '?'}`);
});

test('counts the keys of all servers in INFO, but only local ones on the cluster port', async () => {
  const keys = Array.from({ length: 40 }, (_, i) => `key:${i}`);
  expect((await section(client, 'keyspace')).size).toBe(0);
  await client.command('MSET', ...keys.flatMap((key) => [key, 'v']));
  for (const key of keys.slice(0, 10)) await client.command('EXPIRE', key, '1000');
  for (const name of ['keyspace', 'everything', 'ALL', 'default']) {
    const line = (await section(client, name)).get('db0') ?? '';
    expect(toRedis7Wording(line)).toMatch(/^keys=40,expires=10,avg_ttl=\d+$/);
  }
  expect(replyToString(await client.command('INFO'))).toContain('db0:keys=40,expires=10');
  const both = await Promise.all(
    pair.proxies.map(async ({ address }) => {
      await using one = await RawClient.connect(address);
      const [, count] = /keys=(\d+)/.exec((await section(one, 'keyspace')).get('db0') ?? '') ?? [];
      return Number(count);
    }),
  );
  expect(Math.min(...both)).toBeGreaterThan(0);
  expect(both[0]! + both[1]!).toBe(40);
  expect((await section(clustered, 'default')).has('db0')).toBe(true);
});

test('keeps the replies around INFO in order, also in RESP3', async () => {
  const one = await pair.connect(1);
  await one.command('HELLO', '3');
  const replies = await Promise.all([
    one.command('SET', 'a', '1'),
    one.command('INFO', 'keyspace'),
    one.command('GET', 'a'),
  ]);
  expect(replyToString(replies[0])).toBe('OK');
  expect(replies[1]).toMatchObject({ type: 'verbatim' });
  expect(replyToString(replies[2])).toBe('1');
  await one.close();
});

test('replies to INFO when servers are unreachable', async () => {
  const other = await startStandalonePair();
  const one = await other.connect();
  await one.command('SET', 'b', '1');
  await other.redis[0]?.stop();
  other.proxies[1]?.destroy();
  for (let attempt = 0; attempt < 3; attempt++) {
    expect(replyToString(await one.command('INFO'))).toContain('redis_mode:standalone');
  }
  await one.close();
  await other.stop();
});
