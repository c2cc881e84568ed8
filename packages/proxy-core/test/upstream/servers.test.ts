// Upstream mode in front of one server, or of shards.
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { createTestTls, findOpenssl, freePort, RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { type Send, useClient, useProxy, useRedis } from './helpers.ts';
import { ONE_CONNECTION, SHORTEST_HOLD } from '../fixture.ts';

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern);

async function listCalledCommands(send: Send): Promise<readonly string[]> {
  const stats = String(await send('INFO', 'commandstats'));
  return [...stats.matchAll(/^cmdstat_([^:]+):/gm)].map(([, name]) => name ?? '').toSorted();
}

test('reads across shards that do not allow scripts', async () => {
  const shards = await Promise.all([useRedis(), useRedis()]);
  for (const shard of shards) await (await useClient(shard))('ACL', 'SETUSER', 'default', '-eval');
  const upstream = shards.map(({ address }) => `redis://${address}`).join(',');
  const send = await useClient(await useProxy({ upstream }));
  await Promise.all([send('SADD', 'a', '1', '2'), send('SADD', 'b', '2')]);
  expect(await send('SINTERCARD', '2', 'a', 'b')).toBe(1);
});

test('sends only the documented commands of its own, and has no admin commands', async () => {
  const shards = await Promise.all([useRedis(), useRedis()]);
  const [first, second] = await Promise.all([useClient(shards[0]), useClient(shards[1])]);
  // A managed proxy would copy the library and delete the leftover user.
  await first('FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() end)");
  await second('ACL', 'SETUSER', 'undermoon-mirror:0-left:over');
  await Promise.all([first('CONFIG', 'RESETSTAT'), second('CONFIG', 'RESETSTAT')]);
  const proxy = await useProxy({
    upstream: shards.map(({ address }) => `redis://${address}`).join(','),
    readyAddress: `127.0.0.1:${await freePort()}`,
  });
  const send = await useClient(proxy);

  expect(await send('UMCTL', 'GETEPOCH')).toMatch(/^-ERR unknown command 'UMCTL'/);
  expect(await send('UMFORWARD', '1', 'GET', 'a')).toMatch(/^-ERR unknown command/);
  expect(await send('AUTH', 'undermoon', '')).toMatch(/^-WRONGPASS/);
  expect(await send('CLUSTER', 'SLOTS')).toMatch(/cluster support disabled/);
  expect(await send('REPLICAOF', 'NO', 'ONE')).toMatch(/^-ERR .*upstream server directly/);
  expect(await send('GET', 'undermoon:x')).toMatch(/^-NOPERM/);
  expect(await send('MSET', 'a', '1', 'b', '2')).toBe('OK');
  expect(await send('ACL', 'SETUSER', 'app', 'on', '>pw', '~a', '+@all')).toBe('OK');
  expect(await send('AUTH', 'app', 'pw')).toBe('OK');
  expect(await send('EVAL', 'return 1', '1', 'a')).toMatch(/^-NOPERM .*upstream_script_users/);
  expect(await send('CLIENT', 'PAUSE', '0')).toBe('OK');

  // Four health checks take longer than the period of any background task of a managed proxy.
  await expect.poll(() => second('INFO', 'commandstats')).toMatch(/ping:calls=([4-9]|\d\d)/);
  for (const server of [first, second]) {
    const called = (await listCalledCommands(server)).filter(
      (name) => !/^(info|config\|resetstat|memory\|usage)$/.test(name),
    );
    expect(called).toEqual(['client|no-evict', 'config|get', 'hello', 'mset', 'ping', 'select']);
  }
});

test('passes cross-slot commands to a single server unchanged', async () => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  const send = await useClient(await useProxy({ upstream: `redis://${redis.address}` }));
  const script = "return redis.call('rpush', 'undeclared', KEYS[1], KEYS[2])";
  const commands = [
    ['MSETNX', 'a', '1', 'b', '2'],
    ['RENAME', 'a', 'c'],
    ['EVAL', script, '2', 'b', 'c'],
    ['BLMOVE', 'undeclared', 'list', 'LEFT', 'LEFT', '0'],
    ['SORT', 'list', 'BY', 'weight:*', 'GET', '*', 'STORE', 'sorted'],
    ['SCAN', '0', 'COUNT', '1'],
  ];
  await direct('MONITOR');
  for (const args of commands) {
    expect(String(await send(...args))).not.toMatch(/^-/);
    let line = String(await direct.next());
    while (/ lua\]|"CLIENT"|"HELLO"|"INFO"|"PING"|"error\(/.test(line))
      line = String(await direct.next());
    expect(line.slice(line.indexOf('] ') + 2)).toBe(args.map((arg) => `"${arg}"`).join(' '));
  }
});

