// A script that uses undeclared keys of other shards runs whole, or has no effect.
import { hash, randomBytes } from 'node:crypto';
import { chooseSeed, seededRandom } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { A, ask, B, C, D, type Line, NEXT_TO_A, useFourShards } from './four-shards.ts';

const { servers, start, expectNoRecords } = useFourShards();

const NO_EFFECT = /^ERR Script attempted to access a non local key .*, and had no effect; /;
const ADD_JOB = `local id = redis.call('INCR', KEYS[1])
redis.call('LPUSH', KEYS[#KEYS], id)
redis.call('HSET', ARGV[1] .. id, 'data', #KEYS .. #ARGV)
return id`;
const ADD_COUNTED = ADD_JOB.replace('KEYS[#KEYS]', "'{' .. KEYS[1] .. '}wait'");
const DESCRIBE = `local key = KEYS[1] local kind = redis.call('TYPE', key).ok
local reads = { string = { 'GET' }, list = { 'LRANGE', 0, -1 }, hash = { 'HGETALL' }, set = { 'SMEMBERS' },
  zset = { 'ZRANGE', 0, -1, 'WITHSCORES' }, stream = { 'XRANGE', '-', '+' }, none = { 'EXISTS' } }
local value = redis.call(reads[kind][1], key, unpack(reads[kind], 2))
if kind == 'hash' then
  local all = {} for i = 1, #value, 2 do table.insert(all, value[i] .. '=' .. value[i + 1]) end value = all
end
if kind == 'hash' or kind == 'set' then table.sort(value) end
if kind == 'stream' then for i, entry in ipairs(value) do value[i] = entry[2] end end
return { kind, value, redis.call('PEXPIRETIME', key), kind == 'stream' and redis.pcall('XPENDING', key, 'g')[1] or 0 }`;

const NAMES = ['s', 'l', 'm', 'h', 'e', 'f', 'z', 'x', 'n'];
/** `$` stands for the hash tag of the first shard. */
const SET_UP = [
  'DEL $s $l $m $h $e $f $z $x $n',
  'SET $s 10',
  'RPUSH $l a b a c a',
  'RPUSH $m a',
  'HSET $h a 1 b 2',
  'SADD $e a',
  'SADD $f b c',
  'ZADD $z 1 a 2.5 b 3 c',
  ...['1', '2', '3'].map((id) => `XADD $x ${id} f ${id}`),
  'XGROUP CREATE $x g 0',
  'XREADGROUP GROUP g c COUNT 2 STREAMS $x >',
  ...['s', 'm', 'e', 'z'].map((name) => `PEXPIREAT $${name} 99999999999999`),
];
const WRITES =
  `INCR $s|INCRBYFLOAT $s 0.5|DECR $n|SET $s x|SET $l x|SET $n x PXAT 88888888888888|GETDEL $s|APPEND $s 12|SETBIT $s 3 0
  SETBIT $s 70 1|SETRANGE $s 1 xyz|MSET $s 1 $n 2|DEL $s $l $h|UNLINK $z $e $n|DEL $x|RENAME $l $m|RENAME $m $n|RENAMENX $l $m
  RENAME $h $z|COPY $h $l REPLACE|PERSIST $z|PEXPIREAT $l 77777777777777|EXPIRE $h 0|EXPIREAT $f 1|LPUSH $l x y|RPUSH $m x
  RPUSHX $n x|LPOP $l|RPOP $l 2|LPOP $m 5|LSET $l -2 x|LTRIM $l 1 -2|LTRIM $l 3 1|LTRIM $m 1 5|LREM $l 0 a|LREM $l -2 a
  LREM $m 1 a|LINSERT $l AFTER a x|LINSERT $l BEFORE c a|LMOVE $m $l LEFT RIGHT|LMOVE $l $l RIGHT LEFT|RPOPLPUSH $l $n
  LMPOP 2 $n $l LEFT|HSET $h a 5 c 6|HSETNX $h d 1|HDEL $h a b|HINCRBY $h b 3|HSET $s a 1|SADD $e a x|SREM $f b x|SPOP $e 9
  SMOVE $e $f a|SUNIONSTORE $e $e $f|ZADD $z 7 a 8 x|ZADD $z GT CH 0 b 9 c|ZINCRBY $z 0.1 b|ZREM $z a c|ZPOPMIN $z 2|ZPOPMAX $z
  ZREMRANGEBYSCORE $z (1 +inf|ZREMRANGEBYRANK $z 0 0|ZUNIONSTORE $z 1 $z WEIGHTS 2|XADD $x * f 4|XADD $x MAXLEN 2 * f 5
  XADD $x MAXLEN ~ 100 * f 6|XTRIM $x MAXLEN 1|XDEL $x 2|XACK $x g 1|XLEN $x|XREADGROUP GROUP g c STREAMS $x >`.split(
    /\||\n +/,
  );

