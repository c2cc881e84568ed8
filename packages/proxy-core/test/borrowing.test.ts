// What clients see of a key that another shard has borrowed, against a plain server.
import { readChanges } from '@undermoon/replication-stream';
import { chooseSeed, RawClient, seededRandom } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { A, ask, B, C, D, type Line, useFourShards } from './four-shards.ts';
import { TextClient } from './shards.ts';
import { replyToStrings } from './standalone-fixture.ts';

const { servers, start, stick } = useFourShards(['--notify-keyspace-events', 'KA']);
/** Runs at the shard of `A`, and borrows the other three keys. */
const script = (body: string): Line => [
  'EVAL',
  `local call, a, b, c, d = redis.call, unpack(KEYS) ${body}`,
  '4',
  A,
  B,
  C,
  D,
];
const DESCRIBE = `local key = KEYS[1] local kind = redis.call('TYPE', key).ok
local reads = { string = { 'GET' }, list = { 'LRANGE', 0, -1 }, hash = { 'HGETALL' }, set = { 'SMEMBERS' },
  zset = { 'ZRANGE', 0, -1, 'WITHSCORES' }, stream = { 'XLEN' }, none = { 'EXISTS' } }
return cjson.encode({ redis.call(reads[kind][1], key, unpack(reads[kind], 2)), math.ceil(redis.call('PTTL', key) / 1e4) })`;

/** Returns the replies, and each key's events and final value. */
async function observe(address: string, setUp: Line[], lines: Line[]): Promise<unknown> {
  await using listener = await RawClient.connect(address);
  await using raw = await RawClient.connect(address);
  const client = new TextClient(raw);
  const keys = [A, B, C, D];
  await client.query(...setUp);
  await listener.command('PSUBSCRIBE', '__keyspace@0__:*');
  const replies = await client.query(...lines);
  const values = await client.query(...keys.map((key) => ['EVAL', DESCRIBE, '1', key]));
  await client.query(...keys.map((key) => `SET {${key}}end 1`));
  const events: string[] = [];
  while (events.filter((event) => event.includes('}end')).length < keys.length)
    events.push(
      replyToStrings(await listener.reply())
        .slice(2)
        .join(' '),
    );
  const byKey = keys.map((key) => events.filter((event) => event.includes(`:${key} `)));
  return { replies, values, byKey, count: events.length };
}

test.each<[string, Line[], Line[]]>([
  [
    'strings',
    [`SET ${B} 1`],
    [script("call('SET', b, 1) call('INCRBY', b, 1e9) call('SET', c, 0.1, 'EX', 95)")],
  ],
  [
    'a key that is only read',
    [`SET ${B} 1`],
    [script("return { call('GET', b), call('GET', c) }")],
  ],
  ['a key that ends as it was', [], [script("call('RPUSH', d, 'x') return call('LPOP', d)")]],
  [
    'collections',
    [],
    [
      script(
        "call('HSET', b, 'f', 1) call('ZADD', c, 1.5, 'm') call('SADD', d, 'x') call('EXPIRE', d, 95)",
      ),
    ],
  ],
  [
    'a stream',
    [],
    [script("call('XADD', b, 'MAXLEN', '=', 5, '*', 'f', '*') call('XADD', b, '*', 'f', 1)")],
  ],
  [
    'moves',
    [`RPUSH ${B} 1 2`, `SADD ${D} x`],
    [script("call('LMOVE', b, c, 'LEFT', 'RIGHT') call('SMOVE', d, a, 'x')")],
  ],
  [
    'several keys at once',
    [`SET ${D} 1`],
    [script("call('MSET', a, 1, b, 2) return call('DEL', c, d)")],
  ],
  [
    'an error that is caught',
    [`SET ${B} x`],
    [script("redis.pcall('INCR', b) call('APPEND', b, 'y') return false")],
  ],
  ['RENAME', [`SET ${B} 1 EX 95`], [`RENAME ${B} ${C}`]],
  ['MSETNX', [], [`MSETNX ${A} 1 ${B} 2 ${C} 3`, `MSETNX ${A} 4 ${D} 5`]],
  ['SUNIONSTORE', [`SADD ${B} 1`, `SADD ${D} 2`], [`SUNIONSTORE ${A} ${B} ${D}`]],
  [
    'a transaction',
    [`SET ${B} 1`],
    ['MULTI', `INCR ${B}`, `COPY ${B} ${A}`, `SETEX ${B} 95 x`, 'EXEC'],
  ],
])('replies, values and events are those of a plain server: %s', async (_, setUp, lines) => {
  const shards = await start();
  const expected = await observe(servers[4]!.address, setUp, lines);
  expect(await observe(shards.proxies[0]!.standaloneAddress!, setUp, lines)).toEqual(expected);
});

