// ACL users on open connections: logins, changes of rights, and limits. gate.test.ts covers each command and route.
import {
  type ClusterUser,
  encodeSlowEntries,
  parseProxyReport,
  parseSlowEntries,
} from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis, until } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { UserUsage } from '../../src/auth/user-usage.ts';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { createUser, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { connectAsAdmin, createProxyServer } from '../program-proxy.ts';
import { HALVES } from '../standalone-fixture.ts';
import { formatReply } from '../use-replicated.ts';

const ALL = 'on >pw ~* &* +@all';
const OWN = 'on >pw ~app:* &app:* +@all';
/** Keys on the first and the second server. */
const [LOW, HIGH] = ['app:{b}', 'app:{a}'];
const SECURE = { password: 'client', controlPassword: 'control-secret' };
const WAIT = { timeoutMs: 20_000, intervalMs: 5 };

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const NOPERM = matching(/^NOPERM/);

let servers: readonly RedisServer[];

beforeAll(async () => {
  const renamed = ['getdel', 'latency', 'lolwut'].flatMap((name) => [
    '--rename-command',
    name,
    `module.${name}`,
  ]);
  const args = [...renamed, '--notify-keyspace-events', 'KEA'];
  servers = await Promise.all(HALVES.map(() => startRedis({ args })));
});

afterAll(() => Promise.all(servers.map((server) => server.stop())));

async function send(client: RawClient, ...lines: readonly string[]): Promise<string[]> {
  const replies = await Promise.all(lines.map((line) => client.command(...line.split(' '))));
  return replies.map(formatReply);
}

async function open(address: string | null, login?: string): Promise<RawClient> {
  const client = await RawClient.connect(address!);
  onTestFinished(() => client.close());
  if (login !== undefined) expect(await send(client, `AUTH ${login}`)).toEqual(['OK']);
  return client;
}

/** Starts one proxy for each server. They get no metadata until `setUsers`. */
async function startPair(options: ProxyServerOptions = SECURE) {
  const proxies = servers.map(() =>
    createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: '127.0.0.1:0',
      standaloneAddress: '127.0.0.1:0',
      databases: 2,
      ...options,
    }),
  );
  onTestFinished(() => {
    for (const proxy of proxies) proxy.destroy();
  });
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  for (const { address } of servers) await send(await open(address), 'FLUSHALL');
  let epoch = 0;
  const setUsers = async (users: readonly ClusterUser[], name = 'test'): Promise<void> => {
    epoch++;
    for (const [i, proxy] of proxies.entries()) {
      const peers = [[proxies[1 - i]!.address, HALVES[1 - i]!] as const];
      await setCluster(proxy, [[servers[i]!.address, HALVES[i]!]], { peers, epoch, users, name });
    }
  };
  return { proxy: proxies[0]!, other: proxies[1]!, setUsers };
}

async function waitUntilBlocked(proxy: ProxyServer, count: number): Promise<void> {
  await using admin = await connectAsAdmin(proxy);
  const isBlocked = async (): Promise<boolean> =>
    (await send(admin, 'CLIENT LIST'))[0]!.match(/flags=b.* user=app /g)?.length === count;
  await until('the clients are blocked', isBlocked, WAIT);
}

