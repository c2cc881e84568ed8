// Several databases at the plain port, which are key spaces in the only one of the servers. What clients get in them
// is what a Redis server answers in the same database.
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { Asker, Shards, TWO_EACH } from './shards.ts';

const SPREAD = 1;
const TOGETHER = 2;
const OPTIONS = { databases: 4, databasesInOneSlot: '2, 3' };

type Line = string | readonly string[];

function script(text: string, ...rest: readonly string[]): Line {
  return ['EVAL', text, ...rest];
}

const COUNT = "return redis.call('INCRBY',KEYS[1],#KEYS[1])";
const COUNT_DIGEST = '25e42f218fcd86afddd82750d2d917ee129014b9';

const FUNCTION = `#!lua name=library
redis.register_function('keys_of', function(keys, args) return {keys, #keys, {{keys[1]}}, args} end)
redis.register_function('beside', function(keys, args) return redis.call('SET', args[1] .. ':x', #keys) end)`;

/** Commands of one pipeline whose replies are those of Redis, wherever the keys are. */
const ALIKE: readonly (readonly Line[])[] = [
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
  { threads: 1, place: 'spread over the servers', database: SPREAD, proxy: 0, protocol: 2 },
  { threads: 2, place: 'in one slot', database: TOGETHER, proxy: 1, protocol: 3 },
])('$threads event loops, a database $place', ({ threads, database, proxy, protocol }) => {
  let shards: Shards;
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
    shards = await Shards.start(4, { ...OPTIONS, threads, balanceClients: 'at-once' });
    await shards.tell(TWO_EACH);
  });
  afterEach(async () => {
    await shards.closeClients();
    await shards.flush();
  });
  afterAll(async () => {
    await shards.stop();
    await redis.stop();
  });

  async function connect(): Promise<Asker> {
    const asker = await shards.connect(proxy);
    await asker.ask(`HELLO ${protocol}`, `SELECT ${database}`);
    return asker;
  }

  test.each(ALIKE.map((lines) => [lines.flat().join(' '), lines] as const))(
    '%s',
    async (_, lines) => {
      // Each alone and all in one pipeline.
      for (const parts of [lines.map((line) => [line]), [lines]]) {
        const ours = await connect();
        await using client = await RawClient.connect(redis.address);
        const theirs = new Asker(client);
        await theirs.ask(`HELLO ${protocol}`, `SELECT ${database}`);
        for (const asker of [ours, theirs]) await asker.ask('FLUSHALL');
        for (const part of parts) {
          expect(await inOrder(ours, part)).toEqual(await inOrder(theirs, part));
        }
      }
    },
  );

  test('SCAN goes through the keys of its database only', async () => {
    const client = await connect();
    const names = Array.from({ length: 300 }, (_, i) => `key:${i}`);
    await client.ask(...names.map((name) => `SET ${name} 1`));
    await client.ask('SELECT 0', 'MSET a 0 key:0 0', 'SELECT 3', 'SET b 0');
    expect(await scanned(client, '')).toEqual(['b']);
    await client.ask('SELECT 0');
    expect(await scanned(client, '')).toEqual(['a', 'key:0']);
    await client.ask(`SELECT ${database}`);
    expect(await scanned(client, ' COUNT 7')).toEqual(names.toSorted());
    expect(await scanned(client, ' MATCH x* MATCH *7 COUNT 50')).toEqual(
      names.filter((name) => name.endsWith('7')).toSorted(),
    );
    expect(await client.ask('DBSIZE', 'FLUSHDB', 'DBSIZE', 'SELECT 0', 'DBSIZE')).toEqual([
      '300',
      'OK',
      '0',
      'OK',
      '2',
    ]);
  });

  test('RANDOMKEY finds every key', async () => {
    const client = await connect();
    await client.ask('MSET a 1 b 1 c 1 d 1');
    const found = await client.ask(...Array.from({ length: 40 }, () => 'RANDOMKEY'));
    expect(new Set(found).size).toBe(4);
  });

  test('FLUSHDB leaves what commands of other databases keep for a moment', async () => {
    const client = await connect();
    await client.ask(
      'SELECT 0',
      ['AUTH', 'undermoon', ''],
      'MSET a 1 undermoon:moving:1:{b} 1',
      'FLUSHDB',
    );
    expect(await client.ask('KEYS *')).toEqual(['[undermoon:moving:1:{b}]']);
  });

  test('COPY reaches other databases, and keys of one are not seen in another', async () => {
    const client = await connect();
    expect(
      await client.ask(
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

  test('WATCH and BLPOP wait for keys of their database', async () => {
    const [client, first, other] = [await connect(), await connect(), await shards.connect()];
    await client.ask('WATCH a');
    await other.ask('SET a 1');
    expect(await client.ask('MULTI', 'GET a', 'EXEC', 'WATCH a')).toContain('[(nil)]');
    await first.ask('SET a 2');
    expect(await client.ask('MULTI', 'GET a', 'EXEC')).toEqual(['OK', 'QUEUED', '(nil)']);
    const popped = client.ask('BLPOP l 0', 'PING');
    await expect
      .poll(() => other.ask('INFO clients'))
      .toEqual([expect.stringMatching('blocked_clients:1')]);
    await other.ask('RPUSH l wrong');
    await first.ask('RPUSH l right');
    expect(await popped).toEqual(['[l right]', 'PONG']);
  });

  test('replies that nobody wants are left out, and large ones are whole', async () => {
    const client = await connect();
    const name = 'k'.repeat(100_000);
    await client.ask(`SET ${name} 1`);
    await client.client.send('CLIENT REPLY SKIP\r\nKEYS *\r\n');
    expect(await client.ask('KEYS *', 'PING', 'KEYS x')).toEqual([`[${name}]`, 'PONG', '[]']);
    await client.client.send('CLIENT REPLY OFF\r\nKEYS *\r\n');
    expect(await client.ask('CLIENT REPLY ON', 'KEYS *')).toEqual(['OK', `[${name}]`]);
  });

  test('what shows the database, and what is not possible in it', async () => {
    const client = await connect();
    const monitor = await shards.connect(proxy);
    await monitor.ask('MONITOR');
    await client.ask('GET shown');
    await expect
      .poll(() => monitor.client.receivedBytes.toString())
      .toMatch(new RegExp(`\\[${database} [\\d.:]+\\] "GET" "shown"`));
    expect(await client.ask('CLIENT INFO')).toEqual([expect.stringContaining(` db=${database} `)]);
    const refused = await client.ask(
      'MOVE a 1',
      'SWAPDB 0 1',
      'CLIENT TRACKING ON',
      'SUBSCRIBE __keyevent@1__:expired',
      script("return redis.call('KEYS','*')", '0'),
      'MULTI',
      'SELECT 0',
      'DISCARD',
      'MULTI',
      'DBSIZE',
      'DISCARD',
      'SELECT 0',
      'CLIENT TRACKING ON',
      'SELECT 1',
    );
    const errors = refused.filter((reply) => reply !== 'OK');
    // The server adds the digest of the changed script.
    expect(errors.map((error) => error.replace(/ script: .*/, ''))).toMatchInlineSnapshot(`
      [
        "ERR 'move' is not available through this proxy: a cluster has one database; on the standalone port use COPY with DB, then DEL",
        "ERR 'swapdb' is not available through this proxy: a cluster has one database; on the standalone port use COPY with DB, then DEL",
        "ERR CLIENT TRACKING is available in database 0 only",
        "ERR 'a subscription to key events' is not available through this proxy: key events name the keys as the servers do; subscribe to those of database 0",
        "ERR 'KEYS' in a script is available in database 0 only",
        "ERR 'SELECT in MULTI' is not available through this proxy: commands after it would run in the present database; send it before MULTI or after EXEC",
        "ERR 'dbsize in MULTI with several databases' is not available through this proxy: it reads through the keys of all servers",
        "ERR CLIENT TRACKING is available in database 0 only",
      ]
    `);
  });

  test('the cluster port has one database', async () => {
    const client = await shards.connectToCluster(proxy);
    expect(await client.ask('CONFIG GET databases', 'SELECT 0', 'SELECT 1')).toEqual([
      '[databases 4]',
      'OK',
      'ERR SELECT is not allowed in cluster mode',
    ]);
  });
});

test('only databases that exist can be in one slot', () => {
  for (const databasesInOneSlot of ['0', '4', '1,', 'x']) {
    expect(() => createProxyServer({ databases: 4, databasesInOneSlot })).toThrow(
      'databasesInOneSlot: expected numbers from 1 to 3',
    );
  }
});

/** All keys that SCAN finds. */
async function scanned(asker: Asker, options: string): Promise<string[]> {
  const found = new Set<string>();
  let cursor = '0';
  do {
    const [page = ''] = await asker.ask(`SCAN ${cursor}${options}`);
    const [, next = '0', keys = ''] = /^\[(\d+) \[(.*)\]\]$/.exec(page) ?? [];
    for (const key of keys.split(' ')) if (key !== '') found.add(key);
    cursor = next;
  } while (cursor !== '0');
  return [...found].toSorted();
}

/** Asks, and sorts the keys in lists of them. */
async function inOrder(asker: Asker, lines: readonly Line[]): Promise<string[]> {
  const replies = await asker.ask(...lines);
  return replies.map((reply, i) =>
    String(lines[i]).startsWith('KEYS')
      ? reply.slice(1, -1).split(' ').toSorted().join(' ')
      : reply,
  );
}
