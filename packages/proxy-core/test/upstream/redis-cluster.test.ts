import { readFileSync } from 'node:fs';
import { silentLogger } from '@undermoon/runtime';
import {
  freePort,
  keySlot,
  type RawClient,
  startRedis,
  startScriptedPeer,
  until,
} from '@undermoon/testkit';
import { describe, expect, test, vi } from 'vitest';
import {
  call,
  callNode,
  countErrors,
  NODE_ARGS,
  PATIENT,
  pipeline,
  toPlain,
  untilRejected,
  useRedisCluster,
} from './redis-cluster-fixture.ts';

vi.setConfig({ testTimeout: 60_000 });
const fixture = useRedisCluster({ hasReplicas: false });
const INCR_SCRIPT = "return redis.call('incr', KEYS[1])";

/** Returns keys in four slots, of which the first two are on the same node. */
function createKeys(): [string, string, string, string] {
  return [fixture.createTag(0), fixture.createTag(0), fixture.createTag(1), fixture.createTag(2)];
}

async function readPush(client: RawClient) {
  return toPlain(await client.reply());
}

describe('a stable cluster', () => {
  test('splits commands by slot and sends others to all masters', async () => {
    const client = await fixture.connect();
    const [a, b, c, d] = createKeys();
    const replies = await pipeline(client, [
      'FLUSHALL',
      `MSET ${a} 1 ${b} 2 ${c} 3 ${d} 4`,
      `MGET ${d} ${b} ${a} ${c}`,
      'DBSIZE',
      `DEL ${a} ${b}`,
      `SADD ${a} x y`,
      `SADD ${b} y z`,
      `SINTER ${a} ${b}`,
      `SUNIONSTORE ${b} ${a} ${b}`,
      `DEL ${a}`,
      `EXISTS ${a} ${b} ${c}`,
    ]);
    expect(replies).toEqual(['OK', 'OK', ['4', '2', '1', '3'], 4, 2, 2, 2, ['y'], 3, 1, 2]);
    const scanned = [];
    let cursor = '0';
    do {
      const [next, keys] = [await call(client, 'SCAN', cursor, 'COUNT', 1)].flat();
      cursor = String(next);
      scanned.push(keys);
    } while (cursor !== '0');
    expect(new Set(scanned.flat())).toEqual(new Set([b, c, d]));
    expect(await call(client, 'KEYS', '*')).toHaveLength(3);
    expect(await call(client, 'INFO', 'keyspace')).toContain('db0:keys=3');
    expect(await call(client, 'CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru')).toBe('OK');
    expect(await callNode(fixture.node(2), 'CONFIG', 'GET', 'maxmemory-policy')).toContain(
      'volatile-lru',
    );
  });

  test('has only database 0', async () => {
    const client = await fixture.connect(await fixture.startProxy({ databases: 16 }));
    expect(String(await call(client, 'SELECT', 1))).toMatch(/out of range: .*only database 0/);
    expect(await call(client, 'FLUSHALL')).toContain('no database is selected');
    await call(client, 'SELECT', 0);
    expect(await call(client, 'FLUSHALL')).toBe('OK');
  });

  test('loads scripts and functions on all masters', async () => {
    const client = await fixture.connect();
    const digest = String(await call(client, 'SCRIPT', 'LOAD', INCR_SCRIPT));
    const library =
      "#!lua name=l\nredis.register_function('f', function(k) return redis.call('incr', k[1]) end)";
    expect(await call(client, 'FUNCTION', 'LOAD', library)).toBe('l');
    for (const key of createKeys()) {
      expect(await pipeline(client, [`EVALSHA ${digest} 1 ${key}`, `FCALL f 1 ${key}`])).toEqual([
        1, 2,
      ]);
    }
    expect(await pipeline(client, ['SCRIPT FLUSH', `SCRIPT EXISTS ${digest}`])).toEqual([
      'OK',
      [0],
    ]);
    expect(await call(client, 'EVALSHA', digest, 1, 'k')).toMatch(/^-NOSCRIPT /);
  });

  test('runs a script once even if its error looks like a redirect', async () => {
    const client = await fixture.connect();
    const key = fixture.createTag(0);
    const target = `${keySlot(key)} ${fixture.node(1).address}`;
    const errors = [`MOVED ${target}`, `ASK ${target}`, 'TRYAGAIN x', 'CLUSTERDOWN x', 'LOADING x'];
    const script = "redis.call('incr', KEYS[1]) return {err=ARGV[1]}";
    const calls = errors.map((error) => ['EVAL', script, '1', key, error]);
    const expected = errors.map((error) => `-${error}`);
    expect(await pipeline(client, calls)).toEqual(expected);
    expect(await pipeline(client, [`WATCH ${key}`, ...calls, 'UNWATCH'])).toEqual([
      'OK',
      ...expected,
      'OK',
    ]);
    expect(await call(client, 'GET', key)).toBe('10');
    expect(await call(client, 'EVAL', "return {err='LOADING x'}", 0)).toBe('-LOADING x');
  });

  test('rejects KEYS in a script, unless its pattern has a hash tag', async () => {
    const client = await fixture.connect();
    const key = `${fixture.createTag(2)}:found`;
    const script = "return redis.call('keys', ARGV[1])";
    await call(client, 'SET', key, 1);
    expect(await call(client, 'EVAL', script, 0, '*')).toMatch('can see only one');
    expect(await call(client, 'EVAL', script, 0, `${key}*`)).toEqual([key]);
  });

  test('runs a transaction slot by slot', async () => {
    const proxy = await fixture.startProxy();
    const [client, other] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    const [a, b, c] = createKeys();
    const body = ['MULTI', `MSET ${a} 1 ${b} 2 ${c} 3`, `INCR ${b}`, `INCR ${a}`, 'EXEC'];
    expect((await pipeline(client, body)).at(-1)).toEqual(['OK', 3, 2]);
    expect((await pipeline(client, [`WATCH ${b}`, ...body])).at(-1)).toEqual(['OK', 3, 2]);
    await call(client, 'WATCH', b);
    await call(other, 'SET', b, 'changed');
    expect((await pipeline(client, [...body, `GET ${b}`])).slice(-2)).toEqual([null, 'changed']);
    const flush = ['MULTI', `SET ${a} 1`, 'FLUSHALL', `SET ${b} 1`, 'EXEC', `MGET ${a} ${b}`];
    expect((await pipeline(client, flush)).at(-1)).toEqual([null, '1']);
    expect(await call(client, 'WATCH', a, b)).toMatch(/^-CROSSSLOT /);
  });

  test('rejects the commands that need locks, but stores a sorted list', async () => {
    const client = await fixture.connect();
    const [a, b] = createKeys();
    const refused = [
      'RENAME $a $b',
      'SMOVE $a $b x',
      'BLMOVE $a $b LEFT LEFT 0',
      'MSETNX $a 1 $b 2',
    ];
    const lines = ['SADD $a 2 1', 'SET $b old', ...refused, 'SORT $a STORE $b', 'LRANGE $b 0 -1'];
    const named = lines.map((line) => line.replace('$a', a).replace('$b', b));
    const errors = refused.map((): unknown => expect.stringMatching(/^-CROSSSLOT/));
    expect(await pipeline(client, named)).toEqual([2, 'OK', ...errors, 2, ['1', '2']]);
  });

  test('rejects a move and a transaction across slots without upstream_split_writes', async () => {
    const client = await fixture.connect(await fixture.startProxy({ upstreamSplitWrites: false }));
    const [a, b] = createKeys();
    expect(await pipeline(client, [`RENAME ${a} ${b}`])).toEqual([
      expect.stringMatching(/^-CROSSSLOT/),
    ]);
    const replies = await pipeline(client, [
      'MULTI',
      `SET ${a} 1`,
      `SET ${b} 1`,
      'EXEC',
      `GET ${a}`,
    ]);
    expect(replies.slice(2)).toEqual([
      expect.stringMatching(/^-CROSSSLOT /),
      expect.stringMatching(/^-EXECABORT /),
      null,
    ]);
  });

  test('delivers each message once, and the keyspace events of all nodes', async () => {
    const proxy = await fixture.startProxy();
    const [subscriber, client] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    await pipeline(subscriber, ['SUBSCRIBE news', 'SUBSCRIBE __keyevent@0__:set']);
    expect(await call(client, 'PUBLISH', 'news', 'proxy')).toBe(1);
    expect(await readPush(subscriber)).toEqual(['message', 'news', 'proxy']);
    for (const index of [0, 1, 2]) {
      await callNode(fixture.node(index), 'PUBLISH', 'news', index);
      expect(await readPush(subscriber)).toEqual(['message', 'news', `${index}`]);
      const key = fixture.createTag(index);
      await call(client, 'SET', key, 'v');
      expect(await readPush(subscriber)).toEqual(['message', '__keyevent@0__:set', key]);
    }
  });

  test('disconnects a subscriber when the link that delivers its messages fails', async () => {
    const proxy = await fixture.startProxy();
    const [subscriber, client] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    // The cluster bus may still be carrying an earlier test's messages, so it has its own channel.
    await call(subscriber, 'SUBSCRIBE', 'link');
    await call(client, 'PUBLISH', 'link', 'hello');
    expect(await readPush(subscriber)).toEqual(['message', 'link', 'hello']);
    for (const index of [0, 1, 2])
      await callNode(fixture.node(index), 'CLIENT', 'KILL', 'TYPE', 'pubsub');
    await subscriber.closed;
  });

  test('needs no more permissions than the guide gives its user', async () => {
    const guide = readFileSync(
      new URL('../../../../docs/guides/upstream.md', import.meta.url),
      'utf8',
    );
    const rule = /^ACL SETUSER proxy .*$/m.exec(guide)?.[0] ?? '';
    for (const node of fixture.cluster.nodes) await callNode(node, ...rule.split(' '));
    const warn = vi.fn<() => void>();
    const upstream = `redis://proxy:password@${fixture.node(0).address}`;
    const client = await fixture.connect(
      await fixture.startProxy({
        protectedMode: false,
        upstream,
        logger: { ...silentLogger, warn },
      }),
    );
    const [a, b, c, d] = createKeys();
    const commands = `SADD ${a} x y, COPY ${a} ${b}, SINTER ${a} ${b}, SUNIONSTORE ${c} ${a} ${b},
      RPUSH ${d}l x, BLPOP ${a}l ${d}l 1, WAIT 0 0, DBSIZE, INFO, SLOWLOG GET, UMCTL KEYSTATS SCAN 1000`;
    const replies = await pipeline(client, commands.split(/,\s+/));
    expect(replies.filter((reply) => String(reply).startsWith('-'))).toEqual([]);
    expect(JSON.stringify(warn.mock.calls)).not.toContain('permissions');
    for (const node of fixture.cluster.nodes) expect(await callNode(node, 'ACL', 'LOG')).toBe('');
  });

  test('applies the rules of an inherited login to commands across slots', async () => {
    for (const node of fixture.cluster.nodes)
      await callNode(node, ...'ACL SETUSER app on >pw ~* &* +@all -rename'.split(' '));
    const upstream = `redis://app:pw@${fixture.node(0).address}`;
    const client = await fixture.connect(await fixture.startProxy({ upstream }));
    const [a, b] = createKeys();
    const commands = ['AUTH app pw', `SET ${a} 1`, `COPY ${a} ${b}`, `RENAME ${a} ${b}`];
    expect((await pipeline(client, commands)).join()).toMatch(/^OK,OK,1,-NOPERM .*'rename'/);
  });

  test('supports RESP3 and client tracking', async () => {
    const client = await fixture.connect();
    const key = fixture.createTag(2);
    await client.command('HELLO', '3');
    expect(await pipeline(client, ['CLIENT TRACKING ON', `GET ${key}`])).toEqual(['OK', null]);
    await callNode(fixture.node(2), 'SET', key, 'v');
    expect(await readPush(client)).toEqual(['invalidate', [key]]);
  });
});