const toKeys = (line: string): string => line.replaceAll('$', `{${A}}`);
const sortIds = (ids: string[]): string[] => ids.toSorted((a, b) => Number(a) - Number(b));

test.each([
  ['all rights', null, ''],
  ['RESP3', null, 'redis.setresp(3)'],
  ['a user who may not call RESTORE', '+@all -@dangerous', ''],
])('random writes are undone, and then run once: %s', async (_, rules, first) => {
  const random = seededRandom(chooseSeed(process.env['PROXY_SEED']));
  const shards = await start();
  // The cluster port does not run a script again.
  const [cluster, standalone] = [await shards.connectToCluster(0), await shards.connect(1)];
  const admin = await shards.connect(0);
  if (rules !== null) {
    for (const proxy of [0, 1])
      await (await shards.connectToCluster(proxy)).query(`ACL SETUSER app on >pw ~* ${rules}`);
    for (const client of [cluster, standalone]) await client.query('AUTH app pw');
  }
  const setUp = SET_UP.map(toKeys);
  const describe = NAMES.map((name) => ['EVAL', DESCRIBE, '1', `{${A}}${name}`]);
  // Without RESTORE, a stream cannot be saved.
  const writes = WRITES.filter((line) => rules === null || !line.includes('$x'));
  for (const line of writes) {
    const others = Array.from({ length: random.pick([0, 5, 5]) }, () => random.pick(writes));
    const calls = [line, ...others].map(
      (each) => `redis.pcall('${toKeys(each).replaceAll(' ', "', '")}')`,
    );
    const source = `${first} ${calls.join(' ')} pcall(function() redis.call('INCR', ARGV[1]) end) return 1`;
    const script = ['EVAL', source, '1', A, D];
    await admin.query(...setUp, `DEL ${D}`);
    const before = await admin.query(...describe);
    expect(await cluster.query(script), source).toEqual([expect.stringMatching(NO_EFFECT)]);
    expect(await admin.query(...describe), source).toEqual(before);
    expect(await standalone.query(script), source).toEqual(['1']);
    const expected = await ask(servers[4]!, ...setUp, script, ...describe);
    expect(await admin.query(...describe, `GET ${D}`), source).toEqual([
      ...expected.slice(-describe.length),
      '1',
    ]);
  }
  await expectNoRecords();
});

test.each<[string, Line]>([
  ['on two shards', ['EVAL', ADD_JOB, '2', A, D, 'job:']],
  ['on one shard', ['EVAL', ADD_COUNTED, '1', A, 'job:']],
  ['by digest', ['EVALSHA', hash('sha1', ADD_COUNTED), '1', A, 'job:']],
  ['in a function', `FCALL add 1 ${A} job:`],
])('clients that pipeline jobs with computed keys lose none: %s', async (name, line) => {
  const shards = await start();
  const clients = await Promise.all([0, 1, 0, 1].map((proxy) => shards.connect(proxy)));
  const [client] = clients;
  const library = `#!lua name=undo\nredis.register_function('add', function(KEYS, ARGV) ${ADD_COUNTED} end)`;
  await client!.query(['SCRIPT', 'LOAD', ADD_COUNTED], ['FUNCTION', 'LOAD', 'REPLACE', library]);
  const replies = await Promise.all(
    clients.map((each) => each.query(...Array.from({ length: 10 }, () => line))),
  );
  const ids = Array.from({ length: 40 }, (_, i) => `${i + 1}`);
  expect(sortIds(replies.flat())).toEqual(ids);
  expect(replies).toEqual(replies.map(sortIds));
  const isShared = name === 'on two shards';
  expect(
    await client!.query(
      `LRANGE ${isShared ? D : `{${A}}wait`} 0 -1`,
      ...ids.map((id) => `HGET job:${id} data`),
    ),
  ).toEqual([`[${ids.toReversed().join(' ')}]`, ...ids.map(() => (isShared ? '21' : '11'))]);
});