describe('logins', () => {
  test('a login from before the metadata counts only if the users of the cluster accept it', async () => {
    const { proxy, setUsers } = await startPair();
    const early = await open(proxy.address, 'client');
    expect(await send(await open(proxy.address), 'AUTH app pw')).toEqual([matching(/^LOADING/)]);
    await setUsers([createUser('default', 'on >client ~app:* +@all'), createUser('app', OWN)]);
    expect(await send(early, `GET ${LOW}`, 'GET {b}')).toEqual(['null', NOPERM]);
    expect(await send(await open(proxy.address), 'AUTH none pw')).toEqual([matching(/^WRONGPASS/)]);

    // Within a cluster, a login outlasts its password.
    const app = await open(proxy.address, 'app pw');
    const rotated = [createUser('default', 'on >new +@all'), createUser('app', 'off +@all')];
    await setUsers(rotated);
    expect([await send(early, 'PING'), await send(app, 'PING')]).toEqual([['PONG'], ['PONG']]);
    await setUsers(rotated, 'another');
    await Promise.all([early.closed, app.closed]);
  });

  test.each([SECURE, { controlPassword: 'control-secret' }, {}])(
    'proxies serve each other while the default user is disabled: %o',
    async (options) => {
      const { proxy, other, setUsers } = await startPair(options);
      const early = await open(proxy.address);
      await setUsers([createUser('default', 'off'), createUser('app', OWN)]);
      expect(await send(early, 'PING')).toEqual([matching(/^NOAUTH/)]);
      const subscriber = await open(other.address, 'app pw');
      await send(subscriber, 'SUBSCRIBE app:news');
      const client = await open(proxy.standaloneAddress, 'app pw');
      const lines = [`MSET ${LOW} 1 ${HIGH} 2`, `GET ${HIGH}`, 'PUBLISH app:news hi'];
      expect(await send(client, ...lines)).toEqual(['OK', '2', '1']);
      expect(formatReply(await subscriber.reply())).toBe('[message app:news hi]');
      expect(await send(client, 'UMCTL HEARTBEAT', 'RESET', 'PING')).toEqual([
        matching(/^NOAUTH/),
        'RESET',
        matching(/^NOAUTH/),
      ]);
    },
  );

  test('CLIENT KILL USER reaches the standalone clients of every proxy', async () => {
    const { proxy, other, setUsers } = await startPair();
    await setUsers([createUser('app', OWN)]);
    const victims = await Promise.all(
      [proxy, other].map((one) => open(one.standaloneAddress, 'app pw')),
    );
    const admin = await open(proxy.standaloneAddress, 'client');
    expect(await send(admin, 'CLIENT KILL USER none', 'CLIENT KILL USER app')).toEqual([
      "ERR No such user 'none'",
      '2',
    ]);
    await Promise.all(victims.map((victim) => victim.closed));
  });
});

describe('key patterns', () => {
  test('apply to every key of split, emulated and module commands before any part runs', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', `${OWN} -dump -restore -eval`)]);
    const client = await open(proxy.standaloneAddress, 'app pw');
    const denied = [
      `MSET ${LOW} 1 {a} 2`,
      `RENAME ${LOW} {a}`,
      `SUNIONSTORE ${LOW} ${HIGH} {a}`,
      `BLPOP ${LOW} {a} 0`,
      'MODULE.GETDEL {b}',
      `GEORADIUS ${LOW} 0 0 1 km STORE ${LOW}2 STORE {b}`,
      `XREADGROUP GROUP STREAMS ${LOW} STREAMS {b} >`,
    ];
    expect(await send(client, ...denied, `EXISTS ${LOW}`)).toEqual([
      ...denied.map(() => NOPERM),
      '0',
    ]);
    const moved = [`SET ${LOW} 1`, `RENAME ${LOW} ${HIGH}`, `MODULE.GETDEL ${HIGH}`];
    expect(await send(client, ...moved, 'SELECT 1', ...moved.slice(0, 2), 'GET {b}')).toEqual([
      'OK',
      'OK',
      '1',
      'OK',
      'OK',
      'OK',
      NOPERM,
    ]);
    expect(await send(client, `SORT ${LOW} BY *`, `SORT ${LOW} GET app:*`)).toEqual([
      matching(/^ERR BY option of SORT denied/),
      matching(/^ERR GET option of SORT denied/),
    ]);
  });

  test('apply to each command of a batch with cached heads', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', 'on >pw %W~app:* +set')]);
    const client = await open(proxy.address, 'app pw');
    const lines = [`SET ${LOW} 1 NX`, 'SET {b} 1 NX', `SET ${LOW} 2 XX`, `SET ${LOW} 3 GET`];
    expect(await send(client, ...lines)).toEqual(['OK', NOPERM, 'OK', NOPERM]);
  });

  test("keep a user from commands that reveal others' keys", async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', OWN)]);
    const client = await open(proxy.address, 'app pw');
    const denied = [
      'MONITOR',
      'SYNC',
      'SLOWLOG GET',
      'UMCTL SLOWLOG GET',
      'CLUSTER GETKEYSINSLOT 1 1',
      'CLIENT TRACKING ON BCAST',
      'CLIENT TRACKING ON BCAST PREFIX app:1 PREFIX ap',
    ];
    const allowed = ['CLIENT TRACKING ON BCAST PREFIX app:1', 'UMCTL GETEPOCH'];
    expect(await send(client, ...denied, ...allowed)).toEqual([
      ...denied.map(() => NOPERM),
      'OK',
      '1',
    ]);
  });
});