test("uses the URL's login and database, with a user that lacks admin commands", async () => {
  const redis = await useRedis({ requirepass: 'admin', args: ['--notify-keyspace-events', 'K$'] });
  const direct = await useClient(redis);
  await direct('AUTH', 'admin');
  await direct(
    'ACL',
    'SETUSER',
    'app',
    'on',
    '>s3c/r@t',
    '~*',
    '&*',
    '+@all',
    '-@admin',
    '-@dangerous',
  );
  await direct('SELECT', '3');
  const proxy = await useProxy({
    upstream: `redis://app:s3c%2Fr%40t@${redis.address}/3`,
    password: 'own',
    threads: 2,
  });
  const [send, subscriber, other] = await Promise.all([
    useClient(proxy),
    useClient(proxy),
    useClient(proxy),
  ]);
  for (const client of [send, subscriber, other]) {
    await client('AUTH', 'own');
    await client('SELECT', '3');
  }
  await subscriber('SUBSCRIBE', '__keyspace@3__:a');
  await direct('SET', 'a', 'three');
  expect(await subscriber.next()).toEqual(['message', '__keyspace@3__:a', 'set']);
  for (const client of [send, other]) {
    expect(await client('GET', 'a')).toBe('three');
    expect(await client('BLPOP', 'x', 'y', '0.001')).toBeNull();
  }
  for (const query of [
    'COMMAND',
    'COMMAND LIST',
    'COMMAND DOCS',
    'COMMAND INFO umctl',
    'ACL CAT admin',
  ]) {
    expect(String(await send(...query.split(' ')))).not.toMatch(/^-|umctl|umforward/);
  }
  await send('COPY', 'a', 'b', 'REPLACE');
  expect(await direct('GET', 'b')).toBe('three');
  expect(await send('SYNC')).toMatch(/^-ERR 'sync' is not available/);
  const shown = String([await send('INFO', 'all'), await send('CONFIG', 'GET', '*')]);
  expect(shown).toContain('upstream_kind:server');
  expect(shown).not.toContain('s3c');

  await direct('ACL', 'SETUSER', 'app', '-publish');
  expect(await send('WAIT', '0', '0')).toMatch(/^-NOPERM WAIT requires/);
});

test('passes databases through, with their data and their numbers', async () => {
  const redis = await useRedis({ args: ['--notify-keyspace-events', 'K$', '--databases', '18'] });
  const upstream = `redis://${redis.address}`;
  const [direct, proxy] = await Promise.all([
    useClient(redis),
    useProxy({ upstream, databases: 17 }),
  ]);
  const [send, subscriber] = await Promise.all([useClient(proxy), useClient(proxy)]);
  await subscriber('PSUBSCRIBE', '__keyspace@*__:a');
  for (const database of ['17', '1', '15', '16']) {
    await direct('SELECT', database);
    await direct('SET', 'a', database);
  }
  for (const database of ['1', '15', '16']) {
    expect(await send('SELECT', database)).toBe('OK');
    expect([await send('GET', 'a'), await send('KEYS', '*')]).toEqual([database, ['a']]);
    expect(await subscriber.next()).toContain(`__keyspace@${database}__:a`);
  }
  expect(await send('SELECT', '17')).toMatch(/^-ERR DB index is out of range: .*below 17/);
  await send('SELECT', '0');
  expect(await send('FLUSHALL')).toBe('OK');
  expect(String(await direct('INFO', 'keyspace')).match(/^db\d+/gm)).toEqual(['db17']);
  expect(() => useProxy({ upstream: `${upstream}/1`, databases: 2 })).toThrow(/^databases: .*URL/);
});

