// What tenants can do, in front of one server and on the standalone port of a cluster.
import { hash } from 'node:crypto';
import { systemClock } from '@undermoon/runtime/node';
import { findRedis8, type RedisServer, startRedis } from '@undermoon/testkit';
import { Queue, QueueEvents, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer, type Grant, type ProxyServerOptions } from '../../src/index.ts';
import { rateLimit } from '../../src/plugins/policies/rate-limit.ts';
import { startStandalonePair } from '../standalone-fixture.ts';
import {
  connect,
  encodeLogin,
  grantFromPassword,
  pipeline,
  receive,
  send,
} from './tenant-fixture.ts';

const A = { keyPrefix: 'a:' };
const B = { keyPrefix: 'b:' };
const CALL = 'return redis.call(unpack(ARGV))';
const EVENTS = ['--notify-keyspace-events', 'KEA'];
const POLL = { timeout: 20_000 };

interface Deployment {
  readonly redis: readonly RedisServer[];
  /** The addresses of two proxies. */
  readonly addresses: readonly string[];
  stop(): Promise<void>;
}

function startUpstreamProxy(redis: RedisServer, options: ProxyServerOptions = {}) {
  return createProxyServer({
    address: '127.0.0.1:0',
    upstream: `redis://${redis.address}`,
    upstreamScriptUsers: true,
    authenticate: grantFromPassword,
    ...options,
  }).listen();
}

async function startUpstream(): Promise<Deployment> {
  const redis = await startRedis({ args: EVENTS });
  const proxy = await startUpstreamProxy(redis, { databases: 4 });
  return {
    redis: [redis],
    addresses: [proxy.address, proxy.address],
    stop: () => proxy.close({ drainTimeoutMs: 0 }).then(() => redis.stop()),
  };
}

async function startCluster(): Promise<Deployment> {
  const options = {
    controlPassword: 'control-secret',
    authenticate: grantFromPassword,
    databases: 4,
  };
  const pair = await startStandalonePair(options, EVENTS);
  return { ...pair, addresses: pair.proxies.map((proxy) => proxy.standaloneAddress ?? '') };
}