describe('a migrating slot', () => {
  test.each([
    ['OPTIN', 'CLIENT CACHING YES, GET $, GET other'],
    ['OPTIN', 'CLIENT CACHING YES, MGET $ elsewhere, GET other'],
    ['OPTIN', 'CLIENT CACHING YES, MULTI, PTTL $, GET $, EXEC, GET other'],
    ['OPTIN', 'MULTI, CLIENT CACHING YES, GET elsewhere, GET $, EXEC, GET other'],
    ['OPTIN', "CLIENT CACHING YES, EVAL return(redis.call('get',KEYS[1])) 1 $, GET other"],
    ['OPTOUT', 'GET $, CLIENT CACHING NO, GET other'],
  ])('tracks the selected key with and without ASK: %s, %s', async (mode, text) => {
    const proxy = await fixture.startProxy();
    const client = await fixture.connect(proxy);
    const [moved, stable, other] = [
      fixture.createTag(0),
      fixture.createTag(1),
      fixture.createTag(1),
    ];
    await fixture.beginMigration(moved, fixture.node(0), fixture.node(1));
    const writer = await fixture.connect(proxy);
    await pipeline(client, ['HELLO 3', `CLIENT TRACKING ON ${mode}`]);
    for (const key of [moved, stable]) {
      await call(writer, 'SET', key, 'old');
      const commands = text.replaceAll('$', key).replace('other', other).split(', ');
      const replies = String(await pipeline(client, commands));
      expect(replies).toContain('old');
      expect(replies).not.toContain('ERR');
      await call(writer, 'SET', other, 'new');
      await call(writer, 'SET', key, 'new');
      expect(await readPush(client)).toEqual(['invalidate', [key]]);
    }
    // Finishing the migration would invalidate all keys of a client in the next test.
    await call(writer, 'DEL', moved);
    for (const index of [0, 1])
      await callNode(fixture.node(index), 'CLUSTER', 'SETSLOT', keySlot(moved), 'STABLE');
  });

  test('follows ASK for commands, scripts, transactions and blocking commands', async () => {
    const proxy = await fixture.startProxy();
    const [client, other] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    const [tag, , elsewhere] = createKeys();
    const script = `${INCR_SCRIPT} -- known to the source only`;
    await call(client, 'EVAL', script, 1, tag);
    const digest = await callNode(fixture.node(0), 'SCRIPT', 'LOAD', script);
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(2));
    await migration.moveKeys(tag);
    const replies = await pipeline(client, [
      `INCR ${tag}`,
      `EVALSHA ${digest} 1 ${tag}`,
      `MGET ${elsewhere} ${tag}`,
      'MULTI',
      `INCR ${tag}`,
      'EXEC',
      'MULTI',
      `INCR ${elsewhere}`,
      `INCR ${tag}`,
      'EXEC',
      `WATCH ${tag}`,
      `GET ${tag}`,
      'MULTI',
      `INCR ${tag}`,
      'EXEC',
    ]);
    const results = replies.filter((reply) => reply !== 'OK' && reply !== 'QUEUED');
    expect(results).toEqual([2, 3, [null, '3'], [4], [1, 5], '5', [6]]);
    await call(client, 'WATCH', tag);
    await call(other, 'INCR', tag);
    expect((await pipeline(client, ['MULTI', `INCR ${tag}`, 'EXEC'])).at(-1)).toBeNull();
    const popped = await untilRejected([fixture.node(0)], 'ASK', () =>
      call(client, 'BLPOP', `${tag}l`, 0),
    );
    await call(other, 'RPUSH', `${tag}l`, 'job');
    expect(await popped.result).toEqual([`${tag}l`, 'job']);
    await migration.finish();
    expect(await call(client, 'GET', tag)).toBe('7');
  });

  test('wakes a pop across slots whose key appears on the importing node', async () => {
    const [client, other] = [await fixture.connect(), await fixture.connect()];
    const [first, tag, last] = createKeys();
    const popped = call(client, 'BLPOP', first, tag, last, 0);
    const isTracking = async (): Promise<boolean> =>
      /flags=\w*t\w* .*cmd=exists/.test(await callNode(fixture.node(0), 'CLIENT', 'LIST'));
    await until('the keys are tracked', isTracking, PATIENT);
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
    await call(other, 'RPUSH', tag, 'job');
    expect(await popped).toEqual([tag, 'job']);
    await migration.finish();
  });

  test('follows ASK for scripts without losing a WATCH or the commands behind them', async () => {
    const proxy = await fixture.startProxy();
    const [client, other] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    const [tag, onSource, onTarget] = createKeys();
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
    const script = ['EVAL', INCR_SCRIPT, '1', tag];
    const failing = ['EVAL', "return {err='CLUSTERDOWN x'}", '1', tag];
    expect(await pipeline(client, [failing, script])).toEqual(['-CLUSTERDOWN x', 1]);
    const watched = [
      `WATCH ${onSource}`,
      `INCR ${tag}`,
      script,
      `INCR ${tag}`,
      'MULTI',
      `INCR ${onSource}`,
      'EXEC',
    ];
    expect(await pipeline(client, watched)).toEqual(['OK', 2, 3, 4, 'OK', 'QUEUED', [1]]);
    await client.command('HELLO', '3');
    await pipeline(client, ['CLIENT TRACKING ON', `WATCH ${onTarget}`, script]);
    await call(other, 'SET', onTarget, 'changed');
    expect((await pipeline(client, ['MULTI', `SET ${onTarget} 1`, 'EXEC'])).at(-1)).toBeNull();
    await migration.finish();
  });

  test('accepts the commands for a slot that is watched on the importing node', async () => {
    const client = await fixture.connect(await fixture.startProxy({ splitTransactions: false }));
    const tag = fixture.createTag(0);
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
    const commands = [
      `WATCH ${tag}`,
      'MULTI',
      `INCR ${tag}`,
      'EXEC',
      `WATCH ${tag}`,
      `WATCH ${tag}b`,
    ];
    expect(await pipeline(client, commands)).toEqual(['OK', 'OK', 'QUEUED', [1], 'OK', 'OK']);
    await migration.finish();
  });

  test('retries TRYAGAIN before the later commands for the same keys', async () => {
    const client = await fixture.connect();
    const tag = fixture.createTag(0);
    const [a, b] = [`${tag}a`, `${tag}b`];
    const [source, target] = [fixture.node(0), fixture.node(1)];
    await call(client, 'MSET', a, 0, b, 0);
    const migration = await fixture.beginMigration(tag, source, target);
    await migration.moveKeys(a);
    const commands = await untilRejected([source], 'TRYAGAIN', () =>
      pipeline(client, [`MSET ${a} 1 ${b} 1`, `INCR ${b}`, `INCR ${a}`, `MGET ${a} ${b}`]),
    );
    await migration.finish();
    expect(await commands.result).toEqual(['OK', 2, 2, ['2', '2']]);
  });

  test('keeps pipelined split commands in order through ASK and TRYAGAIN', async () => {
    const client = await fixture.connect();
    const [tag, near, , far] = createKeys();
    const [a, b] = [`${tag}a`, `${tag}b`];
    await call(client, 'MSET', a, 0, b, 0);
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
    await migration.moveKeys(a);
    const asked = [`MSET ${a} 1 ${near} 1`, `INCR ${a}`, `MGET ${near} ${a} ${far}`, `INCR ${a}`];
    expect(await pipeline(client, asked)).toEqual(['OK', 2, ['1', '2', null], 3]);
    const commands = await untilRejected([fixture.node(0)], 'TRYAGAIN', () =>
      pipeline(client, [
        `MSET ${a} 4 ${far} 5 ${b} 6`,
        `INCR ${b}`,
        `MGET ${b} ${far} ${a}`,
        `DEL ${a} ${near} ${b}`,
        `EXISTS ${b} ${far}`,
      ]),
    );
    await migration.finish();
    expect(await commands.result).toEqual(['OK', 7, ['7', '5', '4'], 3, 1]);
  });

  test('retries a transaction whose keys are on both nodes', async () => {
    const client = await fixture.connect();
    const tag = fixture.createTag(0);
    const [a, b] = [`${tag}a`, `${tag}b`];
    const [source, target] = [fixture.node(0), fixture.node(1)];
    await call(client, 'MSET', a, 0, b, 0);
    const migration = await fixture.beginMigration(tag, source, target);
    await migration.moveKeys(a);
    // Valkey 9 rejects it on the source. Redis replies ASK there, and rejects it on the target.
    const transaction = await untilRejected([source, target], 'TRYAGAIN', () =>
      pipeline(client, ['MULTI', `INCR ${a}`, `INCR ${b}`, 'EXEC']),
    );
    await migration.finish();
    expect((await transaction.result).at(-1)).toEqual([1, 1]);
  });

  test('limits the redirected replies that wait behind a retried command', async () => {
    const client = await fixture.connect(await fixture.startProxy({ outputBytesMax: 2 ** 20 }));
    const [stuck, large] = createKeys();
    await call(client, 'SET', stuck, 'v');
    const migrations = [];
    for (const tag of [stuck, large])
      migrations.push(await fixture.beginMigration(tag, fixture.node(0), fixture.node(1)));
    await call(client, 'SETRANGE', large, 2 ** 18, 'x');
    const reads = Array.from({ length: 8 }, () => `GET ${large}`);
    await expect(
      pipeline(client, [`GET ${stuck}`, `MGET ${stuck} ${stuck}missing`, ...reads]),
    ).rejects.toThrow(/closed/);
    for (const migration of migrations) await migration.finish();
  });

  test('reports the cause when the wait runs out', async () => {
    const client = await fixture.connect(await fixture.startProxy({ failureTimeoutMs: 0 }));
    const tag = fixture.createTag(0);
    await call(client, 'SET', tag, 'v');
    const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
    const reply = await call(client, 'MGET', tag, `${tag}missing`);
    expect(reply).toMatch(/^-CLUSTERDOWN no node served slot \d+ within 0 ms: TRYAGAIN /);
    await migration.finish();
  });

  test('moves blocked clients with the slot, and disconnects its subscribers', async () => {
    const proxy = await fixture.startProxy();
    const [blocked, subscriber] = [await fixture.connect(proxy), await fixture.connect(proxy)];
    const client = await fixture.connect(proxy);
    const tag = fixture.createTag(1);
    await call(subscriber, 'SSUBSCRIBE', tag);
    const popped = call(blocked, 'BLPOP', tag, 0);
    const isBlocked = async () =>
      (await callNode(fixture.node(1), 'INFO', 'clients')).includes('blocked_clients:1');
    await until('the client is blocked', isBlocked, PATIENT);
    await (await fixture.beginMigration(tag, fixture.node(1), fixture.node(0))).finish();
    await call(client, 'RPUSH', tag, 'job');
    expect(await popped).toEqual([tag, 'job']);
    await subscriber.closed;
    // Until the proxy knows the new owner, it disconnects each subscriber again.
    const subscribe = async () => {
      const next = await fixture.connect(proxy);
      await call(next, 'SSUBSCRIBE', tag);
      if ((await callNode(fixture.node(0), 'PUBSUB', 'SHARDNUMSUB', tag)) === `${tag},1`)
        return next;
      return next.closed.then(() => false as const);
    };
    const again = await until('a subscription reaches the new owner', subscribe, PATIENT);
    expect(await call(client, 'SPUBLISH', tag, 'hello')).toBe(1);
    expect(await readPush(again)).toEqual(['smessage', tag, 'hello']);
  });

  test('confines the scripts of a restricted user on the target too', async () => {
    const tag = fixture.createTag(2);
    const [strict, mirroring] = [
      await fixture.connect(),
      await fixture.connect(await fixture.startProxy({ upstreamScriptUsers: true })),
    ];
    for (const client of [strict, mirroring]) {
      await pipeline(client, [`ACL SETUSER app on >pw ~${tag}mine +@all`, 'AUTH app pw']);
    }
    const script = ['EVAL', "return redis.call('incr', ARGV[1])", '1', `${tag}mine`];
    expect(await call(strict, ...script, `${tag}mine`)).toMatch(/^-NOPERM .*upstream_script_users/);
    const migration = await fixture.beginMigration(tag, fixture.node(2), fixture.node(1));
    expect(await call(mirroring, ...script, `${tag}mine`)).toBe(1);
    expect(await call(mirroring, ...script, `${tag}other`)).toMatch(
      /^-.*(permission|ACL|can't access)/,
    );
    await migration.finish();
  });
});