describe('unusual arguments', () => {
  test('mean the same to the emulation of a command as to its authorization', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', OWN)]);
    const admin = await open(proxy.standaloneAddress, 'client');
    const client = await open(proxy.standaloneAddress, 'app pw');
    await send(admin, 'SET secret1 hidden', `RPUSH ${LOW} 1`, 'XADD {a} 1-1 f v');
    // In Unicode, the upper case of "ſ" is "S".
    const sorts = [
      `SORT ${LOW} STORE ${HIGH} ſTORE secret1`,
      `SORT ${LOW} ſTORE LIMIT GET secret* STORE ${HIGH}`,
    ];
    expect(await send(client, ...sorts)).toEqual(sorts.map(() => 'ERR syntax error'));
    expect(await send(admin, 'XREAD COUNT\0 1 STREAMS\0 {a} {b} 0 0')).toEqual([
      '[[{a} [[1-1 [f v]]]]]',
    ]);
  });

  test('cannot hide a key behind a repeated keyword or an option value', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', 'on >pw ~stream* +@all'), createUser('full', ALL)]);
    const full = await open(proxy.standaloneAddress, 'full pw');
    const client = await open(proxy.standaloneAddress, 'app pw');
    await send(full, 'XADD {a} 1-1 f hidden');
    const read = 'XREAD BLOCK streams streams stream:{b} {a} 0 0';
    expect(await send(client, read)).toEqual([NOPERM]);
    expect(await send(full, read)).toEqual([matching(/^ERR timeout is not an integer/)]);

    await send(full, 'SELECT 1', 'GEOADD {b}geo 0 0 m', 'RPUSH {b}list 1');
    const stores = [
      'GEORADIUS {b}geo 0 0 1 km STORE {b}unused STORE {b}1',
      'GEORADIUSBYMEMBER {b}geo m 1 km STOREDIST {b}unused STOREDIST {a}2',
      'SORT {b}list STORE by STORE {b}3',
      'SORT {b}list STORE {b}unused STORE by STORE {b}4',
    ];
    const exists = 'EXISTS {b}1 {a}2 {b}3 {b}4';
    const replies = await send(full, ...stores, exists, 'SELECT 0', exists);
    expect(replies).toEqual([...stores.map(() => '1'), '4', 'OK', '0']);
  });

  test("cannot hide a key from the server's check of a script", async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', `${OWN} ~by ~STREAMS`)]);
    const admin = await open(proxy.address, 'client');
    const client = await open(proxy.address, 'app pw');
    await send(admin, 'XADD {b} 1-1 f hidden', 'XGROUP CREATE {b} streams 0');
    await send(client, `GEOADD ${LOW} 0 0 m`);
    const call = `EVAL return(redis.call(unpack(ARGV))) 1 ${LOW}`;
    const denied = [
      `${call} XREADGROUP COUNT 1 GROUP streams ${LOW} STREAMS {b} >`,
      `${call} GEORADIUS ${LOW} 0 0 1 km STORE ${LOW}1 store\0 {b}1`,
      `${call} GEORADIUSBYMEMBER ${LOW} m 1 km STOREDIST ${LOW}1 STOREDIST {b}2`,
      `${call.replace('call', 'pcall')} SORT ${LOW} ALPHA STORE by STORE {b}3`,
    ];
    const allowed = `${call} GEORADIUS ${LOW} 0 0 1 km STORE ${LOW}1`;
    expect(await send(client, ...denied, allowed)).toEqual([...denied.map(() => NOPERM), '1']);
    expect(await send(admin, 'EXISTS {b}1 {b}2 {b}3')).toEqual(['0']);
  });

  test('cannot select a module subcommand or read keys without naming them', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', OWN), createUser('reader', `${OWN} %R~*`)]);
    const reader = await open(proxy.address, 'reader pw');
    // Each suffix has a chance to land in the hash bucket of the real subcommand.
    const aliases = Array.from({ length: 50 }, (_, i) => `MODULE.LATENCY RESET\0${i}`);
    expect(await send(reader, ...aliases)).toEqual(aliases.map(() => matching(/unknown command/)));
    expect(await send(reader, 'MODULE.LOLWUT')).toEqual([matching(/Redis ver|Valkey ver/)]);
    expect(await send(await open(proxy.address, 'app pw'), 'MODULE.LOLWUT')).toEqual([NOPERM]);
  });

  test('cannot multiply the work of the proxy', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', ALL)]);
    const client = await open(proxy.standaloneAddress, 'app pw');
    const prefixes = Array.from({ length: 1025 }, (_, i) => ` PREFIX ${i}:`).join('');
    expect(
      await send(
        client,
        `RPUSH l${' 1'.repeat(1000)}`,
        `SORT l${' GET #'.repeat(501)}`,
        `COMMAND DOCS${' set'.repeat(2049)}`,
        `CLIENT TRACKING ON BCAST${prefixes}`,
      ),
    ).toEqual(['1000', ...[/limited/, /at most/, /at most/].map(matching)]);
    await send(await open(proxy.address, 'app pw'), `SUBSCRIBE ${'a'.repeat(5000)}b`);
    expect(await send(client, `PUBSUB CHANNELS *${'a'.repeat(2500)}b`)).toEqual(['[]']);
  });

  test('close only their own connection if they cause an exception', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', OWN)]);
    const [client, other] = [
      await open(proxy.address, 'app pw'),
      await open(proxy.address, 'app pw'),
    ];
    // A real cause, such as an argument that is too long for a string, would need half a gigabyte.
    const bulk = vi.spyOn(RespWriter.prototype, 'bulk').mockImplementation(function (
      this: RespWriter,
      value,
    ) {
      if (String(value) === 'too long') throw new RangeError('Invalid string length');
      return this.raw(
        Buffer.concat([
          Buffer.from(`$${Buffer.from(value).length}\r\n`),
          Buffer.from(value),
          Buffer.from('\r\n'),
        ]),
      );
    });
    onTestFinished(() => bulk.mockRestore());
    await expect(client.command('ECHO', 'too long')).rejects.toThrow(/closed|ECONNRESET/);
    expect(await send(other, 'ECHO short')).toEqual(['short']);
  });
});