describe.each([
  { name: 'upstream mode', start: startUpstream },
  { name: 'the standalone port', start: startCluster },
])('$name', ({ start }) => {
  let deployment: Deployment;
  const logIn = (grant: Grant, index = 0) => connect(deployment.addresses[index] ?? '', grant);

  async function sendToServers(...args: string[]): Promise<string[]> {
    const servers = await Promise.all(deployment.redis.map(({ address }) => connect(address)));
    return Promise.all(servers.map((server) => send(server, ...args)));
  }

  async function listStoredKeys(database = 0): Promise<string[]> {
    const script = "redis.call('SELECT', ARGV[1]) return redis.call('KEYS', '*')";
    return (
      (await sendToServers('EVAL', script, '0', `${database}`)).join('').match(/[^[\] ]+/g) ?? []
    ).toSorted();
  }

  beforeAll(async () => {
    deployment = await start();
  });
  beforeEach(() => sendToServers('FLUSHALL').then(() => undefined));
  afterAll(() => deployment.stop());

  test('lists, counts and flushes only its own keys, in every database', async () => {
    const [a, b] = [await logIn(A), await logIn(B)];
    await pipeline(b, 'MSET k 1 other 1', 'COPY k k DB 1');
    expect(
      await pipeline(a, 'SET k 2', 'KEYS *', 'DBSIZE', 'RANDOMKEY', 'COPY k c DB 1', 'FLUSHDB'),
    ).toEqual(['OK', '[k]', '1', 'k', '1', 'OK']);
    expect(await pipeline(a, 'DBSIZE', 'SET k 3', 'SELECT 1', 'GET c', 'KEYS *')).toEqual([
      '0',
      'OK',
      'OK',
      '2',
      '[c]',
    ]);
    expect((await pipeline(a, 'MULTI', 'KEYS *', 'INFO keyspace', 'EXEC')).at(-1)).toBe(
      '[[c] # Keyspace\r\n]',
    );
    expect((await pipeline(a, 'MULTI', 'FLUSHALL', 'EXEC')).at(-1)).toMatch(/^EXECABORT/);
    expect(await send(a, 'FLUSHALL')).toBe('OK');
    expect(await listStoredKeys()).toEqual(['b:k', 'b:other']);
    expect(await listStoredKeys(1)).toEqual(['b:k']);
  });

  test.each(['SCAN 0', 'KEYS *', 'SORT {b}l', 'COPY {b}l {b}m', 'WAIT 0 0'])(
    'runs no part of a transaction with a script and %s',
    async (command) => {
      const a = await logIn(A);
      for (const pair of [
        [command, 'EVAL return(1) 1 {b}'],
        ['EVAL return(1) 1 {b}', command],
      ]) {
        const replies = await pipeline(a, 'MULTI', 'SET {a} 1', 'SET {b} 1', ...pair, 'EXEC');
        expect(replies.slice(-2)).toEqual([
          expect.stringContaining('in MULTI with a script'),
          expect.stringMatching(/^EXECABORT/),
        ]);
      }
      expect(await listStoredKeys()).toEqual([]);
    },
  );

  test('loads a script in a transaction that runs another', async () => {
    const a = await logIn(A);
    const replies = await pipeline(
      a,
      'MULTI',
      'SCRIPT LOAD return(2)',
      'EVAL return(1) 1 {b}',
      'EXEC',
    );
    expect(replies.at(-1)).toBe(`[${hash('sha1', 'return(2)')} 1]`);
  });

  test('sees its own key names in patterns, replies and errors', async () => {
    const [a, b] = [await logIn(A), await logIn(B)];
    await pipeline(b, 'MSET x hidden y hidden');
    await pipeline(a, 'RPUSH l x b:y', 'SET x own', 'XADD s 1-1 f v');
    expect(
      await pipeline(
        a,
        'SORT l BY nosort GET *',
        'SORT l ALPHA GET # STORE sorted',
        'BLPOP none sorted 0',
        'XREAD BLOCK 0 STREAMS s 0',
        'XPENDING s g',
      ),
    ).toEqual([
      '[own null]',
      '2',
      '[sorted b:y]',
      '[[s [[1-1 [f v]]]]]',
      "NOGROUP No such key 's' or consumer group 'g'",
    ]);
  });

  test('has rules that are relative to its prefixes, also in scripts', async () => {
    const a = await logIn({ ...A, rules: '~cache:* &news +@all -incr' });
    const denied = ['GET other', 'GET a:cache:1', 'INCR cache:1', 'PUBLISH other 1'];
    for (const line of ['SET cache:1 1', 'PUBLISH news 1', ...denied]) {
      const replies = await pipeline(a, line, ['EVAL', CALL, '0', ...line.split(' ')]);
      const expected = denied.includes(line) ? /permissions|can't/ : /^(?:OK|0)$/;
      for (const reply of replies) expect(reply, line).toMatch(expected);
    }
  });

  test('runs scripts in its namespace, on whichever proxy has the keys', async () => {
    const a = await logIn(A);
    const script = "redis.call('SET', KEYS[1], ARGV[1]) return {KEYS[1], #ARGV}";
    const digest = await send(a, 'SCRIPT', 'LOAD', script);
    expect(digest).toBe(hash('sha1', script));
    for (const key of ['{a}', '{b}']) {
      expect(await send(a, 'EVALSHA', digest, '1', key, 'v')).toBe(`[${key} 1]`);
      const replies = await pipeline(
        a,
        'MULTI',
        ['EVAL', script, '1', key, 'w'],
        `GET ${key}`,
        'EXEC',
      );
      expect(replies.at(-1)).toBe(`[[${key} 1] w]`);
    }
    expect(await listStoredKeys()).toEqual(['a:{a}', 'a:{b}']);
  });

  test('cannot leave its namespace from a script', async () => {
    const [a, b] = [await logIn(A), await logIn(B)];
    await pipeline(b, 'MSET {a} hidden {b} hidden');
    await pipeline(a, 'RPUSH list b:{a} b:{b}');
    const before = await listStoredKeys();
    const scripts = [
      "return _G.redis.call('GET', 'b:' .. KEYS[1])",
      "return rawget(_G, 'redis').call('GET', 'b:' .. KEYS[1])",
      "return getfenv(0).redis.call('GET', 'b:' .. KEYS[1])",
      "return loadstring('return redis.call(...)')('GET', 'b:' .. KEYS[1])",
      "return loadstring('end, redis --')()",
      "KEYS[1] = 'b:' .. KEYS[1] return redis.call('GET', KEYS[1])",
      "return redis.call('GET\\0', 'b:' .. KEYS[1])",
      "return redis.call('get:111 set', 'b:' .. KEYS[1])",
      "return redis.call('SORT', 'list', 'BY', 'nosort', 'GET', '*')",
      "redis.call('SELECT', 1) return redis.call('SET', KEYS[1], 1)",
      "return redis.call('FLUSHALL')",
    ];
    for (const key of ['{a}', '{b}']) {
      const replies = await pipeline(a, ...scripts.map((script) => ['EVAL', script, '1', key]));
      expect(replies.join()).not.toContain('hidden');
    }
    for (const line of ['INFO', 'PUBSUB CHANNELS', 'MEMORY STATS', 'KEYS *', 'FT._LIST']) {
      expect(await send(a, 'EVAL', CALL, '0', ...line.split(' '))).toMatch(/^(?:ERR|NOPERM)/);
    }
    const forged = ['', 'b:', 'b:', `undermoon-inline:${'0'.repeat(40)}`];
    const read = "return redis.call('GET', KEYS[1] .. '') or #ARGV";
    expect(await send(a, 'EVAL', read, '1', '{a}', ...forged)).toBe('4');
    expect(await listStoredKeys()).toEqual(before);
  });

  test('cannot forge replies on a shared connection with the shebang of a script', async () => {
    const [a, other] = [await logIn(A), await logIn({ rules: '~* &* +@all' })];
    const source = '#!lua "x\\r\\n+forged"\nreturn 1';
    const commands = [
      ['EVAL', source, '1', 'k'],
      ['EVAL_RO', source, '0'],
      ['SCRIPT', 'LOAD', source],
    ];
    const replies = [
      ...(await pipeline(a, ...commands)),
      ...(await pipeline(other, ...commands, ['FUNCTION', 'LOAD', 'REPLACE', source])),
    ];
    for (const reply of replies) expect(reply).toMatch(/^ERR the shebang line/);
    expect(await send(a, 'EVAL', '#!lua flags=no-writes\r\nreturn "\\65"', '0')).toBe('A');
  });

  test('cannot change how the scripts of others run', async () => {
    const [a, b] = [await logIn(A), await logIn(B)];
    const encode = 'return cjson.encode(123456)';
    const run = (client: typeof a, script: string) => send(client, 'EVAL', script, '0');
    for (const json of ['cjson', '_G.cjson', "loadstring('return cjson')()"]) {
      expect(await run(a, `${json}.encode_number_precision(2) ${encode}`)).toBe('1.2e+05');
      expect(await run(b, encode)).toBe('123456');
    }
    expect(await run(a, "return type(getmetatable('')) .. type(newproxy)")).toBe('nilnil');
  });

  test('cannot reach an outer sandbox with unbalanced code', async () => {
    const a = await logIn(A);
    for (const depth of [1, 2, 3]) {
      const code = `${'end '.repeat(depth)}, error('escaped'), ${'function() return '.repeat(depth)}`;
      const reply = await send(a, 'EVAL', 'return type(loadstring(ARGV[1]))', '1', 'k', code);
      expect(reply).toBe('nil');
    }
  });

  test('has its own channels', async () => {
    const [subscriber, a, b] = [await logIn(A), await logIn(A, 1), await logIn(B, 1)];
    expect(await pipeline(subscriber, 'SUBSCRIBE c', 'PSUBSCRIBE p*', 'SSUBSCRIBE s')).toEqual([
      '[subscribe c 1]',
      '[psubscribe p* 2]',
      '[ssubscribe s 1]',
    ]);
    const queries = ['CHANNELS', 'SHARDCHANNELS *', 'NUMPAT', 'NUMSUB c', 'SHARDNUMSUB s'].map(
      (query) => `PUBSUB ${query}`,
    );
    expect(await pipeline(b, ...queries)).toEqual(['[]', '[]', '0', '[c 0]', '[s 0]']);
    expect(await pipeline(a, ...queries)).toEqual(['[c]', '[s]', '1', '[c 1]', '[s 1]']);
    await pipeline(b, 'PUBLISH c no', 'PUBLISH a:c no', 'PUBLISH p1 no', 'SPUBLISH s no');
    for (const [command, message] of [
      ['PUBLISH c 1', '[message c 1]'],
      ['PUBLISH p1 2', '[pmessage p* p1 2]'],
      ['SPUBLISH s 3', '[smessage s 3]'],
      [['EVAL', CALL, '0', 'PUBLISH', 'c', '4'], '[message c 4]'],
    ] as const) {
      await pipeline(a, command);
      expect(await receive(subscriber)).toBe(message);
    }
    expect(await send(subscriber, 'PUNSUBSCRIBE')).toBe('[punsubscribe p* 1]');
  });

  test.each([
    ['SUBSCRIBE __keyspace@0__:{a}', '[message __keyspace@0__:{a} set]'],
    ['SUBSCRIBE __keyevent@0__:set', '[message __keyevent@0__:set {a}]'],
    ['PSUBSCRIBE __keyspace@*__:*', '[pmessage __keyspace@*__:* __keyspace@0__:{a} set]'],
    ['PSUBSCRIBE __key*__:{a}', '[pmessage __key*__:{a} __keyspace@0__:{a} set]'],
    ['PSUBSCRIBE __key*__:*', '[pmessage __key*__:* __keyspace@0__:{a} set]'],
  ])('gets only the events of its own keys after %s', async (subscribe, event) => {
    const [subscriber, a, b] = [await logIn(A), await logIn(A), await logIn(B)];
    await pipeline(subscriber, subscribe);
    await pipeline(b, 'SET {a}x__:a:{a} 1', 'PUBLISH __keyevent@0__:set a:forged');
    await pipeline(a, 'SET {a} 1');
    expect(await receive(subscriber)).toBe(event);
  });

  test('tracks only its own keys, and sees only its own clients', async () => {
    const [tracker, a, b] = [await logIn(A), await logIn(A, 1), await logIn(B)];
    const [id, otherId] = [await send(a, 'CLIENT', 'ID'), await send(b, 'CLIENT', 'ID')];
    const list = await send(tracker, 'CLIENT', 'LIST');
    expect(list).toContain(`id=${id} `);
    expect(list).not.toContain(`id=${otherId} `);
    expect(await pipeline(tracker, `CLIENT TRACKING ON REDIRECT ${otherId}`)).toEqual([
      'ERR The client ID you want redirect to does not exist',
    ]);
    await pipeline(tracker, 'HELLO 3', 'CLIENT TRACKING ON BCAST');
    await pipeline(b, 'SET {a}hidden 1');
    await pipeline(a, 'SET {a} 1');
    expect(await receive(tracker)).toBe('[invalidate [{a}]]');
  });

  test('stops redirecting invalidations to a client that has become another tenant', async () => {
    const [tracker, target] = [await logIn(A), await logIn(A)];
    const [, id] = await pipeline(target, 'HELLO 3', 'CLIENT ID');
    await pipeline(tracker, 'HELLO 3', `CLIENT TRACKING ON BCAST REDIRECT ${id}`, 'SET k 1');
    expect(await receive(target)).toBe('[invalidate [k]]');
    await pipeline(target, encodeLogin(B));
    await pipeline(await logIn(A), 'SET k 2');
    expect(await receive(tracker)).toBe(`[tracking-redir-broken ${id}]`);
    expect(await send(target, 'PING')).toBe('PONG');
  });

  test('leaves nothing on a connection that logs in as another tenant', async () => {
    const [client, a] = [await logIn(A), await logIn(A)];
    await pipeline(client, 'HELLO 3', 'SUBSCRIBE old', 'CLIENT TRACKING ON BCAST', 'WATCH k');
    await pipeline(client, encodeLogin(A));
    expect(await send(client, 'CLIENT', 'INFO')).toMatch(/flags=PtB .* sub=1/);
    await pipeline(client, encodeLogin(B));
    expect(await pipeline(a, 'PUBLISH old 1', 'SET k a')).toEqual(['0', 'OK']);
    expect(await send(client, 'CLIENT', 'INFO')).toMatch(/flags=N .* sub=0/);
    expect((await pipeline(client, 'MULTI', 'GET k', 'EXEC')).at(-1)).toBe('[null]');
  });

  test('can use BullMQ', async () => {
    const [host = '', port] = (deployment.addresses[0] ?? '').split(':');
    // The hash tag keeps the keys that BullMQ's scripts do not declare on one server.
    const password = JSON.stringify({ keyPrefix: '{a}:' });
    const connection = new Redis({
      host,
      port: Number(port),
      password,
      maxRetriesPerRequest: null,
    });
    const queue = new Queue('jobs', { connection });
    const events = new QueueEvents('jobs', { connection, lastEventId: '0' });
    const worker = new Worker<number, number>('jobs', (job) => Promise.resolve(job.data * 2), {
      connection,
    });
    onTestFinished(async () => {
      await Promise.all([worker.close(), events.close(), queue.close()]);
      connection.disconnect();
    });
    const jobs = await queue.addBulk([
      { name: 'now', data: 1 },
      { name: 'later', data: 2, opts: { delay: 1 } },
    ]);
    expect(await Promise.all(jobs.map((job) => job.waitUntilFinished(events)))).toEqual([2, 4]);
    expect((await listStoredKeys()).filter((key) => !key.startsWith('{a}:bull:jobs:'))).toEqual([]);
  });
});