test('kills a script in a database other than 0', async () => {
  const redis = await useRedis({ args: ['--busy-reply-threshold', '1'] });
  const proxy = await useProxy({ upstream: `redis://${redis.address}/3` });
  const [send, other, direct] = await Promise.all([
    useClient(proxy),
    useClient(proxy),
    useClient(redis),
  ]);
  await Promise.all([send('SELECT', '3'), other('SELECT', '3')]);
  const result = send('EVAL', 'while true do end', '0');
  await expect.poll(() => direct('PING')).toMatch(/^-BUSY/);
  // This needs a new connection, whose SELECT the server rejects.
  await other('HELLO', '3');
  expect(await other('GET', 'key')).toMatch(/^-BUSY/);
  await expect.poll(() => other('PING')).toMatch(/^-BUSY/);
  expect(await other('SCRIPT', 'KILL')).toBe('OK');
  expect(await result).toMatch(/killed/);
});

test("kills a restricted user's function through another proxy", async () => {
  const redis = await useRedis({ args: ['--busy-reply-threshold', '1'] });
  const options = { upstream: `redis://${redis.address}`, upstreamScriptUsers: true };
  const [send, other] = [
    await useClient(await useProxy(options)),
    await useClient(await useProxy(options)),
  ];
  const direct = await useClient(redis);
  for (const admin of [send, other])
    await admin('ACL', 'SETUSER', 'app', 'on', 'nopass', '~app:*', '+@all');
  // It names `_G`, so it runs as a sandboxed script.
  const library = "#!lua name=lib\nredis.register_function('f', function() while _G do end end)";
  await send('FUNCTION', 'LOAD', library);
  expect(await send('AUTH', 'app', 'any')).toBe('OK');
  for (const container of ['FUNCTION', 'SCRIPT']) {
    const result = send('FCALL', 'f', '0');
    await expect.poll(() => direct('PING')).toMatch(/^-BUSY .* SCRIPT KILL /);
    expect(await other(container, 'KILL')).toBe('OK');
    expect(await result).toMatch(/killed/);
  }
});

test('names a server that is at maxclients, and counts it as unavailable like NOREPLICAS', async () => {
  const redis = await useRedis();
  const metricsAddress = `127.0.0.1:${await freePort()}`;
  const upstream = `redis://${redis.address}`;
  // After a slow reply, the proxy would open another shared connection, which the server would reject too.
  const proxy = await useProxy({ upstream, metricsAddress, ...ONE_CONNECTION });
  const [send, direct] = await Promise.all([useClient(proxy), useClient(redis)]);
  expect(await send('SET', 'key', '1')).toBe('OK');
  await direct('CONFIG', 'SET', 'maxclients', '1', 'min-replicas-to-write', '1');
  expect(await send('BLPOP', 'list', '0')).toMatch(
    /^-ERR maxclients reached .* raise its maxclients/,
  );
  expect(await send('SET', 'key', '2')).toMatch(/^-NOREPLICAS /);
  await expect
    .poll(async () => (await fetch(`http://${metricsAddress}/metrics`)).text())
    .toMatch(/^undermoon_proxy_errors_total\{.*class="unavailable"\} 2$/m);
});