test('coordinators can log in during CLIENT PAUSE', async () => {
  const { proxy, setUsers } = await startPair();
  await setUsers([]);
  await send(await open(proxy.address, 'client'), 'CLIENT PAUSE 600000 ALL');
  expect(await send(await open(proxy.controlAddress, 'undermoon control-secret'), 'PING')).toEqual([
    'PONG',
  ]);
});

describe('a change of rights', () => {
  test('ends a subscription whose client has logged in as another user since', async () => {
    const { proxy, setUsers } = await startPair();
    const guest = createUser('guest', 'on >pw');
    await setUsers([createUser('app', OWN), guest]);
    const client = await open(proxy.address, 'app pw');
    await client.command('HELLO', '3');
    await client.send('SUBSCRIBE app:news\r\n');
    await client.reply();
    expect(await send(client, 'AUTH guest pw')).toEqual(['OK']);
    await setUsers([guest]);
    await client.closed;
  });

  test('disconnects the clients that may not continue, on every thread', async () => {
    const { proxy, setUsers } = await startPair({ ...SECURE, threads: 2 });
    await setUsers([createUser('app', ALL), createUser('gone', ALL)]);
    const start = async (login: string, line: string): Promise<RawClient> => {
      const client = await open(proxy.address, login);
      await send(client, line);
      return client;
    };
    const losing = [await start('gone pw', 'PING'), await start('gone pw', 'PING')];
    for (const line of [
      'SUBSCRIBE a',
      'PSUBSCRIBE app:1*',
      'SSUBSCRIBE b',
      'MONITOR',
      'CLIENT TRACKING ON BCAST',
    ]) {
      losing.push(await start('app pw', line));
    }
    const keeping = [];
    for (const line of ['SUBSCRIBE app:1', 'PSUBSCRIBE app:*', 'CLIENT TRACKING ON']) {
      keeping.push(await start('app pw', line));
    }
    await setUsers([createUser('app', OWN)]);
    await Promise.all(losing.map((client) => client.closed));
    for (const client of keeping) expect(await send(client, 'PING')).toEqual([matching(/pong/i)]);
  });

  test('applies to queued commands at EXEC', async () => {
    const { proxy, setUsers } = await startPair();
    const queue = async (login: string, key: string): Promise<RawClient> => {
      const client = await open(proxy.standaloneAddress, login);
      await send(client, 'SELECT 1', 'MULTI', `INCR ${LOW}`, `INCR ${key}`);
      return client;
    };
    await setUsers([createUser('app', `${OWN} ~old:*`), createUser('full', ALL)]);
    const clients = [
      await queue('app pw', 'old:{b}'),
      await queue('full pw', 'old:{b}'),
      await queue('app pw', LOW),
    ];
    await setUsers([createUser('app', OWN), createUser('full', OWN)]);
    const replies = [];
    for (const client of clients) replies.push(...(await send(client, 'EXEC')));
    const aborted = matching(/^EXECABORT.*NOPERM/);
    expect(replies).toEqual([aborted, aborted, '[1 2]']);
  });

  test('applies to blocked commands', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', ALL)]);
    const lines = ['BLPOP {b} 0', 'BLPOP {a} 0', 'BLPOP {a} {b} 0', `BLPOP ${LOW} 0`];
    const clients = await Promise.all(lines.map(() => open(proxy.standaloneAddress, 'app pw')));
    const replies = clients.map((client, i) => send(client, lines[i]!));
    await waitUntilBlocked(proxy, lines.length);
    await setUsers([createUser('app', OWN)]);
    await send(await open(proxy.address, 'client'), `RPUSH ${LOW} x`);
    expect((await Promise.all(replies)).flat()).toEqual([NOPERM, NOPERM, NOPERM, `[${LOW} x]`]);
    for (const client of clients) expect(await send(client, 'PING')).toEqual(['PONG']);
  });

  test('applies to paused commands', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', ALL)]);
    const admin = await open(proxy.address, 'client');
    const keys = ['{b}', LOW];
    const clients = await Promise.all(keys.map(() => open(proxy.standaloneAddress, 'app pw')));
    await send(admin, 'CLIENT PAUSE 600000 WRITE');
    const replies = clients.map((client, i) => send(client, 'SELECT 1', `SET ${keys[i]} 1`));
    await waitUntilBlocked(proxy, keys.length);
    await setUsers([createUser('app', OWN)]);
    await send(admin, 'CLIENT UNPAUSE');
    expect((await Promise.all(replies)).flat()).toEqual(['OK', NOPERM, 'OK', 'OK']);
  });
});

