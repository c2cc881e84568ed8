// Multiple databases on the standalone port. Replies must match those of a Redis server with the same database selected.
import { RawClient, type RedisServer, startRedis, toRedis7Wording } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { TextClient, Shards, TWO_EACH } from './shards.ts';

const OPTIONS = { databases: 4 };

type Line = string | readonly string[];

function script(text: string, ...rest: readonly string[]): Line {
  return ['EVAL', text, ...rest];
}

const COUNT = "return redis.call('INCRBY',KEYS[1],#KEYS[1])";
const COUNT_DIGEST = '25e42f218fcd86afddd82750d2d917ee129014b9';

const FUNCTION = `#!lua name=library
redis.register_function('keys_of', function(keys, args) return {keys, #keys, {{keys[1]}}, args} end)
redis.register_function('beside', function(keys, args) return redis.call('SET', args[1] .. ':x', #keys) end)`;

/** Pipelines whose replies must match Redis regardless of where the keys are stored. */
const PIPELINES: readonly (readonly Line[])[] = [
  ['SET a 1', 'GET a', 'INCR a', 'EXISTS a b', 'DEL a', 'TYPE a'],
  ['MSET a 1 b 2 c 3', 'MGET c b a', 'KEYS *', 'DBSIZE', 'DEL a b c', 'DBSIZE'],
  ['MSET a 1 b 2', 'KEYS a', 'KEYS [b]', 'KEYS x'],
  ['SET a 1', 'RANDOMKEY', 'FLUSHDB', 'RANDOMKEY', 'KEYS *'],
  ['FLUSHDB x', 'SCAN', 'SCAN x', 'SCAN 0 COUNT', 'KEYS', 'GET', 'SELECT', 'SELECT x'],
  ['SELECT 99', 'SELECT -1', 'MSETNX a 1 b 2', 'MSETNX b 1 c 2', 'EXISTS a b c'],
  ['RPUSH l 1 2 3 4', 'BLPOP none l 1', 'LMPOP 2 none l LEFT COUNT 2', 'BRPOP l 1', 'BLPOP l 0.01'],
  ['ZADD z 1 a 2 b 3 c', 'BZPOPMIN z 1', 'ZMPOP 1 z MAX', 'BZMPOP 1 2 no z MIN', 'ZMPOP 1 z MIN'],
  ['XADD x 1-1 f v', 'XREAD STREAMS x y 0 0', 'XREAD BLOCK 9 STREAMS y x 0 0', 'XREAD STREAMS x $'],
  ['XADD x 1-1 f v', 'XGROUP CREATE x g 0', 'XREADGROUP GROUP g me STREAMS x >', 'XPENDING x g'],
  ['XREADGROUP GROUP g me STREAMS no >', 'XPENDING no g', 'XINFO STREAM no', 'XGROUP SETID no g 0'],
  ['RPUSH l 2 1', 'SET w_1 9', 'SET w_2 3', 'SORT l BY w_* GET # GET w_*', 'SORT l BY no DESC'],
  ['RPUSH l 2 1', 'SORT l LIMIT 0 1', 'SORT l STORE m', 'LRANGE m 0 -1', 'SORT_RO l GET w_*'],
  ['SET a 1', 'RENAME a b', 'GET b', 'COPY b c', 'GET c', 'SADD s 1', 'SMOVE s t 1', 'SMEMBERS t'],
  [
    'SET a 1',
    'OBJECT ENCODING a',
    'OBJECT FREQ b',
    'PFADD p 1',
    'PFCOUNT p',
    'ZUNIONSTORE u 2 z y',
  ],
  ['MULTI', 'SET a 1', 'KEYS *', 'RPUSH l 1', 'LMPOP 1 l LEFT', 'GET a', 'EXEC', 'GET a'],
  ['WATCH a', 'SET a 1', 'MULTI', 'GET a', 'EXEC', 'MULTI', 'KEYS *', 'DISCARD', 'KEYS *'],
  ['MULTI', 'SELECT x', 'SELECT 99', 'GET a', 'EXEC'],
  ['SET a 1', 'COPY a b DB 0', 'COPY a a DB 0', 'COPY a a DB 0 REPLACE', 'COPY a b DB 99', 'GET b'],
  ['SELECT 0', 'SET a 0', 'KEYS *', 'DBSIZE', 'RANDOMKEY', 'SELECT 3', 'GET a', 'DBSIZE', 'KEYS *'],
  ['SELECT 0', 'SET a 0', 'FLUSHDB', 'KEYS *', 'SET b 1', 'RESET', 'GET b', 'COPY b b DB 1'],
  ['SET b 1', 'RESET', 'GET b', 'DBSIZE', 'SELECT 1', 'DBSIZE', 'FLUSHDB', 'SELECT 2', 'FLUSHDB'],
  [
    'MSET a 1 b 1 c 1',
    'SELECT 0',
    ['MULTI', 'DBSIZE', 'RANDOMKEY', 'SET d 1', 'RANDOMKEY', 'SET e 1', 'DBSIZE', 'EXEC'],
    ['MULTI', 'FLUSHDB x', 'DBSIZE', 'FLUSHDB ASYNC', 'DBSIZE', 'SET f 1', 'EXEC', 'KEYS *'],
    ['SELECT 1', 'DBSIZE', 'SELECT 2', 'DBSIZE'],
  ].flat(),
  [
    'SET a 1',
    'COPY a b DB x',
    'COPY a b DB 0 x',
    'COPY a b DB 1 DB 2',
    'COPY a c DB 2 DB 1',
    'KEYS *',
  ],
  [
    'SET a 1',
    ['COPY', 'a', 'b', 'DB\0', '3'],
    'MULTI',
    'COPY a c DB 99',
    'EXEC',
    'SELECT 3',
    'KEYS *',
  ],
  [
    'RPUSH l 2 1',
    'MSET w1 9 w2 3',
    'MULTI',
    'SORT l BY w* GET w*',
    'SCAN 0 MATCH l COUNT 99',
    'EXEC',
  ],
  [
    [
      'SET a 1',
      'COPY a a DB 0',
      'COPY a a DB 3',
      'MULTI',
      'ECHO 1',
      'FLUSHALL x',
      'FLUSHALL',
      'SET b 1',
    ],
    ['ECHO 2', 'DBSIZE', 'EXEC', 'SELECT 0', 'DBSIZE', 'SELECT 3', 'DBSIZE'],
  ].flat(),
  ['SET a 1', 'SELECT 0', 'MULTI', 'SET a 1', 'FLUSHALL', 'EXEC', 'DBSIZE', 'SELECT 1', 'DBSIZE'],
  ['SET a 1', 'FLUSHALL', 'GET a', 'SET {a}b 1', 'KEYS *'],
  [
    script('return KEYS[1]', '1', 'a'),
    script('return {KEYS[1],#KEYS,ARGV[1],#ARGV}', '1', 'a', 'b'),
  ],
  [script("redis.call('SET',KEYS[1],KEYS[1]) return redis.call('GET',KEYS[1])", '1', 'a'), 'GET a'],
  [script("return redis.call('SET',KEYS[1]..':x',7)", '1', '{a}'), 'GET {a}:x', 'KEYS *'],
  [
    script("return redis.call('SET','a',7)", '0'),
    'GET a',
    script("return redis.call('DEL','a')", '0'),
  ],
  [script("return redis.call('SET',12,7)", '1', '12'), 'GET 12'],
  [
    script("return redis.call('MSET',KEYS[1],KEYS[1],KEYS[2],1)", '2', '{a}1', '{a}2'),
    'MGET {a}1 {a}2',
  ],
  [
    script("redis.call('DEL',unpack(KEYS)) return redis.call('ZADD',KEYS[1],1,KEYS[1])", '1', 'a'),
    'ZRANGE a 0 -1',
  ],
  [script("return redis.call('ZUNIONSTORE',KEYS[1],2,KEYS[1],'a','WEIGHTS',1,2)", '1', 'a')],
  [
    script("return redis.call('BITOP','NOT',KEYS[1],KEYS[1])", '1', 'a'),
    script("return redis.pcall('PING')", '0'),
  ],
  [
    script("return redis.pcall('LPUSH',KEYS[1])", '1', 'a'),
    script("return redis.call('PUBLISH','a','b')", '0'),
  ],
  [
    script("return redis.call('OBJECT','ENCODING',KEYS[1])", '1', 'a'),
    script("return redis.call('TIME')[3]", '0'),
  ],
  [
    script("return redis.pcall('DEBUG','JMAP')==nil", '0'),
    script("return redis.call('ECHO','a')", '0'),
  ],
  [
    ['FUNCTION', 'LOAD', 'REPLACE', FUNCTION],
    'FCALL keys_of 2 {a}b {a}c d',
    'FCALL beside 1 {a} {a}',
    'FCALL beside 0 b',
    'FCALL_RO nosuch 1 a',
    'GET {a}:x',
    'GET b:x',
  ],
  [
    ['SCRIPT', 'LOAD', COUNT],
    `EVALSHA ${COUNT_DIGEST} 1 a`,
    'GET a',
    `EVALSHA ${'1'.repeat(40)} 1 a`,
  ],
  [
    ['SCRIPT', 'LOAD', COUNT],
    'MULTI',
    `EVALSHA ${COUNT_DIGEST} 1 a`,
    ['EVAL', COUNT, '1', 'a'],
    'EXEC',
  ],
];