test.each(['', 'default:any@'])(
  'fails only the part of a cross-shard transaction whose server is at maxclients (login %j)',
  async (login) => {
    const shards = await Promise.all([useRedis(), useRedis()]);
    const [full, healthy] = await Promise.all([useClient(shards[0]), useClient(shards[1])]);
    const upstream = shards.map(({ address }) => `redis://${login}${address}`).join(',');
    const proxy = await useProxy({
      upstream,
      ...SHORTEST_HOLD,
      protectedMode: false,
      upstreamSplitWrites: true,
    });
    const [send, other] = await Promise.all([useClient(proxy), useClient(proxy)]);
    const atMaxClients = matching(/^-ERR maxclients reached /);
    const queueIncrements = async (): Promise<void> => {
      for (const args of [['MULTI'], ['INCR', 'b'], ['INCR', 'a']]) await send(...args);
    };
    await full('CONFIG', 'SET', 'maxclients', '1');
    await full('CLIENT', 'KILL', 'TYPE', 'normal');
    await expect.poll(() => send('GET', 'b')).toEqual(atMaxClients);
    await expect.poll(() => send('GET', 'a')).toBeNull();
    await queueIncrements();
    expect(await send('EXEC')).toEqual([atMaxClients, 1]);

    // If the other part is lost afterwards, the client must not conclude that nothing ran.
    await queueIncrements();
    await healthy('CLIENT', 'PAUSE', '60000', 'WRITE');
    const reply = send('EXEC');
    await expect.poll(() => healthy('INFO', 'clients')).toMatch(/^blocked_clients:1/m);
    await expect.poll(() => other('GET', 'b')).toEqual(atMaxClients);
    await healthy('CLIENT', 'KILL', 'TYPE', 'normal');
    expect(await reply).toMatch(/^-ERR connection to .* may have been executed$/);
    expect(await full('EXISTS', 'b')).toBe(0);
  },
);

test('does not report the password that a server without AUTH repeats', async () => {
  const redis = await useRedis({ args: ['--rename-command', 'AUTH', ''] });
  const upstream = `redis://:secret@${redis.address}`;
  await expect(useProxy({ upstream })).rejects.toThrow(/unknown command 'AUTH'\. Check/);

  // The proxy also starts if the server is down at first.
  const [other] = await Promise.all([useRedis(), redis.kill()]);
  await (
    await useClient(other)
  )('ACL', 'SETUSER', 'default', '>secret');
  const logged: unknown[] = [];
  const log = (...args: unknown[]): void => void logged.push(args);
  const proxy = await useProxy({
    upstream: { shards: [upstream, `redis://${other.address}`] },
    logger: { debug: log, info: log, warn: log, error: log },
  });
  await redis.restart();
  (await useClient(proxy))('DBSIZE').catch(() => undefined);
  await expect.poll(() => JSON.stringify(logged)).toContain("unknown command 'AUTH'");
  expect(JSON.stringify(logged)).not.toContain('secret');
});

test('serves a replica as it is, and reconnects after a restart', async () => {
  const master = await useRedis();
  const replica = await useRedis({ replicaOf: master });
  const readyAddress = `127.0.0.1:${await freePort()}`;
  const proxy = await useProxy({ upstream: `redis://${replica.address}`, readyAddress });
  const [send, subscriber, direct] = await Promise.all([
    useClient(proxy),
    useClient(proxy),
    useClient(master),
  ]);
  const isReady = (): Promise<boolean> =>
    RawClient.connect(readyAddress).then(
      (client) => (client.reset(), true),
      () => false,
    );
  await subscriber('SUBSCRIBE', 'news');
  await direct('SET', 'a', '1');
  await expect.poll(isReady).toBe(true);
  await replica.kill();
  await expect.poll(isReady).toBe(false);
  await replica.restart();
  await expect.poll(isReady).toBe(true);

  await expect.poll(() => send('GET', 'a')).toBe('1');
  expect(await send('SET', 'a', '2')).toMatch(/^-READONLY/);
  expect(await send('ROLE')).toContain('slave');
  expect(await send('INFO', 'replication')).toContain('role:slave');
  const onReplica = await useClient(replica);
  await expect(subscriber.next()).rejects.toThrow(/closed/);
  await send('SUBSCRIBE', 'news');
  await expect.poll(() => onReplica('PUBSUB', 'CHANNELS')).toEqual(['news']);
  await direct('PUBLISH', 'news', 'hello');
  expect(await send.next()).toEqual(['message', 'news', 'hello']);
});