describe('limits', () => {
  test('connections and commands are counted across threads', async () => {
    const { proxy, setUsers } = await startPair({ ...SECURE, threads: 2 });
    await setUsers([createUser('app', OWN, { maxConnections: 2, maxCommandsPerSecond: 500 })]);
    const clients = [await open(proxy.address, 'app pw'), await open(proxy.address, 'app pw')];
    const third = await open(proxy.address);
    expect(await send(third, 'AUTH app pw')).toEqual([
      matching(/^ERR max number of clients .* 'app'/),
    ]);

    // 500 commands are the burst, and the other 200 take 400 ms. Either thread alone would stay within the burst.
    const startMs = performance.now();
    const lines = Array.from({ length: 350 }, () => `INCR ${LOW}`);
    const replies = await Promise.all(clients.map((client) => send(client, ...lines)));
    expect(performance.now() - startMs).toBeGreaterThan(350);
    expect(new Set(replies.flat()).size).toBe(700);

    await send(clients[0]!, 'RESET');
    expect(await send(third, 'AUTH app pw')).toEqual(['OK']);
    await clients[1]!.close();
    const logsIn = async (): Promise<boolean> =>
      (await send(clients[0]!, 'AUTH app pw'))[0] === 'OK';
    await until('the closed connection no longer counts', logsIn, WAIT);
  });

  test('a command counts once, even if it has to wait and is dispatched again', async () => {
    const { proxy, setUsers } = await startPair();
    await setUsers([createUser('app', ALL, { maxCommandsPerSecond: 1000 })]);
    const client = await open(proxy.standaloneAddress, 'app pw');
    const takeCommand = vi.spyOn(UserUsage.prototype, 'takeCommand');
    onTestFinished(() => takeCommand.mockRestore());
    // DBSIZE waits for the reply from the other proxy.
    const lines = [`SET ${HIGH} 1`, 'DBSIZE', `GET ${HIGH}`];
    expect(await send(client, ...lines)).toEqual(['OK', '1', '1']);
    expect(takeCommand).toHaveBeenCalledTimes(lines.length);
  });

  test('a limit on the default user does not lock out other users', async () => {
    const { proxy, setUsers } = await startPair({ controlPassword: 'control-secret' });
    await setUsers([createUser('default', 'on nopass +@all', { maxConnections: 1 })]);
    expect(await send(await open(proxy.address), 'PING')).toEqual(['PONG']);
    await open(proxy.controlAddress, 'undermoon control-secret');
    const extra = await open(proxy.address);
    expect(await send(extra, 'PING')).toEqual([matching(/^ERR max number of clients/)]);
    await extra.closed;
  });
});

