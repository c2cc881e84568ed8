// The scripts and functions of a restricted user can do what that user may do, and nothing else.
import { hash } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import {
  findRedis7,
  findRedis8,
  findValkey,
  RawClient,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { createProxyServer } from '../program-proxy.ts';
import { applyMetadata, type Pair } from '../replicated.ts';
import { HALVES } from '../standalone-fixture.ts';
import { formatReply } from '../use-replicated.ts';

const SECRET = 'hidden-value';
const BACKEND_PASSWORD = 'backend';
const RULES = '~app:* %R~ro:* &news.* +@all -incr -flushall (~extra:* +get)';
/** Hash tags for the first proxy and for the second. */
const [NEAR, FAR] = ['{b}', '{a}'];
const CALL = 'return redis.call(unpack(ARGV))';
const DENIED = /can't (?:run|access|publish)|no permissions/i;
const A_DENIAL: unknown = expect.stringMatching(DENIED);
const LIBRARY = `#!lua name=lib
redis.register_function('run', function(_, args) return redis.call(unpack(args)) end)
redis.register_function{function_name='read', flags={'no-writes'},
  callback=function(_, args) return redis.call(unpack(args)) end}`;
const FORMS = [
  ['EVAL', CALL],
  ['EVAL_RO', CALL],
  ['EVAL', `#!lua flags=allow-oom,allow-stale\n${CALL}`],
  ['EVALSHA', hash('sha1', CALL)],
  ['EVALSHA_RO', hash('sha1', CALL)],
  ['FCALL', 'run'],
  ['FCALL_RO', 'read'],
  ['EVAL', "return loadstring('return _G.redis.pcall')()(unpack(ARGV))"],
  ['EVAL', 'local ok, r = pcall(redis.call, unpack(ARGV)) return ok and r or {err = r}'],
];

async function send(client: RawClient, ...args: string[]): Promise<string> {
  return formatReply(await client.command(...args));
}

/** Sends the commands in one write. */
async function pipeline(client: RawClient, commands: readonly string[][]): Promise<string[]> {
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  return (await client.replies(commands.length)).map(formatReply);
}

async function logIn(address: string | null, ...login: string[]): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  if (login.length > 0) expect(await send(client, 'AUTH', ...login)).toBe('OK');
  return client;
}

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    controlPassword: 'control-secret',
    databases: 4,
    ...options,
  });
  await proxy.listen();
  return proxy;
}

async function setUser(
  proxies: readonly ProxyServer[],
  rules: string,
  name = 'alice',
): Promise<void> {
  for (const proxy of proxies) {
    const admin = await logIn(proxy.address);
    const args = ['reset', 'on', '>pw', ...rules.split(' ')];
    expect(await send(admin, 'ACL', 'SETUSER', name, ...args)).toBe('OK');
  }
}

async function listMirrors(server: RawClient): Promise<string[]> {
  return (await send(server, 'ACL', 'USERS')).match(/undermoon-mirror:[^ \]]*/g) ?? [];
}