test('a tenant cannot use up the rate limit of another', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const plugins = [rateLimit({ perSecond: 0.001, burst: 1 })];
  await using proxy = await startUpstreamProxy(redis, { plugins });
  const [a, b] = [await connect(proxy.address, A), await connect(proxy.address, B)];
  expect(await pipeline(a, 'GET k', 'GET k')).toEqual([
    'null',
    expect.stringMatching(/^RATELIMIT/),
  ]);
  expect(await send(b, 'GET', 'k')).toBe('null');
});

const redis8 = findRedis8();

test.skipIf(redis8 === null)(
  'a tenant cannot forge replies with the error of a script',
  async () => {
    const redis = await startRedis({ engine: redis8 ?? '' });
    onTestFinished(() => redis.stop());
    await using proxy = await startUpstreamProxy(redis);
    const a = await connect(proxy.address, A);
    const scripts = [
      'error({err=ARGV[1]})',
      'error(ARGV[1])',
      'return {err=ARGV[1]}',
      'return _G[ARGV[1]]',
      'loadstring("error(ARGV[1])", ARGV[1])()',
      "return KEYS['x\\r\\n+forged'].field",
    ];
    for (const script of scripts) {
      const replies = await pipeline(a, ['EVAL', script, '0', 'x\r\n+forged'], 'GET k');
      expect(replies, script).toEqual([expect.stringContaining('x  +forged'), 'null']);
    }
  },
);