test('the cluster port shows and flushes only database 0', async () => {
  const slowLog = { slowerThanUs: 0, sampleRate: 1 };
  const { proxy, setUsers } = await startPair({ ...SECURE, slowLog });
  await setUsers([]);
  const subscriber = await open(proxy.address, 'client');
  await send(subscriber, 'SUBSCRIBE __keyevent@0__:set');
  const standalone = await open(proxy.standaloneAddress, 'client');
  await send(standalone, 'SELECT 1', 'SET {b} other');
  const client = await open(proxy.address, 'client');
  const listings = ['KEYS *', 'SCAN 0', 'CLUSTER GETKEYSINSLOT 3300 9'];
  expect(await send(client, 'RANDOMKEY', 'SET {b} own', ...listings)).toEqual([
    'null',
    'OK',
    '[{b}]',
    '[0 [{b}]]',
    '[{b}]',
  ]);
  expect(formatReply(await subscriber.reply())).toBe('[message __keyevent@0__:set {b}]');
  expect((await send(client, 'MULTI', 'KEYS *', 'EXEC')).at(-1)).toBe('[[{b}]]');
  expect((await send(client, 'SLOWLOG GET -1'))[0]).not.toContain('undermoon:');
  expect((await send(client, 'MULTI', 'FLUSHDB', 'EXEC')).at(-1)).toBe('[OK]');
  expect(await send(client, 'FLUSHDB', 'GET {b}')).toEqual(['OK', 'null']);
  expect(await send(standalone, 'GET {b}')).toEqual(['other']);
});

