// KEYS, SCAN and their relatives in a script give the result that Redis gives, or fail. They never cover a part silently.
import { hash } from 'node:crypto';
import { RawClient } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { Shards, type SlotAssignment, TextClient } from './shards.ts';

/** The first proxy has two masters, as after a failover. The keys b, c and a are on the servers 0, 1 and 2. */
const OWNERS: readonly SlotAssignment[] = [
  ['0-4000', 0, 0],
  ['4001-8191', 0, 1],
  ['8192-16383', 1, 2],
];
const TAGS = ['b', 'c', 'a'];
const ONE_SHARD: unknown = expect.stringMatching(/can see only one; .*redis:\/\/host:port\/1/);
const CALL = 'return redis.call(unpack(ARGV))';
const COMMANDS = [
  'keys *',
  'SCAN 0',
  'scan 0 match k*',
  'dbsize',
  'randomkey',
  'flushdb',
  'flushall',
];
const DELETE_MATCHES = `local cursor, count = '0', 0
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1])
  cursor = page[1]
  for _, key in ipairs(page[2]) do count = count + redis.call('DEL', key) end
until cursor == '0'
return count`;
const LIBRARY = `#!lua name=lib
local function named(keys) redis.call('incr', keys[1]) return redis.call('dbsize') end
redis.register_function('named', named)
redis.register_function('inline', function(keys) redis.call('incr', keys[1]) return redis.call('keys', '*') end)
redis.register_function('run', function(_, args) return redis.call(unpack(args)) end)`;

let shards: Shards;

beforeAll(async () => {
  shards = await Shards.start(3, { databases: 3 });
});

afterAll(() => shards.stop());

beforeEach(async () => {
  await shards.sendMetadata(OWNERS);
  await shards.flush();
});

afterEach(() => shards.closeClients());

function inScript(command: string, keys: readonly string[] = [], source = CALL): string[] {
  return ['EVAL', source, String(keys.length), ...keys, ...command.split(' ')];
}

test('are rejected in database 0 of the standalone port', async () => {
  const client = await shards.connect();
  await client.query(['FUNCTION', 'LOAD', 'REPLACE', LIBRARY], ['SCRIPT', 'LOAD', CALL]);
  await client.query('MSET a 1 b 1 c 1');
  for (const keys of [[], ...TAGS.map((tag) => [tag])]) {
    const calls = [...COMMANDS, 'keys *{a}', 'keys {?}', 'scan 0 match {a}* match *'].flatMap(
      (command) => {
        const [, , ...rest] = inScript(command, keys);
        return [
          ['EVAL', CALL, ...rest],
          ['EVAL', 'return #redis.pcall(unpack(ARGV))', ...rest],
          ['EVALSHA', hash('sha1', CALL), ...rest],
          ['FCALL', 'run', ...rest],
        ];
      },
    );
    expect(await client.query(...calls)).toEqual(calls.map(() => ONE_SHARD));
    expect((await client.query('MULTI', inScript('keys *', keys), 'EXEC'))[2]).toEqual(ONE_SHARD);
  }
  expect(await client.query('DBSIZE')).toEqual(['3']);
});

test.each(TAGS)('reject a script for the key %s before its first write', async (key) => {
  const client = await shards.connect();
  const script = "redis.call('incr', KEYS[1]) for _ in ipairs(redis.call('KEYS', ARGV[1])) do end";
  await client.query(['FUNCTION', 'LOAD', 'REPLACE', LIBRARY], ['SCRIPT', 'LOAD', script]);
  const calls = [
    inScript('*', [key], script),
    `EVALSHA ${hash('sha1', script)} 1 ${key} *`,
    `FCALL named 1 ${key}`,
    `FCALL inline 1 ${key}`,
  ];
  expect(await client.query(...calls)).toEqual(calls.map(() => ONE_SHARD));
  const replies = await client.query('MULTI', `INCR ${key}`, inScript('*', [key], script), 'EXEC');
  expect(replies[3]).toMatch(/^EXECABORT/);
  expect(await client.query(`FCALL run 1 ${key} exists ${key}`)).toEqual(['0']);
});

test('do not stop a script that only mentions them', async () => {
  const client = await shards.connect();
  const scripts = [
    "-- redis.call('keys', '*')\nreturn redis.call('echo', 'keys')",
    "if ARGV[1] == 'all' then return redis.call('keys', '*') end return 'keys'",
    "local function all() return redis.call('dbsize') end return 'keys'",
    "return ARGV[1] == 'all' and redis.call('dbsize') or 'keys'",
  ];
  const replies = await client.query(...scripts.map((script) => inScript('one', [], script)));
  expect(replies).toEqual(scripts.map(() => 'keys'));
});

