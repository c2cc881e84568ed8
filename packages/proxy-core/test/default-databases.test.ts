// The databases of a standalone port with default settings: 0 is sharded, and 1 to 15 are in one slot each.
import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { replyToString, type StandalonePair, startStandalonePair } from './standalone-fixture.ts';

let pair: StandalonePair;
let client: RawClient;

beforeAll(async () => {
  pair = await startStandalonePair({}, ['--enable-debug-command', 'yes']);
  client = await pair.connect();
});

afterAll(async () => {
  await client.close();
  await pair.stop();
});

beforeEach(async () => {
  await send('SELECT', '0');
  await send('FLUSHALL');
});

async function send(...args: readonly string[]): Promise<string> {
  return replyToString(await client.command(...args));
}

async function listDatabases(one: RawClient): Promise<string[]> {
  return replyToString(await one.command('INFO', 'keyspace')).match(/^db\d+:keys=\d+/gm) ?? [];
}

const DECLARED = "redis.call('rpush', KEYS[1], 1) redis.call('rpush', KEYS[2], 1) return 'done'";
const DERIVED = "for i = 1, 8 do redis.call('rpush', KEYS[1] .. ':q' .. i, 1) end return 'done'";

test.each([
  ['declared keys of several servers', [DECLARED, '2', 'a', 'b']],
  ['derived keys', [DERIVED, '1', 'tasks']],
])('runs a script with %s in the database that the error in database 0 names', async (_, args) => {
  expect(await send('EVAL', ...args)).toMatch(/single-slot database.* redis:\/\/host:port\/1\b/);
  for (const database of ['1', '15']) {
    expect(await send('SELECT', database)).toBe('OK');
    expect(await send('EVAL', ...args)).toBe('done');
  }
});

test('lists the databases of clients in INFO keyspace, and no internal keys', async () => {
  for (const { address } of pair.redis) {
    await using server = await RawClient.connect(address);
    await server.command('SET', 'undermoon:moving:1', 'x');
    await server.command('SELECT', '1');
    await server.command('SET', 'undermoon:commit', 'x');
  }
  expect(await listDatabases(client)).toEqual([]);
  for (const database of ['10', '2', '3', '0']) {
    await send('SELECT', database);
    await send('MSET', 'a', '1', 'b', '1', ...(database === '0' ? ['c', '1'] : []));
  }
  await using other = await pair.connect(1);
  const expected = ['db0:keys=3', 'db2:keys=2', 'db3:keys=2', 'db10:keys=2'];
  expect(await listDatabases(client)).toEqual(expected);
  expect(await listDatabases(other)).toEqual(expected);
});

test('samples a large keyspace for DBSIZE in database 0', async () => {
  const populate = async (count: string, prefix: string): Promise<void> => {
    for (const { address } of pair.redis) {
      await using server = await RawClient.connect(address);
      await server.command('DEBUG', 'POPULATE', count, prefix);
    }
  };
  await populate('51000', 'key');
  expect(await send('DBSIZE')).toBe('102000');
  await populate('51000', 'undermoon:db:{1}');
  // The tolerance is about nine standard deviations.
  expect(Math.abs(Number(await send('DBSIZE')) - 102_000)).toBeLessThan(20_000);
});