test('the slow log names the caller and its own command on every route', async () => {
  // The proxies keep every wait, but time only their first command.
  const { proxy, other, setUsers } = await startPair({
    ...SECURE,
    slowLog: { slowerThanUs: 1, sampleRate: 1e9 },
  });
  await setUsers([createUser('app', OWN), createUser('all', ALL)]);
  await using first = await connectAsAdmin(proxy);
  await using second = await connectAsAdmin(other);
  const admins = [first, second];
  const query = async (index: number, ...args: string[]) => {
    const parsed = parseSlowEntries(
      formatReply(await admins[index]!.command('UMCTL', 'SLOWLOG', ...args)),
    );
    return parsed.ok ? parsed.value : expect.fail(parsed.message);
  };
  // Takes well over the servers' threshold of 10 ms. It cannot watch TIME, which newer servers freeze during a script.
  const script = 'for i = 1, 2e7 do end';
  const routes = [
    [proxy.address, 'app', 0, LOW],
    [proxy.standaloneAddress, 'app', 0, HIGH],
    [proxy.standaloneAddress, 'app', 1, LOW],
    [proxy.standaloneAddress, 'all', 1, HIGH],
  ] as const;
  const expected: unknown[] = [];
  for (const [i, [address, user, database, key]] of routes.entries()) {
    const client = await open(address, `${user} pw`);
    const [, , info] = await send(
      client,
      `SELECT ${database}`,
      `CLIENT SETNAME c${i}`,
      'CLIENT INFO',
    );
    const digest = formatReply(await client.command('SCRIPT', 'LOAD', script));
    const calls = [
      ['EVAL', script, '1', key, `text${i}`],
      ['EVALSHA', digest, '1', key, `digest${i}`],
      ['EVAL', script, '0', `keyless${i}`],
      ['EVAL', script, '1', key, `queued${i}`],
    ];
    for (const args of [...calls.slice(0, 3), ['MULTI'], calls[3]!, ['EXEC']])
      await client.command(...args);
    const caller = { client: / addr=(\S+)/.exec(info!)![1], clientName: `c${i}`, user };
    for (const args of calls) {
      const keys = args.includes(key) ? [key, '(redacted)'] : [];
      const redactedArgs = [args[0], '(redacted)', ...keys];
      expected.push(expect.objectContaining({ ...caller, args, redactedArgs }));
    }
  }
  const forwarded = await query(0, 'CALLERS', encodeSlowEntries(await query(1, 'ENTRIES')));
  const entries = [...(await query(0, 'ENTRIES')), ...forwarded];
  for (const entry of expected) expect(entries).toContainEqual(entry);

  const reader = await open(proxy.address, 'all pw');
  for (const log of await send(reader, 'SLOWLOG GET -1', 'UMCTL SLOWLOG ENTRIES')) {
    expect(log).toContain('text0');
    expect(log).not.toContain('text2');
  }
  expect(await send(reader, 'UMCTL SLOWLOG CALLERS []')).toEqual([NOPERM]);
});

test('the report has the recent errors, and names their users only to administrators', async () => {
  const { proxy, setUsers } = await startPair();
  await setUsers([createUser('app', `${OWN} -incr`)]);
  const client = await open(proxy.address, 'app pw');
  await using admin = await connectAsAdmin(proxy);
  const listErrors = async (): Promise<string[]> => {
    await send(client, `SET ${LOW} 1`, `LPOP ${LOW}`, `INCR ${LOW}`, `GET ${HIGH}`);
    const report = parseProxyReport((await send(admin, 'UMCTL REPORT'))[0]!);
    const rows = report.ok ? report.value.recent!.filter(({ type }) => /^[A-Z]/.test(type)) : [];
    return rows
      .map((row) => `${row.type} ${row.sample} ${row.user} ${row.backend}${row.command}`)
      .toSorted();
  };
  const rows = ['NOPERM incr app incr', `WRONGTYPE lpop app ${servers[0]!.address}`];
  await expect.poll(listErrors, { timeout: 20_000 }).toEqual(rows);
  expect((await send(client, 'UMCTL REPORT'))[0]).not.toContain('"app"');
});