describe('a changing cluster', () => {
  test('retries CLUSTERDOWN in order', async () => {
    const client = await fixture.connect();
    const [key, spare] = createKeys();
    const node = fixture.node(0);
    await callNode(node, 'CLUSTER', 'DELSLOTS', keySlot(spare));
    const isDown = async () =>
      (await callNode(node, 'CLUSTER', 'INFO')).includes('cluster_state:fail');
    await until('the cluster is down', isDown, PATIENT);
    const before = await countErrors(node, 'CLUSTERDOWN');
    const replies = pipeline(
      client,
      Array.from({ length: 20 }, () => `INCR ${key}`),
    );
    const isRetried = async () => (await countErrors(node, 'CLUSTERDOWN')) > before + 20;
    await until('the first command is retried', isRetried, PATIENT);
    await callNode(node, 'CLUSTER', 'ADDSLOTS', keySlot(spare));
    expect(await replies).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
  });

  test.each(['BLPOP list 0', 'WAIT 1 0'])(
    'does not reuse the connection on which a demoted master ended %s',
    async (command) => {
      // A real node closes the connection a moment after this reply.
      const replies = ['-UNBLOCKED force unblock from blocking operation\r\n'];
      const nodes = 'a :%@1 myself,master - 0 0 1 connected 0-16383';
      await using node = await startScriptedPeer({
        connections: Array.from({ length: 100 }, () => []),
        always: (request): string => {
          const text = request.join(' ');
          if (text === 'HELLO 2') return '*2\r\n+mode\r\n+cluster\r\n';
          if (text === 'CLUSTER NODES') return `+${nodes.replace('%', `${node.port}`)}\r\n`;
          return text === command ? (replies.pop() ?? ':1\r\n') : '+OK\r\n';
        },
      });
      const client = await fixture.connect(
        await fixture.startProxy({ upstream: { cluster: [`redis://${node.address}`] } }),
      );
      expect((await pipeline(client, [command, command])).at(-1)).toBe(1);
      expect(node.requests.filter((request) => request.join(' ') === 'CLIENT ID')).toHaveLength(2);
    },
  );

  test('follows ASK to a node that joined after the proxy started', async () => {
    const client = await fixture.connect();
    const busPort = await freePort();
    const args = ['--cluster-enabled', 'yes', '--cluster-port', `${busPort}`, ...NODE_ARGS];
    await using joined = await startRedis({ args });
    const source = fixture.node(0);
    for (const node of fixture.cluster.nodes)
      await callNode(node, 'CLUSTER', 'MEET', joined.host, joined.port, busPort);
    const tag = fixture.createTag(0);
    const isUp = async () =>
      (await callNode(joined, 'CLUSTER', 'INFO')).includes('cluster_state:ok');
    await until('the new node knows all slots', isUp, PATIENT);
    const begin = () => fixture.beginMigration(tag, source, joined);
    const migration = await until('the nodes know each other', begin, PATIENT);
    const wait = async () => {
      await call(client, 'WAIT', 0, 0);
      return callNode(joined, 'INFO', 'commandstats');
    };
    const isListed = async () =>
      String(await call(client, 'INFO', 'undermoon')).includes(joined.address);
    await until('the proxy knows the new node', isListed, PATIENT);
    expect(await wait()).not.toContain('cmdstat_wait');
    expect(await call(client, 'INCR', tag)).toBe(1);
    expect(await wait()).toContain('cmdstat_wait');
    await migration.finish();
    expect(await call(client, 'INCR', tag)).toBe(2);
    expect(await callNode(joined, 'GET', tag)).toBe('2');
  });
});