test('a script that has kept to a hash tag still runs again for a key without one', async () => {
  const client = await (await start()).connect(0);
  const source = "redis.call('INCR', KEYS[1]) return redis.call('INCR', ARGV[1])";
  const tagged: Line = ['EVAL', source, '1', `{${A}}count`, `{${A}}other`];
  await client.query(...Array.from({ length: 20 }, () => tagged));
  const plain: Line = ['EVAL', source, '1', A, D];
  expect(await client.query('PING', plain, plain, `GET ${A}`)).toEqual(['PONG', '1', '2', '2']);
});

test('a script finds many keys in one attempt, and publishes once', async () => {
  const shards = await start();
  const [client, listener] = [await shards.connect(0), await shards.connect(0)];
  const keys = Array.from({ length: 200 }, (_, i) => `cached %"\u0001${i}`);
  await client.query(['MSET', ...keys.flatMap((key) => [key, '1'])], ['SADD', B, ...keys]);
  await listener.query('SUBSCRIBE news');
  const source = `local keys, count = redis.call('SMEMBERS', ARGV[1]), 0 redis.call('PUBLISH', 'news', 'first')
    for _, key in ipairs(keys) do count = count + redis.call('DEL', key) end return count`;
  expect(await client.query(['EVAL', source, '0', B], 'DBSIZE')).toEqual(['200', '1']);
  await client.query(['EVAL', "redis.call('PUBLISH', 'news', ARGV[1])", '1', B, 'second']);
  expect([await listener.client.reply(), await listener.client.reply()]).toMatchObject(
    ['first', 'second'].map((text) => ({ items: [{}, {}, { value: Buffer.from(text) }] })),
  );
});

test('a script that cannot run again has no effect, and names the rule', async () => {
  const client = await (await start()).connect(0);
  const source = `redis.call('INCR', KEYS[1]) for i = 1, 20 do redis.call('SET', 'jobs:mail:' .. i, 1) end`;
  const script = ['EVAL', source, '1', 'jobs:mail:id'];
  const replies = await client.query('MULTI', 'SET jobs:mail:id 5', script, 'EXEC');
  expect(replies[3]).toMatch(/had no effect.*"undermoon cluster prefix add \S+ jobs:mail:"/);
  expect(await client.query('GET jobs:mail:id', 'DBSIZE')).toEqual(['5', '1']);
});

test('a script is stopped without effect at a command for all shards', async () => {
  const client = await (await start()).connect(0);
  const source = "redis.call('INCR', KEYS[1]) pcall(redis.call, ARGV[1]) return 1";
  expect(await client.query(['EVAL', source, '1', A, 'DBSIZE'], 'DBSIZE')).toEqual([
    expect.stringContaining('can see only one'),
    '0',
  ]);
});

test("a script that imitates the guard's error runs once", async () => {
  const shards = await start();
  const source = "redis.call('INCR', ARGV[1]) return redis.error_reply(ARGV[2])";
  const [error = ''] = await (await shards.connectToCluster(0)).query(['EVAL', source, '1', A, D]);
  expect(error).toMatch(NO_EFFECT);
  const client = await shards.connect(0);
  await client.query(['EVAL', source, '1', A, NEXT_TO_A, error]);
  expect(await client.query(`GET ${NEXT_TO_A}`)).toEqual(['1']);
});