test.each(TAGS)('accept a pattern with the hash tag {%s}', async (tag) => {
  const client = await shards.connect();
  await client.query(`MSET x{${tag}}1 one x{${tag}}2 two x 1`, `RPUSH ${tag} 2 1`);
  expect(
    await client.query(
      inScript('-', [], `return redis.call('keys', 'x{${tag}}[1]')`),
      inScript(`sort ${tag} get x{${tag}}*`, [tag]),
      inScript(`sort ${tag} by nosort get #`, [tag]),
      inScript(`sort_ro ${tag} by x*`, [tag]),
      inScript(`keys x{${tag}}*`, [tag === 'a' ? 'b' : 'a']),
      inScript(`x{${tag}}*`, [], DELETE_MATCHES),
    ),
  ).toEqual([
    `[x{${tag}}1]`,
    '[one two]',
    '[2 1]',
    ONE_SHARD,
    expect.stringContaining('non local key'),
    '2',
  ]);
});

test('cover the node on the cluster port, unless it has two masters', async () => {
  await (await shards.connect()).query('MSET a 1 b 1 c 1');
  const [two, one] = [await shards.connectToCluster(0), await shards.connectToCluster(1)];
  expect(await two.query(inScript('keys *'), inScript('dbsize', ['b']))).toEqual([
    ONE_SHARD,
    ONE_SHARD,
  ]);
  expect(await one.query(inScript('keys *', ['a']), inScript('*', [], DELETE_MATCHES))).toEqual([
    '[a]',
    '1',
  ]);
});

/** Lists commands whose replies are the same on every server that has only the keys that they create. */
const EXACT = [
  'MSET k1 1 k2 1 other 1',
  ...['keys k[1]', 'dbsize', 'scan 0 MATCH k2 COUNT 1000', 'flushdb no', 'scan 0 count'].map(
    (line) => inScript(line),
  ),
  inScript('keys o*', ['k1'], 'return redis.pcall(unpack(ARGV))'),
  inScript('keys *', [], 'return redis.acl_check_cmd(unpack(ARGV))'),
  inScript('k*', [], DELETE_MATCHES),
  inScript('randomkey'),
  inScript('flushdb sync'),
  inScript('randomkey'),
];
const SYNTAX_ERROR: unknown = expect.stringContaining('ERR syntax error');
const EXACT_REPLIES = [
  'OK',
  '[k1]',
  '3',
  '[0 [k2]]',
  SYNTAX_ERROR,
  SYNTAX_ERROR,
  '[other]',
  '1',
  '2',
  'other',
  'OK',
  '(nil)',
];

test.each([0, 1])('cover database 1 through proxy %i', async (proxy) => {
  const client = await shards.connect(proxy);
  await client.query('MSET k1 1 {1} 1', 'SELECT 2', 'MSET k1 1 {1} 1', 'SELECT 1');
  expect(await client.query(...EXACT)).toEqual(EXACT_REPLIES);
  const others = await client.query(
    inScript('flushall'),
    'SELECT 2',
    'DBSIZE',
    'SELECT 0',
    'DBSIZE',
  );
  expect(others).toEqual([expect.stringMatching(/can't run|no permissions/), 'OK', '2', 'OK', '2']);
});

test('follow the rules of a user in database 1', async () => {
  for (const proxy of [0, 1]) {
    const admin = await shards.connectToCluster(proxy);
    await admin.query('ACL SETUSER app on >pw ~* +@all -@dangerous');
  }
  const client = await shards.connect();
  await client.query('AUTH app pw', 'SELECT 1', 'SET k 1');
  const denial: unknown = expect.stringMatching(/can't run|no permissions/);
  const calls = ['keys *', 'flushdb', 'dbsize'].map((line) => inScript(line));
  expect(await client.query(...calls)).toEqual([denial, denial, '1']);
});

test.each([0, 1])('cover a cluster with a single master through proxy %i', async (proxy) => {
  await shards.sendMetadata([['0-16383', 0, 0]]);
  const client = await shards.connect(proxy);
  expect(await client.query(...EXACT)).toEqual(EXACT_REPLIES);
});

test('cover a single upstream server, but not one of several', async () => {
  const urls = shards.redis.map(({ address }) => `redis://${address}`);
  const connect = async (upstream: string | { shards: string[] }): Promise<TextClient> => {
    const proxy = await createProxyServer({ address: '127.0.0.1:0', upstream }).listen();
    onTestFinished(() => proxy.destroy());
    return new TextClient(await RawClient.connect(proxy.address));
  };
  expect(await (await connect(urls[0]!)).query(...EXACT)).toEqual(EXACT_REPLIES);
  const replies = await (
    await connect({ shards: urls })
  ).query(...COMMANDS.map((line) => inScript(line)));
  expect(replies).toEqual(COMMANDS.map(() => ONE_SHARD));
});