test('a key whose commands cannot be repeated goes back as a whole', async () => {
  const client = await (await start()).connect(0);
  await client.query(['SADD', B, ...Array.from({ length: 200 }, (_, i) => `member ${i}`)]);
  const [popped = ''] = await client.query(script("call('SADD', b, 'x') return call('SPOP', b)"));
  expect(await client.query(['SISMEMBER', B, popped], `SCARD ${B}`)).toEqual(['0', '200']);
});

test.each<[string, Line, string]>([
  ['a write of the same value', script("call('HSET', b, 'f0', 0)"), '(nil)'],
  [
    'a script that reads',
    script("for i = 0, 99 do call('HGET', b, 'f' .. i) end call('SET', a, 1)"),
    '[PONG]',
  ],
  ['a function that reads', `FCALL read 2 ${A} ${B}`, '[PONG]'],
])('WATCH is right about %s', async (_, line, expected) => {
  const shards = await start();
  const [client, watcher] = [await shards.connect(0), await shards.connect(1)];
  const library = `#!lua name=borrowing\nredis.register_function('read', function(keys)
    for i = 0, 99 do redis.call('HGET', keys[2], 'f' .. i) end return redis.call('SET', keys[1], 1) end)`;
  await client.query(['FUNCTION', 'LOAD', 'REPLACE', library]);
  for (let count = 20; count < 60; count += 3) {
    const fields = Array.from({ length: count }, (__, i) => [`f${i}`, `${i}`]).flat();
    await client.query(`DEL ${B}`, ['HSET', B, ...fields, 'big', 'z'.repeat(200)]);
    await watcher.query(`WATCH ${B}`);
    expect(String(await client.query(line))).not.toContain('ERR');
    expect((await watcher.query('MULTI', 'PING', 'EXEC')).at(-1)).toBe(expected);
  }
});

test.each<[string, Line]>([
  ['gets a command back', script("call('INCR', b)")],
  ['gets its value back', script("call('BITOP', 'NOT', b, b)")],
])('a key that %s keeps its LFU counter', async (_, line) => {
  for (const server of servers)
    await ask(server, 'CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0');
  const client = await (await start()).connect(0);
  await client.query(`SET ${B} 1`, ...Array.from({ length: 100 }, () => `GET ${B}`));
  await client.query(line);
  expect(Number(await client.query(`OBJECT FREQ ${B}`))).toBeGreaterThan(100);
});

test('a source with the largest expiry time is read, and stays', async () => {
  const client = await (await start()).connect(0);
  await client.query(`SADD ${B} x`, `PEXPIREAT ${B} ${2n ** 63n - 1n}`);
  expect(await client.query(`SUNIONSTORE ${A} ${B} ${C}`, `SMEMBERS ${B}`)).toEqual(['1', '[x]']);
});

test('a key stays locked until its shard accepts the value that goes back', async () => {
  const client = await (await start({ failureTimeoutMs: 200 })).connect(0);
  const allow = async (): Promise<void> =>
    void (await ask(servers[1]!, 'ACL SETUSER default +restore'));
  await ask(servers[1]!, 'ACL SETUSER default -restore');
  onTestFinished(allow);
  await client.query(script("call('SET', a, 1) call('BITOP', 'OR', b, a)"));
  expect(await client.query(`GET ${B}`)).toEqual([expect.stringContaining('a key is locked')]);
  await allow();
  await expect.poll(() => client.query(`GET ${B}`), { timeout: 10_000 }).toEqual(['1']);
});

test('a command that fails when it goes back is an error', async () => {
  const client = await (await start()).connect(0);
  const increment = ['EVAL', "return redis.call('INCR', ARGV[1])", '2', D, A, A];
  const { thaw, replies } = await stick(client, 'MULTI', increment, `INCR {${A}}other`, 'EXEC');
  await ask(servers[0]!, `RPUSH ${A} unexpected`);
  thaw();
  expect((await replies).at(-1)).toMatch(/could not be copied between shards: WRONGTYPE/);
});