test.skipIf(redis8 === null)('the errors of XNACK name keys without the prefix', async () => {
  const redis = await startRedis({ engine: redis8 ?? '' });
  onTestFinished(() => redis.stop());
  await using proxy = await startUpstreamProxy(redis);
  const a = await connect(proxy.address, { ...A, rules: '+@all ~s' });
  const [denied, allowed] = ['XNACK other g FAIL IDS 1 1-1', 'XNACK s g FAIL IDS 1 1-1'];
  const error = "NOGROUP No such key 's' or consumer group 'g'";
  // The first XNACK has to be discovered while a reply is pending.
  expect(await pipeline(a, 'GET s', denied, allowed, 'MULTI', allowed, 'EXEC')).toEqual([
    'null',
    expect.stringMatching(/^NOPERM/),
    error,
    'OK',
    'QUEUED',
    `[${error}]`,
  ]);
});

describe('mirrored users on an upstream server', () => {
  let redis: RedisServer;

  beforeEach(async () => {
    redis = await startRedis();
    return () => redis.stop();
  });

  async function listMirrors(): Promise<string[]> {
    const users = await send(await connect(redis.address), 'ACL', 'USERS');
    return users.match(/undermoon-mirror:[^ \]]*/g) ?? [];
  }

  test('are not created without the setting, so scripts are refused', async () => {
    await using proxy = await startUpstreamProxy(redis, { upstreamScriptUsers: false });
    const a = await connect(proxy.address, A);
    expect(await send(a, 'EVAL', 'return 1', '0')).toContain('upstream_script_users');
    expect(await listMirrors()).toEqual([]);
  });

  test('confine a script even if it gets past the code that adds the prefix', async () => {
    await using proxy = await startUpstreamProxy(redis);
    const a = await connect(proxy.address, { ...A, channelPrefix: 'c:' });
    await pipeline(a, ['EVAL', 'return 1', '0']);
    const [mirror] = await listMirrors();
    const allowed = ['SET a:k 1', 'PUBLISH c:k 1'];
    const denied = [
      'GET b:k',
      'PUBLISH a:k 1',
      'KEYS *',
      'FLUSHALL',
      'INFO',
      'SORT a:k',
      'SELECT 1',
    ];
    const lines = [...allowed, ...denied];
    const server = await connect(redis.address);
    const replies = await pipeline(server, ...lines.map((line) => `ACL DRYRUN ${mirror} ${line}`));
    expect(lines.filter((_, i) => replies[i] === 'OK')).toEqual(allowed);
  });

  test('enforce the rules of a grant without a prefix', async () => {
    await using proxy = await startUpstreamProxy(redis);
    const client = await connect(proxy.address, { rules: '~app:* +@all' });
    expect(await send(client, 'EVAL', CALL, '0', 'SET', 'app:1', 'v')).toBe('OK');
    expect(await send(client, 'EVAL', CALL, '0', 'GET', 'other')).toMatch(/permissions|can't/);
    expect(await send(client, 'AUTH', 'unknown', 'wrong')).toMatch(/^WRONGPASS/);
  });

  test('are deleted when they are old, except those of other running proxies', async () => {
    let aheadMs = 0;
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs };
    await using other = await startUpstreamProxy(redis);
    await using proxy = await startUpstreamProxy(redis, { clock });
    await pipeline(await connect(other.address, B), ['EVAL', 'return 1', '0']);
    const ofOther = await listMirrors();
    const abandoned = 'undermoon-mirror:0-abc-1700000000-0:grant';
    await send(await connect(redis.address), 'ACL', 'SETUSER', abandoned);
    const a = await connect(proxy.address, A);
    await pipeline(a, ['EVAL', 'return 1', '0']);
    aheadMs = 11 * 60_000;
    await expect.poll(listMirrors, POLL).toEqual(ofOther);
    expect(await send(a, 'EVAL', 'return 1', '0')).toBe('1');
  });

  test('are limited to 1,000', async () => {
    await using proxy = await startUpstreamProxy(redis);
    const commands = Array.from({ length: 1010 }, (_, i) => [
      encodeLogin({ keyPrefix: `${i}:`, rules: '+eval' }),
      ['EVAL', 'return 1', '0'],
    ]);
    const replies = await pipeline(await connect(proxy.address), ...commands.flat());
    expect(new Set(replies)).toEqual(new Set(['OK', '1']));
    await expect.poll(listMirrors, POLL).toHaveLength(1000);
  }, 120_000);
});