test('the keys of a queue are not saved, however large they are', async () => {
  const client = await (await start()).connect(0);
  const filler = randomBytes(100_000).toString('hex');
  await client.query(
    ...Array.from({ length: 30 }, (_, i) => [
      `RPUSH ${A} ${i}${filler}`,
      `XADD {${A}}events * f ${filler}`,
    ]).flat(),
  );
  await ask(servers[0]!, 'CONFIG RESETSTAT');
  const source = `local job = redis.call('RPOPLPUSH', KEYS[1], KEYS[1]) redis.call('LREM', KEYS[1], 1, job)
    redis.call('XADD', ARGV[1], 'MAXLEN', '~', 1000, '*', 'f', 1) redis.call('XTRIM', ARGV[1], 'MAXLEN', '~', 1000)
    return redis.call('INCR', ARGV[2])`;
  const lines = [NEXT_TO_A, C].map((key) => ['EVAL', source, '1', A, `{${A}}events`, key]);
  expect(await client.query(...lines, `LLEN ${A}`, `XLEN {${A}}events`)).toEqual([
    '1',
    '1',
    '28',
    '32',
  ]);
  const [stats = ''] = await ask(servers[0]!, 'INFO commandstats');
  expect(stats).not.toContain('cmdstat_memory|usage');
});

test('a write to a large key that has no inverse is refused, or is remembered', async () => {
  const client = await (await start()).connect(0);
  const source = `redis.call('INCR', KEYS[1]) redis.call('BITFIELD', ARGV[1], 'INCRBY', 'u8', 0, 1)
    return redis.call('INCR', ARGV[2])`;
  const tagged = `{${A}}bits`;
  const run = (key: string, last: string): Line => ['EVAL', source, '1', A, key, last];
  const refusal: unknown = expect.stringMatching(/^ERR Script was stopped without effect/);
  await client.query(`SETBIT ${NEXT_TO_A} 40000000 1`, `SETBIT ${tagged} 40000000 1`);
  expect(await client.query(run(NEXT_TO_A, D), `EXISTS ${A}`)).toEqual([refusal, '0']);
  expect(await client.query(run(tagged, A), run(tagged, D), run(tagged, D), `GET ${A}`)).toEqual([
    '2',
    expect.stringContaining('has kept its earlier writes'),
    refusal,
    '3',
  ]);
});

test.each([
  ['an entry with an ID', "call('XDEL', key, 3) call('XADD', key, 'MAXLEN', 3, 4, 'f', 4)"],
  ['the deleted ID', "call('XDEL', key, 4) call('XADD', key, 4, 'f', 4)"],
  [
    'many entries',
    "call('XTRIM', key, 'MAXLEN', '~', 10) for i = 1, 300 do call('XADD', key, '*', 'f', i) end",
  ],
])('a deferred write to a stream keeps its place before %s', async (_, calls) => {
  const client = await (await start()).connect(0);
  const source = `local key = ARGV[1] ${calls.replaceAll('call(', 'redis.call(')}`;
  const lines = [
    ...['1', '2', '3'].map((id) => `XADD ${A} ${id} f ${id}`),
    ['EVAL', source, '1', A, A],
    ['EVAL', DESCRIBE, '1', A],
  ];
  expect(await client.query(...lines)).toEqual(await ask(servers[4]!, ...lines));
});

test('a list comes back after a script has emptied it and added to a stream of its name', async () => {
  const client = await (await start()).connectToCluster(0);
  const source = `redis.call('LPOP', KEYS[1]) redis.call('XADD', KEYS[1], '*', 'f', 1) redis.call('INCR', ARGV[1])`;
  expect(await client.query(`RPUSH ${A} a`, ['EVAL', source, '1', A, D], `LPOP ${A}`)).toEqual([
    '1',
    expect.stringMatching(NO_EFFECT),
    'a',
  ]);
});

