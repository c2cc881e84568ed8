// The databases of a standalone port with default settings: 0 is sharded, and 1 to 15 are in one slot each.
import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { TextClient } from './shards.ts';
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

/** Adds keys on every server, whatever their slots. */
async function populate(count: number, prefix: string): Promise<void> {
  for (const { address } of pair.redis) {
    await using server = await RawClient.connect(address);
    await server.command('DEBUG', 'POPULATE', `${count}`, prefix);
  }
}

async function countSearches(): Promise<number> {
  const stats = await send('INFO', 'commandstats');
  const calls = [...stats.matchAll(/cmdstat_(?:scan|keys):calls=(\d+)/g)];
  return calls.reduce((sum, [, count]) => sum + Number(count), 0);
}

async function fillOtherDatabases(): Promise<void> {
  for (let database = 1; database < 16; database++) {
    await send('SELECT', `${database}`);
    await send('SET', 'kept', '1');
  }
  await send('SELECT', '0');
}

test('counts a large database 0 exactly, and searches it only after the others have changed', async () => {
  await populate(3000, 'key');
  for (const change of [fillOtherDatabases, () => populate(2000, 'undermoon:db:{1}')]) {
    await change();
    expect(await send('DBSIZE')).toBe('6000');
    await expect
      .poll(async () => {
        const before = await countSearches();
        expect(await send('DBSIZE')).toBe('6000');
        const replies = await new TextClient(client).query('MULTI', 'DBSIZE', 'EXEC');
        expect(replies).toContain('[6000]');
        return (await countSearches()) - before;
      })
      .toBe(0);
  }
});

test('counts a large database 0 exactly while another one changes', async () => {
  await populate(3000, 'key');
  await using writer = await pair.connect();
  await writer.command('SELECT', '1');
  for (let i = 0; i < 5; i++) {
    await writer.command('SET', `job:${i}`, '1');
    expect(await send('DBSIZE')).toBe('6000');
    await writer.command('SET', `lock:${i}`, '1');
    expect(await new TextClient(client).query('MULTI', 'DBSIZE', 'EXEC')).toContain('[6000]');
  }
});

test.each([
  ['alone', ['FLUSHDB']],
  ['in a transaction', ['MULTI', 'FLUSHDB', 'EXEC']],
  ['in a script', ["EVAL redis.call('flushdb') 0"]],
  ['in a script that catches errors', ["EVAL redis.pcall('FLUSHDB','async') 0"]],
])('keeps the other databases after FLUSHDB %s, on every port', async (_, commands) => {
  await fillOtherDatabases();
  const before = await listDatabases(client);
  // A script on the standalone port cannot flush all shards.
  const isScript = commands[0]?.startsWith('EVAL') === true;
  const addresses = pair.proxies.flatMap((one) => [
    one.address,
    ...(isScript ? [] : [one.standaloneAddress]),
  ]);
  for (const address of addresses) {
    await send('MSET', 'a', '1', 'b', '1');
    await using caller = await RawClient.connect(address ?? '');
    await new TextClient(caller).query(...commands);
    expect(Number(await send('DBSIZE'))).toBeLessThan(2);
    const others = (await listDatabases(client)).filter((line) => !line.startsWith('db0:'));
    expect(others).toEqual(before);
  }
});

test('flushes a large database 0 in steps, and finds its only key among many others', async () => {
  await send('SELECT', '1');
  await send('MSET', ...Array.from({ length: 22_000 }, (_, i) => `${i}`));
  await send('SELECT', '0');
  await send('MSET', 'a', '1', 'b', '1');
  expect(await send('FLUSHDB')).toBe('OK');
  await send('SET', '{1}', '1');
  expect(await send('RANDOMKEY')).toBe('{1}');
  expect(await new TextClient(client).query('DBSIZE', 'SELECT 1', 'DBSIZE')).toEqual([
    '1',
    'OK',
    '11000',
  ]);
});

test('rejects FLUSHDB with an unknown option in a script', async () => {
  await fillOtherDatabases();
  await send('MSET', 'a', '1', 'b', '1');
  await using node = await RawClient.connect(pair.proxies[0]?.address ?? '');
  const reply = await node.command('EVAL', "return redis.call('flushdb','no')", '0');
  expect(replyToString(reply)).toMatch('syntax error');
  expect(await send('DBSIZE')).toBe('2');
});

test('frees a large database 0 in the background', async () => {
  await using server = await RawClient.connect(pair.redis[0]?.address ?? '');
  await server.command('DEBUG', 'POPULATE', '100001');
  await server.command('CONFIG', 'RESETSTAT');
  expect(await send('FLUSHDB')).toBe('OK');
  const getInfo = async (): Promise<string> => replyToString(await server.command('INFO'));
  await expect.poll(getInfo, { timeout: 20_000 }).toMatch(/lazyfreed_objects:\d{6}/);
});

test('scans if the servers do not allow scripts', async () => {
  const setRule = async (rule: string): Promise<void> => {
    for (const { address } of pair.redis) {
      await using server = await RawClient.connect(address);
      await server.command('ACL', 'SETUSER', 'default', rule);
    }
  };
  await fillOtherDatabases();
  await setRule('-@scripting');
  onTestFinished(() => setRule('+@all'));
  const commands = ['SET a 1', 'DBSIZE', 'RANDOMKEY', 'FLUSHDB', 'DBSIZE', 'SELECT 1', 'DBSIZE'];
  const replies = await new TextClient(client).query(...commands);
  expect(replies).toEqual(['OK', '1', 'a', 'OK', '0', 'OK', '1']);
});

test('hides the other databases from scripts and from the cluster port', async () => {
  await fillOtherDatabases();
  const script =
    "return {redis.call('dbsize'),#redis.call('keys','*'),#redis.pcall('scan',0)[2],redis.call('randomkey')}";
  for (const { address } of pair.proxies) {
    await using caller = await RawClient.connect(address);
    const commands = ['DBSIZE', 'RANDOMKEY', ['EVAL', script, '0'], 'MULTI', 'DBSIZE', 'EXEC'];
    const replies = await new TextClient(caller).query(...commands);
    expect(replies).toEqual(['0', '(nil)', '[0 0 0 (nil)]', 'OK', 'QUEUED', '[0]']);
  }
});

test('reports changes in other databases only to those who ask for them', async () => {
  await send('CONFIG', 'SET', 'notify-keyspace-events', 'KE$');
  onTestFinished(async () => void (await send('CONFIG', 'SET', 'notify-keyspace-events', '')));
  await using listener = await pair.connect();
  await listener.command('HELLO', '3');
  await listener.send('SUBSCRIBE __keyevent@0__:set\r\nPSUBSCRIBE *@0__:* __key*__:*\r\n');
  await listener.replies(3);
  const start = listener.receivedBytes.length;
  // Both keys are in one slot, so their messages arrive in order.
  await new TextClient(client).query('SELECT 1', 'SET job 1', 'SELECT 0', 'SET {1}last 1');
  const getText = (): string => listener.receivedBytes.toString('latin1', start);
  // One message, and two for each pattern.
  await expect.poll(() => getText().split('{1}last').length - 1).toBe(5);
  expect(getText().match(/\S+\r\n\$\d+\r\n\S+\r\n\$\d+\r\njob|\S+\r\n\$\d+\r\n\S+:job/g)).toEqual([
    '__key*__:*\r\n$18\r\n__keyspace@1__:job',
    '__key*__:*\r\n$18\r\n__keyevent@1__:set\r\n$3\r\njob',
  ]);
  expect(getText()).not.toContain('undermoon');
});