test('two proxies with the same shards agree on keys and channels', async () => {
  const shards = await Promise.all([useRedis(), useRedis()]);
  const upstream = { shards: shards.map(({ address }) => `redis://${address}`) };
  const [one, other] = await Promise.all([useProxy({ upstream }), useProxy({ upstream })]);
  const [send, subscriber, last] = await Promise.all([
    useClient(one),
    useClient(other),
    useClient(shards[1]),
  ]);
  await send('MSET', 'a', '1', 'b', '2');
  expect(await subscriber('MGET', 'a', 'b')).toEqual(['1', '2']);
  // The slot of "a" is 15495. Stored data depends on this mapping.
  expect(await last('KEYS', '*')).toEqual(['a']);

  await subscriber('SUBSCRIBE', 'news');
  await subscriber('SSUBSCRIBE', 'a');
  for (const [publisher, command, channel] of [
    [send, 'PUBLISH', 'news'],
    [last, 'PUBLISH', 'news'],
    [send, 'SPUBLISH', 'a'],
  ] as const) {
    expect(await publisher(command, channel, command)).toBe(1);
    expect(await subscriber.next()).toEqual([matching(/message/), channel, command]);
  }
  await last('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await expect(subscriber.next()).rejects.toThrow(/closed/);
});

test('starts although a blocked event loop made the first connection time out', async () => {
  const backendConnectTimeoutMs = 23_456;
  let blockedMs = 0;
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => systemClock.monotonicMs() + blockedMs,
    after(delayMs, callback) {
      if (blockedMs > 0 || delayMs !== backendConnectTimeoutMs)
        return systemClock.after(delayMs, callback);
      blockedMs = delayMs + 1;
      queueMicrotask(callback);
      return () => undefined;
    },
  };
  const upstream = `redis://${(await useRedis()).address}`;
  const send = await useClient(await useProxy({ upstream, clock, backendConnectTimeoutMs }));
  expect(blockedMs).toBeGreaterThan(0);
  expect(await send('INCR', 'a')).toBe(1);
});

test('listen names the URL, the cause and the fix', async () => {
  const redis = await useRedis({ requirepass: 'right' });
  const closed = `127.0.0.1:${await freePort()}`;
  const sentinel = await useRedis({ sentinel: [] });
  for (const [upstream, problem] of [
    [`redis://:secret@${closed}`, `redis://${closed}: connect ECONNREFUSED`],
    [`redis://:secret@${redis.address}`, 'WRONGPASS'],
    [`redis://${redis.address}`, 'authentication required. Check the login'],
    [`redis://:right@${redis.address}/99`, 'Check the database'],
    [`redis://${sentinel.address}`, 'upstream_sentinel_name'],
    [{ sentinel: [`redis://${sentinel.address}`], name: 'typo' }, 'No such master'],
    [{ cluster: [`redis://:right@${redis.address}`] }, 'cluster mode disabled'],
  ] as const) {
    const error: unknown = await useProxy({ upstream }).catch((cause: unknown) => cause);
    expect(error).toMatchObject({ code: 'UPSTREAM_UNAVAILABLE' });
    expect(String(error)).toContain(problem);
    expect(String(error)).not.toMatch(/secret|right/);
  }
});

test.skipIf(findOpenssl() === null)('uses TLS for rediss:// while clients do not', async () => {
  await using tls = await createTestTls();
  const redis = await useRedis({ tls: tls.options });
  const upstream = `rediss://${redis.address}`;
  await expect(useProxy({ upstream })).rejects.toThrow('tls_ca_file');
  const send = await useClient(
    await useProxy({ upstream, tls: { ...tls.options, mode: 'disabled' }, protectedMode: false }),
  );
  expect(await send('INCR', 'a')).toBe(1);
});