describe.each([
  { name: 'Redis 7', engine: findRedis7() },
  { name: 'Redis 8', engine: findRedis8() },
  { name: 'Valkey', engine: findValkey() },
])('$name', ({ engine }) => {
  describe.skipIf(engine === null)('behind two proxies', () => {
    let redis: RedisServer[];
    let proxies: ProxyServer[];
    let epoch = 0;

    const connect = (name = 'alice') => logIn(proxies[0]!.standaloneAddress, name, 'pw');
    const connectToServer = (index = 0) => logIn(redis[index]!.address, BACKEND_PASSWORD);

    async function assignSlots(index: number, halves: readonly string[]): Promise<void> {
      await setCluster(proxies[index]!, [[redis[index]!.address, halves[index]!]], {
        peers: [[proxies[1 - index]!.address, halves[1 - index]!]],
        epoch: ++epoch,
      });
    }

    beforeAll(async () => {
      const options = {
        ...(typeof engine === 'string' ? { engine } : {}),
        requirepass: BACKEND_PASSWORD,
        args: ['--acl-pubsub-default', 'allchannels'],
      };
      redis = await Promise.all(HALVES.map(() => startRedis(options)));
      proxies = await Promise.all(
        HALVES.map(() => startProxy({ backendPassword: BACKEND_PASSWORD })),
      );
    });

    beforeEach(async () => {
      for (const index of [0, 1]) await assignSlots(index, HALVES);
      await setUser(proxies, RULES);
      const admin = await logIn(proxies[0]!.standaloneAddress);
      for (const tag of [NEAR, FAR]) {
        await send(
          admin,
          'MSET',
          `app:${tag}`,
          'own',
          `ro:${tag}`,
          'shared',
          `other:${tag}`,
          SECRET,
        );
      }
      await send(admin, 'SCRIPT', 'LOAD', CALL);
      await send(admin, 'FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
    });

    afterAll(async () => {
      for (const proxy of proxies) proxy.destroy();
      await Promise.all(redis.map((server) => server.stop()));
    });

    test('a script gets the replies that the same user gets from the server itself', async () => {
      const server = await connectToServer();
      await send(
        server,
        'ACL',
        'SETUSER',
        'alice',
        'reset',
        'resetchannels',
        'on',
        '>pw',
        ...RULES.split(' '),
      );
      const [direct, client] = [await logIn(redis[0]!.address, 'alice', 'pw'), await connect()];
      const calls = [
        ...['app', 'ro', 'other', 'extra'].flatMap((prefix) =>
          [['get'], ['set', 'own'], ['incr'], ['strlen']].map(([name = '', ...rest]) => [
            name,
            `${prefix}:${NEAR}`,
            ...rest,
          ]),
        ),
        ['publish', 'news.1', ''],
        ['publish', 'private', ''],
        ['flushall'],
        ['mget', `app:${NEAR}`, `other:${NEAR}`],
      ];
      const commands = ['call', 'pcall', 'acl_check_cmd'].flatMap((api) =>
        calls.map((call) => ['EVAL', CALL.replace('call', api), '1', `app:${NEAR}`, ...call]),
      );
      const run = async (on: RawClient): Promise<string[]> =>
        (await pipeline(on, commands)).map((reply) =>
          reply.replace(/ script: [\da-f]{40},/, ' script:'),
        );
      const expected = await run(direct);
      expect(expected).toContainEqual(A_DENIAL);
      expect(await run(client)).toEqual(expected);
    });

    test.each([
      ['0', NEAR],
      ['0', FAR],
      ['2', NEAR],
      ['2', FAR],
    ])('every form is confined in database %s with hash tag %s', async (database, tag) => {
      const [admin, client] = [await logIn(proxies[0]!.standaloneAddress), await connect()];
      for (const each of [admin, client]) await send(each, 'SELECT', database);
      await send(admin, 'MSET', `app:${tag}`, `own${database}`, `other:${tag}`, SECRET);
      for (const keys of [['1', `app:${tag}`], ['0']]) {
        const read = (prefix: string) =>
          FORMS.map((form) => [...form, ...keys, 'get', `${prefix}:${tag}`]);
        expect(await pipeline(client, read('app'))).toEqual(FORMS.map(() => `own${database}`));
        expect(await pipeline(client, read('other'))).toEqual(FORMS.map(() => A_DENIAL));
      }
      const check =
        "return {redis.acl_check_cmd('get', 'app:1') and 1 or 0, redis.acl_check_cmd('get', 'other') and 1 or 0}";
      expect(await send(client, 'EVAL', check, '1', `app:${tag}`)).toBe('[1 0]');
    });

    test.each([
      { name: 'on this proxy', tags: [NEAR] },
      { name: 'on a peer', tags: [FAR] },
      { name: 'in several slots of a peer', tags: [FAR, '{d}'] },
      { name: 'across shards', tags: [NEAR, FAR] },
    ])('a transaction $name is confined', async ({ tags }) => {
      const client = await connect();
      const queued = tags.flatMap((tag) => [
        ['SET', `app:${tag}`, 'new'],
        ['EVAL', CALL, '1', `app:${tag}`, 'get', `app:${tag}`],
        ['FCALL', 'run', '1', `app:${tag}`, 'get', `other:${tag}`],
      ]);
      for (const before of [[], [['WATCH', `app:${tags[0]}`]]]) {
        await pipeline(client, [...before, ['MULTI'], ...queued]);
        const reply = await client.command('EXEC');
        expect(reply.type === 'array' ? reply.items.map(formatReply) : reply).toEqual(
          tags.flatMap(() => ['OK', 'new', A_DENIAL]),
        );
      }
    });

    test('scripts keep their order in a pipeline, and other clients keep their rights', async () => {
      const [admin, client] = [await logIn(proxies[0]!.standaloneAddress), await connect()];
      const key = `app:${NEAR}`;
      const rounds = Array.from({ length: 50 }, (_, i) => `${i}`);
      const [own, others] = await Promise.all([
        pipeline(
          client,
          rounds.flatMap((i) => [
            ['SET', key, i],
            ['EVAL', CALL, '1', key, 'append', key, '!'],
            ['GET', key],
          ]),
        ),
        pipeline(
          admin,
          rounds.map(() => ['EVAL', CALL, '1', key, 'get', `other:${NEAR}`]),
        ),
      ]);
      expect(own).toEqual(rounds.flatMap((i) => ['OK', `${i.length + 1}`, `${i}!`]));
      expect(others).toEqual(rounds.map(() => SECRET));
    });

    test.each([
      [NEAR, 0],
      [FAR, 1],
    ])(
      'EVALSHA for %s runs by digest, and recovers from a flush of the server',
      async (tag, index) => {
        for (const client of [await connect(), await logIn(proxies[0]!.standaloneAddress)]) {
          for (const database of ['0', '1']) {
            // Database 1 is on the second server.
            const server = await connectToServer(database === '0' ? index : 1);
            await send(client, 'SELECT', database);
            const args = ['1', `app:${tag}`, 'set', `app:${tag}`, 'v'];
            const call = () => send(client, 'EVALSHA', hash('sha1', CALL), ...args);
            for (const recovery of [
              ['SCRIPT', 'LOAD', CALL],
              ['EVAL', CALL, ...args],
            ]) {
              await send(client, 'SCRIPT', 'LOAD', CALL);
              expect(await call()).toBe('OK');
              await send(server, 'SCRIPT', 'FLUSH');
              expect(await call()).toMatch(/^NOSCRIPT/);
              await send(client, ...recovery);
              expect(await call()).toBe('OK');
            }
          }
        }
      },
    );

    test('scripts run as the user who is logged in, and need no login of their own', async () => {
      await setUser(proxies, '~other:* +@all', 'bob');
      const [server, client] = [await connectToServer(), await connect()];
      const read = (own: string) => ['EVAL', CALL, '1', `${own}:${NEAR}`, 'get', `other:${NEAR}`];
      const commands = [
        ['AUTH', 'alice', 'pw'],
        read('app'),
        read('app'),
        ['AUTH', 'bob', 'pw'],
        read('other'),
        read('other'),
        ['AUTH', 'alice', 'pw'],
        ['GET', `app:${NEAR}`],
        read('app'),
      ];
      const replies = ['OK', A_DENIAL, A_DENIAL, 'OK', SECRET, SECRET, 'OK', 'own', A_DENIAL];
      // The first round waits for the mirrors to be created.
      expect(await pipeline(client, commands)).toEqual(replies);
      expect(await pipeline(client, commands)).toEqual(replies);
      await send(server, 'CONFIG', 'RESETSTAT');
      await pipeline(
        client,
        Array.from({ length: 50 }, () => read('app')),
      );
      expect(await send(server, 'INFO', 'commandstats')).not.toMatch(
        /cmdstat_(?:auth|acl\|setuser)/,
      );
      for (const proxy of proxies) await send(await logIn(proxy.address), 'ACL', 'DELUSER', 'bob');
      await expect.poll(async () => (await listMirrors(server)).join()).not.toContain(':bob');
    });

    test('a client cannot name a user, leave its database or run admin commands', async () => {
      await setUser(proxies, '~* &* +@all -incr', 'bob');
      for (const client of [await connect(), await logIn(proxies[0]!.standaloneAddress)]) {
        const bind = ['UMCTL', 'BIND', '0', 'strict', 'bob', ''];
        expect(await send(client, ...bind)).toMatch(/^NO(?:PERM|AUTH)/);
      }
      const steal = ['EVAL', CALL, '1', `app:${FAR}`, 'get', `other:${FAR}`];
      expect(await send(await connect(), 'UMFORWARD', '1', ...steal)).toMatch(DENIED);
      const bob = await connect('bob');
      for (const call of [
        ['select', '1'],
        ['lastsave'],
        ['mget', 'undermoon:journal:k', NEAR, NEAR],
        ['copy', NEAR, `${NEAR}2`, 'db', '1'],
      ]) {
        expect(await send(bob, 'EVAL', CALL, '1', NEAR, ...call)).toMatch(/^ERR/);
      }
      // LASTSAVE is in `@admin`, but has no `admin` flag.
      for (const call of [['CONFIG', 'GET', 'maxmemory'], ['LASTSAVE']]) {
        await pipeline(bob, [['MULTI'], ['EVAL', CALL, '1', NEAR, 'ping'], call]);
        expect(await send(bob, 'EXEC')).toMatch(/^EXECABORT .* previous errors/);
      }
    });

    test('changed rules apply at once, even to a queued script, and the old mirror is deleted', async () => {
      await setUser(proxies, '~* &* +@all', 'bob');
      const [server, client, queuing, bob] = [
        await connectToServer(),
        await connect(),
        await connect(),
        await connect('bob'),
      ];
      const read = ['EVAL', CALL, '1', `app:${NEAR}`, 'get', `ro:${NEAR}`];
      expect(await send(client, ...read)).toBe('shared');
      const before = (await listMirrors(server)).filter((name) => name.endsWith(':alice'));
      for (const each of [queuing, bob]) await pipeline(each, [['MULTI'], read]);
      for (const name of ['alice', 'bob']) await setUser(proxies, '~app:* +@all', name);
      expect(await send(client, ...read)).toMatch(DENIED);
      expect(await send(queuing, 'EXEC')).toMatch(DENIED);
      expect(await send(bob, 'EXEC')).toMatch(/^EXECABORT/);
      expect(before).not.toEqual([]);
      await expect
        .poll(async () => (await listMirrors(server)).filter((name) => before.includes(name)), {
          timeout: 20_000,
        })
        .toEqual([]);
      expect(await send(client, ...read)).toMatch(DENIED);
    });

    test('a mirror that was deleted is created again', async () => {
      const [server, client] = [await connectToServer(), await connect()];
      const steal = ['EVAL', CALL, '1', `app:${NEAR}`, 'get', `other:${NEAR}`];
      const deleteMirrors = async (): Promise<void> => {
        await send(server, 'ACL', 'DELUSER', ...(await listMirrors(server)));
        // The proxy has seen its connection close once this read has been repeated.
        expect(await send(client, 'GET', `app:${NEAR}`)).toBe('own');
      };
      expect(await send(client, ...steal)).toMatch(DENIED);
      await deleteMirrors();
      expect(await send(client, ...steal)).toMatch(DENIED);
      await deleteMirrors();
      expect((await pipeline(client, [['MULTI'], steal, ['EXEC']]))[2]).toMatch(DENIED);
    });

    test('rules for commands that the server lacks are left out', async () => {
      await setUser(
        proxies,
        '~app:* +@all -hexpire -delifeq -no.such -@json -strlen (~ro:* +no.such +get)',
      );
      const client = await connect();
      const call = (...args: string[]) => send(client, 'EVAL', CALL, '1', `app:${NEAR}`, ...args);
      expect(await call('get', `ro:${NEAR}`)).toBe('shared');
      expect(await call('strlen', `app:${NEAR}`)).toMatch(DENIED);
      expect(await call('hexpire', `app:h${NEAR}`, '1', 'FIELDS', '1', 'f')).toMatch(/^ERR/);
    });

    test.each([
      { name: 'a restricted user', rules: '~* +@all -incr', incr: A_DENIAL },
      {
        name: 'a user with all rights',
        rules: '~* &* +@all',
        incr: expect.stringMatching(/^\d+$/) as unknown,
      },
    ])('a script of $name is confined if its slot moves to this proxy', async ({ rules, incr }) => {
      await setUser(proxies, rules);
      const steal = ['1', FAR, 'get', `undermoon:${FAR}`];
      const scripts = [
        ['EVAL', CALL, '1', FAR, 'echo', 'ran'],
        ['EVAL', CALL, '1', FAR, 'incr', FAR],
        ['EVAL', CALL, ...steal],
        ['EVALSHA_RO', hash('sha1', CALL), ...steal],
        ['FCALL', 'run', ...steal],
      ];
      const reserved: unknown = expect.stringMatching(/reserved/);
      const expected: unknown[] = ['ran', incr, reserved, reserved, reserved];
      const [client, queuing, splitting] = [await connect(), await connect(), await connect()];
      await pipeline(queuing, [['MULTI'], ...scripts]);
      await pipeline(splitting, [
        ['SELECT', '2'],
        ['MULTI'],
        ['EVAL', CALL, '1', FAR, 'set', FAR, '1'],
        ['EVAL', CALL, '1', NEAR, 'set', NEAR, '1'],
      ]);
      await assignSlots(1, HALVES.toReversed());
      const peer = await logIn(proxies[1]!.address);
      const countErrors = async () =>
        /internal_error_replies:\d+/.exec(await send(peer, 'INFO', 'stats'))?.[0];
      const before = await countErrors();
      const replies = pipeline(client, scripts);
      await expect.poll(countErrors, { timeout: 20_000 }).not.toBe(before);
      await assignSlots(0, HALVES.toReversed());
      // A script that is dispatched after the move is guarded at once.
      expect(await replies).toEqual([
        ...expected.slice(0, -1),
        expect.stringMatching(/^TRYAGAIN|reserved/),
      ]);
      const reply = await queuing.command('EXEC');
      expect(reply.type === 'array' ? reply.items.map(formatReply) : reply).toEqual(expected);
      expect(await send(splitting, 'EXEC')).toMatch(/^\[OK /);
    });

    test('ACL LOG shows denials in scripts under the name of the user', async () => {
      const [admin, client] = [await logIn(proxies[0]!.standaloneAddress), await connect()];
      await send(admin, 'ACL', 'LOG', 'RESET');
      await send(client, 'SELECT', '2');
      await send(client, 'EVAL', CALL, '1', `app:${NEAR}`, 'get', `other:${NEAR}`);
      const log = await send(admin, 'ACL', 'LOG');
      expect(log).toContain(`count 1 reason key context lua object other:${NEAR} username alice `);
      expect(log).not.toContain('mirror');
      await send(admin, 'ACL', 'LOG', 'RESET');
      expect(await send(admin, 'ACL', 'LOG')).toBe('[]');
    });
  });
});

describe('one server', () => {
  const STEAL = ['EVAL', CALL, '1', 'app:1', 'get', 'other'];

  async function start(args: readonly string[] = [], options: ProxyServerOptions = {}) {
    const redis = await startRedis({ args });
    onTestFinished(() => redis.stop());
    const proxy = await startProxy(options);
    onTestFinished(() => proxy.destroy());
    await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
    await setUser([proxy], RULES);
    const connect = () => logIn(proxy.standaloneAddress, 'alice', 'pw');
    return { redis, proxy, connect, client: await connect() };
  }

  test('a script that waits for a restarting server is confined', async () => {
    const { redis, client } = await start([]);
    expect(await send(client, ...STEAL)).toMatch(DENIED);
    await pipeline(client, [['MULTI'], STEAL]);
    await redis.restart();
    expect(await send(client, 'EXEC')).toMatch(DENIED);
    await redis.restart();
    expect(await send(client, ...STEAL)).toMatch(DENIED);
  });

  test('EVALSHA does not overtake the load of its script on another connection', async () => {
    const options = { backendConnNum: 4, backendConnNumLarge: 4 };
    const { redis, client, connect } = await start([], options);
    const clients = await Promise.all(Array.from({ length: 4 }, connect));
    await Promise.all(clients.map((each) => send(each, ...STEAL)));
    // The server needs many reads for this script, and serves the other connections in between.
    const digest = await send(client, 'SCRIPT', 'LOAD', `return 1 --${'x'.repeat(500_000)}`);
    for (const keys of [['1', 'app:1'], ['0']]) {
      const replies = clients.map((each) => send(each, 'EVALSHA', digest, ...keys));
      expect(await Promise.all(replies)).toEqual(['1', '1', '1', '1']);
      await redis.restart();
    }
  });

  test('without a control password, scripts that use only declared keys are confined too', async () => {
    const { proxy, client } = await start([], { controlPassword: null });
    const admin = await logIn(proxy.standaloneAddress);
    const script = "return redis.call('incr', KEYS[1])";
    await send(
      admin,
      'FUNCTION',
      'LOAD',
      "#!lua name=lib\nredis.register_function('f', function(keys) return redis.call('incr', keys[1]) end)",
    );
    for (const database of ['0', '1']) {
      for (const each of [admin, client]) await send(each, 'SELECT', database);
      for (const form of [
        ['EVAL', script],
        ['EVALSHA', hash('sha1', script)],
        ['FCALL', 'f'],
      ]) {
        expect(await send(admin, ...form, '1', 'app:1')).toMatch(/^\d$/);
        expect(await send(client, ...form, '1', 'app:1')).toMatch(DENIED);
      }
    }
  });

  test.each([
    {
      name: 'has no ACL command',
      args: ['--rename-command', 'ACL', ''],
      reason: "ERR unknown command 'ACL'",
    },
    {
      name: 'denies ACL SETUSER',
      args: '--user default on nopass ~* &* +@all -acl|setuser'.split(' '),
      reason: 'NOPERM',
    },
  ])('scripts are refused with the reason if the server $name', async ({ args, reason }) => {
    const { client } = await start(args);
    const replies = await pipeline(client, [
      STEAL,
      ['MULTI'],
      STEAL,
      ['EXEC'],
      ['SET', 'app:1', 'x'],
    ]);
    const refusal: unknown = expect.stringContaining(`ACL SETUSER failed: ${reason}`);
    expect(replies).toEqual([refusal, 'OK', 'QUEUED', refusal, 'OK']);
  });

  test('a restricted user cannot run a script command that the server has renamed', async () => {
    const { proxy, client } = await start(['--rename-command', 'EVAL', 'my.eval']);
    const write = ['my.eval', CALL, '1', 'app:1', 'set', 'other', 'x'];
    // The first attempt makes the proxy discover the command. The others find it in the cache.
    expect(await send(client, ...write)).toMatch(DENIED);
    expect(await pipeline(client, [write, ['MULTI'], write, ['EXEC']])).toEqual([
      A_DENIAL,
      'OK',
      A_DENIAL,
      expect.stringMatching(/^EXECABORT/),
    ]);
    const admin = await logIn(proxy.standaloneAddress);
    expect(await send(admin, 'EXISTS', 'other')).toBe('0');
    expect(await pipeline(admin, [write, ['GET', 'other']])).toEqual(['OK', 'x']);
  });

  test('a connection that cannot leave the mirror is closed', async () => {
    const { redis, client } = await start();
    const server = await logIn(redis.address);
    expect(await pipeline(client, [['WATCH', 'app:1'], STEAL])).toEqual(['OK', A_DENIAL]);
    expect(await send(server, 'CLIENT', 'LIST')).toContain('user=undermoon-mirror');
    await send(server, 'ACL', 'SETUSER', 'default', '>changed');
    expect(await send(client, 'WATCH', 'app:2')).toMatch(/^CLUSTERDOWN/);
    await expect
      .poll(() => send(server, 'CLIENT', 'LIST'), { timeout: 20_000 })
      .not.toContain('user=undermoon-mirror');
  });

  test('keys that a script reads after CLIENT CACHING are tracked', async () => {
    const { client, connect } = await start();
    const read = ['EVAL_RO', CALL, '1', 'app:1', 'get', 'app:1'];
    await pipeline(client, [
      ['HELLO', '3'],
      ['CLIENT', 'TRACKING', 'ON', 'OPTIN'],
      ['CLIENT', 'CACHING', 'YES'],
      read,
    ]);
    await send(await connect(), 'SET', 'app:1', 'x');
    expect((await client.reply()).type).toBe('push');
  });

  test('every thread has its own mirror, and those of an earlier process are deleted', async () => {
    const leftover = '--user undermoon-mirror:7-old:alice on'.split(' ');
    const { redis, connect } = await start(leftover, { threads: 2 });
    const clients = [await connect(), await connect(), await connect(), await connect()];
    for (const client of clients) expect(await send(client, ...STEAL)).toMatch(DENIED);
    const server = await logIn(redis.address);
    await expect
      .poll(
        async () =>
          (await listMirrors(server)).map((name) => name.split(/[:-]/)[2] ?? '').toSorted(),
        { timeout: 20_000 },
      )
      .toEqual(['0', '1']);
    for (const client of clients) expect(await send(client, ...STEAL)).toMatch(DENIED);
  });
});

test('a script that waits for an unreachable peer is confined if this proxy takes over', async () => {
  const redis = await startRedis();
  const proxy = await startProxy();
  onTestFinished(async () => {
    proxy.destroy();
    await redis.stop();
  });
  await setCluster(proxy, [[redis.address, HALVES[0]]], { peers: [['127.0.0.1:1', HALVES[1]]] });
  await setUser([proxy], RULES);
  const [admin, client] = [
    await logIn(proxy.standaloneAddress),
    await logIn(proxy.standaloneAddress, 'alice', 'pw'),
  ];
  const steal = (key: string) => ['EVAL', CALL, '1', `app:${FAR}`, 'get', key];
  // The reply to the first command shows that the script behind it has been dispatched.
  await admin.send(
    Buffer.concat([['PING'], steal(`undermoon:${FAR}`)].map((args) => encodeCommand(args))),
  );
  await client.send(
    Buffer.concat([['PING'], steal(`other:${FAR}`)].map((args) => encodeCommand(args))),
  );
  await Promise.all([admin.reply(), client.reply()]);
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { epoch: 2 });
  expect(formatReply(await admin.reply())).toMatch(/reserved/);
  expect(formatReply(await client.reply())).toMatch(DENIED);
});

test("EVALSHA through a peer does not wait for that peer's other server", async () => {
  await using healthy = await startRedis();
  await using stalled = await startRedis();
  // These are longer than the timeout of the test.
  const options = { backendTimeoutMs: 600_000 };
  const [entry, owner] = [await startProxy(options), await startProxy(options)];
  onTestFinished(() => entry.destroy());
  onTestFinished(() => owner.destroy());
  await setCluster(owner, [
    [healthy.address, HALVES[0]],
    [stalled.address, HALVES[1]],
  ]);
  await setCluster(entry, [], { peers: [[owner.address, ALL_SLOTS]] });
  await setUser([entry, owner], RULES);
  const client = await logIn(entry.standaloneAddress, 'alice', 'pw');
  const digest = await send(client, 'SCRIPT', 'LOAD', 'return 1');
  await stalled.kill('SIGSTOP');
  expect(await send(client, 'EVALSHA', digest, '1', `app:${NEAR}`)).toBe('1');
  await stalled.kill('SIGCONT');
});

test('a script on a replica is confined', async () => {
  const [master, replica] = await Promise.all([startRedis(), startRedis()]);
  const [proxy, replicaProxy] = await Promise.all([startProxy(), startProxy()]);
  onTestFinished(async () => {
    for (const each of [proxy, replicaProxy]) each.destroy();
    await Promise.all([master.stop(), replica.stop()]);
  });
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  applyMetadata([pair], 1);
  await setUser([replicaProxy], RULES);
  const client = await logIn(replicaProxy.address, 'alice', 'pw');
  await send(client, 'READONLY');
  await expect.poll(() => send(client, 'EXISTS', 'app:1'), { timeout: 20_000 }).toBe('0');
  const read = (key: string) => send(client, 'EVAL_RO', CALL, '1', 'app:1', 'exists', key);
  expect([await read('app:1'), await read('other')]).toEqual(['0', A_DENIAL]);
});
