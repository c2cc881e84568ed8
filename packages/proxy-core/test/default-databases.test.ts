// The databases of a standalone port with default settings: 0 is sharded, and 1 to 15 are in one slot each.
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { Shards, TextClient } from './shards.ts';
import { replyToString, type StandalonePair, startStandalonePair } from './standalone-fixture.ts';

let pair: StandalonePair;
let client: RawClient;

beforeAll(async () => {
  pair = await startStandalonePair();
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

const DERIVED = "for i = 1, 8 do redis.call('rpush', KEYS[1] .. ':q' .. i, 1) end return 'done'";

test('runs a script with derived keys in any database', async () => {
  const args = [DERIVED, '1', 'tasks'];
  for (const database of ['0', '1', '15']) {
    expect(await send('SELECT', database)).toBe('OK');
    expect(await send('EVAL', ...args)).toBe('done');
  }
});

test('lists the databases of clients in INFO keyspace, and no internal keys', async () => {
  for (const { address } of pair.redis) {
    await using server = await RawClient.connect(address);
    await server.command('SELECT', '15');
    await server.command('SET', 'undermoon:commit', 'x');
  }
  expect(await listDatabases(client)).toEqual([]);
  for (const database of ['15', '2', '3', '0']) {
    await send('SELECT', database);
    await send('MSET', 'a', '1', 'b', '1', ...(database === '0' ? ['c', '1'] : []));
  }
  await using other = await pair.connect(1);
  const expected = ['db0:keys=3', 'db2:keys=2', 'db3:keys=2', 'db15:keys=2'];
  expect(await listDatabases(client)).toEqual(expected);
  expect(await listDatabases(other)).toEqual(expected);
});

test('stores database 15 beyond the bookkeeping database, which no command reaches', async () => {
  const runOnServers = async (...commands: readonly string[]): Promise<string[]> => {
    const replies: string[] = [];
    for (const { address } of pair.redis) {
      await using server = await RawClient.connect(address);
      replies.push(...(await new TextClient(server).query(...commands)).slice(1));
    }
    return replies.toSorted();
  };
  await runOnServers('SELECT 15', 'SET record 1');
  const text = new TextClient(client);
  await text.query('SET a 1', 'COPY a b DB 15', 'SELECT 15', 'COPY b c DB 15');
  expect(await text.query('GET record', 'DBSIZE')).toEqual(['(nil)', '2']);
  expect(await runOnServers('SELECT 16', 'EXISTS b c')).toEqual(['0', '2']);
  await text.query('FLUSHDB', 'FLUSHALL', 'SELECT 0', 'FLUSHALL', 'MULTI', 'FLUSHALL', 'EXEC');
  expect(await runOnServers('SELECT 15', 'EXISTS record b c')).toEqual(['1', '1']);
});

test('names the setting of a server that lacks the database', async () => {
  const redis = await startRedis({ args: ['--databases', '16'] });
  const shards = await Shards.startProxies([redis], {});
  onTestFinished(() => shards.stop());
  await shards.sendMetadata([['0-16383', 0, 0]]);
  for (const index of [0, 1]) {
    const one = await shards.connect(index);
    expect(await one.query('SELECT 14', 'SELECT 15', 'CLIENT INFO', 'FLUSHALL')).toEqual([
      'OK',
      expect.stringMatching(/^ERR (?=.*DB index is out of range).*\bdatabases\b/),
      expect.stringContaining(' db=14 '),
      expect.stringContaining('no database is selected'),
    ]);
  }
});

async function fillOtherDatabases(): Promise<void> {
  for (let database = 1; database < 16; database++) {
    await send('SELECT', `${database}`);
    await send('SET', 'kept', '1');
  }
  await send('SELECT', '0');
}

test('flushes the databases of one node with FLUSHALL on the cluster port', async () => {
  await fillOtherDatabases();
  const counts: number[] = [];
  for (const { address } of pair.proxies) {
    await using node = await RawClient.connect(address);
    const own = await listDatabases(node);
    const before = await listDatabases(client);
    await node.command('FLUSHALL');
    expect(await listDatabases(client)).toEqual(before.filter((line) => !own.includes(line)));
    counts.push(own.length);
  }
  expect(counts).toEqual([8, 7]);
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