describe.each([
  { threads: 1, place: 'on another proxy', database: 1, proxy: 0, protocol: 2 },
  { threads: 2, place: 'on the same proxy', database: 2, proxy: 0, protocol: 3 },
])('$threads event loops, database $place', ({ threads, database, proxy, protocol }) => {
  let shards: Shards;
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
    shards = await Shards.start(4, { ...OPTIONS, threads });
    await shards.sendMetadata(TWO_EACH);
  });
  afterEach(async () => {
    await shards.closeClients();
    await shards.flush();
  });
  afterAll(async () => {
    await shards.stop();
    await redis.stop();
  });

  async function connect(): Promise<TextClient> {
    const caller = await shards.connect(proxy);
    await caller.query(`HELLO ${protocol}`, `SELECT ${database}`);
    return caller;
  }

  test.each(PIPELINES.map((lines) => [lines.flat().join(' '), lines] as const))(
    'replies like Redis to %s',
    async (_, lines) => {
      // Send the commands one by one, then as a single pipeline.
      for (const parts of [lines.map((line) => [line]), [lines]]) {
        const ours = await connect();
        await using client = await RawClient.connect(redis.address);
        const theirs = new TextClient(client);
        await theirs.query(`HELLO ${protocol}`, `SELECT ${database}`);
        for (const caller of [ours, theirs]) await caller.query('FLUSHALL');
        for (const part of parts) {
          expect(await sendAndSort(ours, part)).toEqual(await sendAndSort(theirs, part));
        }
      }
    },
  );

  test('scans only the keys of the selected database', async () => {
    const client = await connect();
    const names = Array.from({ length: 300 }, (_, i) => `key:${i}`);
    await client.query(...names.map((name) => `SET ${name} 1`));
    await client.query('SELECT 0', 'MSET a 0 key:0 0', 'SELECT 3', 'SET b 0');
    expect(await scanAll(client, '')).toEqual(['b']);
    await client.query('SELECT 0');
    expect(await scanAll(client, '')).toEqual(['a', 'key:0']);
    await client.query(`SELECT ${database}`);
    expect(await scanAll(client, ' COUNT 7')).toEqual(names.toSorted());
    expect(await scanAll(client, ' MATCH x* MATCH *7 COUNT 50')).toEqual(
      names.filter((name) => name.endsWith('7')).toSorted(),
    );
    expect(await client.query('DBSIZE', 'FLUSHDB', 'DBSIZE', 'SELECT 0', 'DBSIZE')).toEqual([
      '300',
      'OK',
      '0',
      'OK',
      '2',
    ]);
  });

  test('isolates databases and copies keys between them with COPY', async () => {
    const client = await connect();
    expect(
      await client.query(
        'SET a 1',
        'COPY a b DB 0',
        'COPY a b DB 3',
        'COPY a b DB 3',
        'COPY a b REPLACE DB 3',
        'GET b',
        'SELECT 3',
        'GET b',
        'GET a',
        'COPY b c DB 0',
        'SELECT 0',
        'MGET a b c',
        'COPY b b',
      ),
    ).toEqual(
      ['OK', '1', '1', '0', '1', '(nil)', 'OK', '1', '(nil)', '1', 'OK', '[(nil) 1 1]'].concat(
        'ERR source and destination objects are the same',
      ),
    );
  });

  test('applies WATCH and BLPOP to the selected database', async () => {
    const [client, first, other] = [await connect(), await connect(), await shards.connect()];
    await client.query('WATCH a');
    await other.query('SET a 1');
    expect(await client.query('MULTI', 'GET a', 'EXEC', 'WATCH a')).toContain('[(nil)]');
    await first.query('SET a 2');
    expect(await client.query('MULTI', 'GET a', 'EXEC')).toEqual(['OK', 'QUEUED', '(nil)']);
    const popped = client.query('BLPOP l 0', 'PING');
    await expect
      .poll(() => other.query('INFO clients'))
      .toEqual([expect.stringMatching('blocked_clients:1')]);
    await other.query('RPUSH l wrong');
    await first.query('RPUSH l right');
    expect(await popped).toEqual(['[l right]', 'PONG']);
  });

  test('suppresses skipped replies and delivers large replies intact', async () => {
    const client = await connect();
    const name = 'k'.repeat(100_000);
    await client.query(`SET ${name} 1`);
    await client.client.send('CLIENT REPLY SKIP\r\nKEYS *\r\n');
    expect(await client.query('KEYS *', 'PING', 'KEYS x')).toEqual([`[${name}]`, 'PONG', '[]']);
    await client.client.send('CLIENT REPLY OFF\r\nKEYS *\r\n');
    expect(await client.query('CLIENT REPLY ON', 'KEYS *')).toEqual(['OK', `[${name}]`]);
  });

  test('reports the selected database and rejects commands it cannot support', async () => {
    const client = await connect();
    const monitor = await shards.connect(proxy);
    await monitor.query('MONITOR');
    await client.query('GET shown');
    await expect
      .poll(() => monitor.client.receivedBytes.toString())
      .toMatch(new RegExp(`\\[${database} [\\d.:]+\\] "GET" "shown"`));
    expect(await client.query('CLIENT INFO')).toEqual([
      expect.stringContaining(` db=${database} `),
    ]);
    const refused = await client.query(
      'MOVE a 1',
      'SWAPDB 0 1',
      'MULTI',
      'COPY a a DB 0',
      'SELECT 0',
      'DISCARD',
    );
    const errors = refused.filter((reply) => reply !== 'OK');
    expect(errors).toMatchInlineSnapshot(`
      [
        "ERR 'move' is not available through this proxy: a cluster has one database; on the standalone port use COPY with DB, then DEL",
        "ERR 'swapdb' is not available through this proxy: a cluster has one database; on the standalone port use COPY with DB, then DEL",
        "ERR 'COPY to another database in MULTI' is not available through this proxy: that database may be on another server; send it outside MULTI",
        "ERR 'SELECT in MULTI' is not available through this proxy: the following commands would still run in the current database; send it before MULTI or after EXEC",
      ]
    `);
  });

  test('has a single database on the cluster port', async () => {
    const client = await shards.connectToCluster(proxy);
    expect(await client.query('CONFIG GET databases', 'SELECT 0', 'SELECT 1')).toEqual([
      '[databases 4]',
      'OK',
      'ERR SELECT is not allowed in cluster mode',
    ]);
  });
});

/** Returns all keys of a full SCAN. */
async function scanAll(caller: TextClient, options: string): Promise<string[]> {
  const found = new Set<string>();
  let cursor = '0';
  do {
    const [page = ''] = await caller.query(`SCAN ${cursor}${options}`);
    const [, next = '0', keys = ''] = /^\[(\d+) \[(.*)\]\]$/.exec(page) ?? [];
    for (const key of keys.split(' ')) if (key !== '') found.add(key);
    cursor = next;
  } while (cursor !== '0');
  return [...found].toSorted();
}

/** Sends the commands and sorts the keys in array replies. */
async function sendAndSort(caller: TextClient, lines: readonly Line[]): Promise<string[]> {
  const replies = await caller.query(...lines);
  return replies.map((reply, i) =>
    String(lines[i]).startsWith('KEYS')
      ? reply.slice(1, -1).split(' ').toSorted().join(' ')
      : toRedis7Wording(reply),
  );
}