test.each([
  ['-lpop', "'LPUSH', '$l', 'x'"],
  ['-rpush', "'RPOP', '$l'"],
  ['-lpush', "'LTRIM', '$l', 1, 2"],
  ['-lpop', "'RPOPLPUSH', '$l', '$m'"],
  ['-lrem', "'LINSERT', '$l', 'AFTER', 'b', 'x'"],
  ['-linsert', "'LREM', '$l', 1, 'b'"],
  ['-sadd', "'SPOP', '$f'"],
  ['-xdel', "'XADD', '$x', '*', 'f', 4"],
  ['-setrange', "'SETBIT', '$s', 7, 0"],
])('a key is saved if its user may not call the inverse: %s, %s', async (rule, call) => {
  const shards = await start();
  const [admin, client] = [await shards.connect(0), await shards.connectToCluster(0)];
  const describe = NAMES.map((name) => ['EVAL', DESCRIBE, '1', `{${A}}${name}`]);
  await admin.query(...SET_UP.map(toKeys));
  const before = await admin.query(...describe);
  await client.query(`ACL SETUSER app on >pw ~* +@all ${rule}`, 'AUTH app pw');
  const source = `redis.call(${toKeys(call)}) redis.call('INCR', ARGV[1])`;
  expect(await client.query(['EVAL', source, '1', A, D])).toEqual([
    expect.stringMatching(NO_EFFECT),
  ]);
  expect(await admin.query(...describe)).toEqual(before);
});

test.each([
  ['-del', `RPUSH ${A} a b`, "'LMPOP', 1, KEYS[1], 'LEFT'", `LLEN ${A}`],
  ['-xdel', `XADD ${A} 1 f 1`, "'XADD', KEYS[1], '*', 'f', 2", `XLEN ${A}`],
])('a script is refused from its second miss on: %s -restore', async (rule, fill, call, count) => {
  const client = await (await start()).connectToCluster(0);
  await client.query(fill, `ACL SETUSER app on >pw ~* +@all -restore ${rule}`, 'AUTH app pw');
  const script = ['EVAL', `redis.call(${call}) redis.call('INCR', ARGV[1])`, '1', A, D];
  const [first, length] = await client.query(script, count);
  expect(first).toContain('has kept its earlier writes');
  expect(await client.query(script, count)).toEqual([
    expect.stringMatching(/^ERR Script was stopped without effect/),
    length,
  ]);
});

test('a script whose writes have all failed runs again', async () => {
  const client = await (await start()).connect(0);
  const source = "redis.pcall('HSET', KEYS[1], 'a', 1) return redis.call('GET', ARGV[1])";
  await client.query(`SET ${D} 1`);
  expect(await client.query(['EVAL_RO', source, '1', A, D])).toEqual(['1']);
});

test('a replica gets the undo of a script that turns replication off', async () => {
  const replica = servers[4]!;
  await ask(servers[0]!, 'CONFIG SET repl-diskless-sync-delay 0');
  const client = await (await start()).connectToCluster(0);
  await client.query(`RPUSH {${A}}on a`, `RPUSH {${A}}off a`);
  await ask(replica, `REPLICAOF ${servers[0]!.address.replace(':', ' ')}`);
  onTestFinished(async () => void (await ask(replica, 'REPLICAOF NO ONE')));
  await expect.poll(() => ask(replica, `EXISTS {${A}}on`)).toEqual(['1']);
  const source = `redis.call('RPUSH', ARGV[1] .. 'on', 'b') redis.set_repl(redis.REPL_NONE)
    redis.call('RPUSH', ARGV[1] .. 'off', 'b') redis.call('INCR', ARGV[2])`;
  expect(await client.query(['EVAL', source, '1', A, `{${A}}`, D], `SET ${A} 1`)).toEqual([
    expect.stringMatching(NO_EFFECT),
    'OK',
  ]);
  await expect.poll(() => ask(replica, `EXISTS ${A}`)).toEqual(['1']);
  const lists = ['on', 'off'].map((name) => `LRANGE {${A}}${name} 0 -1`);
  expect(await ask(replica, ...lists)).toEqual(['[a]', '[a]']);
});