test('random scripts leave the values of a plain server', async () => {
  const random = seededRandom(chooseSeed(process.env['PROXY_SEED']));
  const templates =
    `SET k v|SET k v NX|SET k v GET|GETDEL k|INCR k|APPEND k v|MSET k v k v|MSETNX k v k v|DEL k k|UNLINK k
    |RENAME k k|RENAMENX k k|COPY k k REPLACE|RPUSH k v v|LPOP k|LMOVE k k LEFT RIGHT|LMOVE k k RIGHT LEFT|RPOPLPUSH k k
    |LMPOP 2 k k LEFT|SADD k v|SMOVE k k v|SUNIONSTORE k k k|SDIFFSTORE k k k|ZADD k v v|ZUNIONSTORE k 2 k k|ZPOPMIN k
    |ZRANGESTORE k k 0 0|SORT k STORE k|HSET k v v|HDEL k v|EXPIRE k 95|EXPIRE k 0|PERSIST k|BITOP AND k k k|XADD k * v v`
      .split('|')
      .map((template) => template.trim().split(' '));
  const fill = (word: string): string =>
    word === 'k'
      ? random.pick(['a', 'b', 'c', 'd'])
      : word === 'v'
        ? random.pick(['1', "'2'"])
        : `'${word}'`;
  const client = await (await start()).connect(0);
  for (let round = 0; round < 250; round++) {
    const calls = Array.from(
      { length: 4 },
      () => `redis.pcall(${random.pick(templates).map(fill).join()})`,
    );
    const body = `redis.setresp(${random.pick([2, 3])}) ${calls.join(' ')} redis.setresp(2)`;
    const lines = [script(body), ...[A, B, C, D].map((key) => ['EVAL', DESCRIBE, '1', key])];
    const [got, expected] = await Promise.all([client.query(...lines), ask(servers[4]!, ...lines)]);
    expect([body, ...got]).toEqual([body, ...expected]);
  }
});

test("each shard's change feed has the writes to its own keys, and no others", async () => {
  const client = await (await start()).connect(0);
  await client.query(`SADD ${B} x`, `RPUSH ${A} job`, `SET {${B}}old 1`);
  const feeds = servers.slice(0, 2).map(({ address }) => {
    const changes = readChanges(`redis://${address}`, { from: 'now' })[Symbol.asyncIterator]();
    onTestFinished(async () => void (await changes.return?.()));
    return changes;
  });
  for (const feed of feeds) expect((await feed.next()).value).toMatchObject({ type: 'ready' });
  for (const line of [
    `SUNIONSTORE {${A}}all ${B}`,
    `LMOVE ${A} {${B}}list LEFT RIGHT`,
    `RENAME {${B}}old {${A}}new`,
    script("call('SADD', b, 'y')"),
    `MSET {${A}}end 1 {${B}}end 1`,
  ])
    await client.query(line);
  const [home, lender] = await Promise.all(
    feeds.map(async (feed) => {
      const lines: string[] = [];
      while (!lines.at(-1)?.startsWith('MSET')) {
        const { value } = await feed.next();
        if (value?.type !== 'write') continue;
        for (const { database, name, args } of value.commands) {
          const inputs =
            name === 'SUNIONSTORE' ? value.inputs?.map(({ key }) => `with ${String(key)}`) : [];
          if (database === 0) lines.push([name, ...args, ...(inputs ?? [])].join(' '));
        }
      }
      return lines.slice(0, -1);
    }),
  );
  expect(home).toEqual([
    `SUNIONSTORE {${A}}all ${B} with ${B}`,
    `LPOP ${A}`,
    `RENAME {${B}}old {${A}}new`,
  ]);
  expect(lender).toEqual([`RPUSH {${B}}list job`, `DEL {${B}}old`, `SADD ${B} y`]);
});

test.each<[Line[]]>([
  [['FLUSHDB', `RPUSH ${A} job`, `LMOVE ${A} ${B} LEFT LEFT`]],
  [[`MSETNX ${A} 1 ${B} 2`, 'FLUSHDB']],
  [[script("call('SET', b, 1)"), ['EVAL', "redis.call('INCR', ARGV[1] .. '')", '1', `{${B}}x`, B]]],
])('a transaction is refused if another command could use a lent key: %s', async (lines) => {
  const client = await (await start()).connect(0);
  await client.query(`SET ${C} kept`);
  expect((await client.query('MULTI', ...lines, 'EXEC')).at(-1)).toContain('CROSSSLOT');
  expect(await client.query('KEYS *')).toEqual([`[${C}]`]);
});
