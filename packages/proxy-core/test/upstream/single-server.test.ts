// In front of one server, clients get what that server would give them.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer, type ProxyServerOptions } from '../../src/index.ts';
import { type Send, useClient, useProxy, useRedis } from './helpers.ts';

const CLOSED = /closed|reset/i;
const OUTPUT = 'client-output-buffer-limit';
/** Stands in for a module's write without keys. */
const KEYLESS_WRITE = ['--rename-command', 'FLUSHDB', 'index.drop'];

async function start(options: ProxyServerOptions = {}, args: readonly string[] = []) {
  const redis = await useRedis({ args });
  const upstream = `redis://${redis.address}`;
  const proxy = await useProxy({ upstream, backendConnNum: 1, ...options });
  return { redis, proxy, send: await useClient(proxy), direct: await useClient(redis) };
}

/** Pipelines commands that are separated by commas. */
function run(send: Send, lines: string): Promise<unknown[]> {
  return Promise.all(lines.split(', ').map((line) => send(...line.split(' '))));
}

test('replies to commands across databases as the server does', async () => {
  const { redis, proxy, send, direct } = await start(
    { plugins: [{ use: 'cache', keys: ['k'] }] },
    KEYLESS_WRITE,
  );
  const other = await useClient(proxy);
  const play = async (client: Send, bystander: Send, lines: string) => {
    await run(client, 'RESET, FLUSHALL, SET k 0');
    await bystander('GET', 'k');
    const replies = await run(client, `${lines}, GET k, SET here 1`);
    const each = [1, 2, 0].map((database) => `SELECT ${database}, MGET k c here`).join(', ');
    return [...replies, ...(await run(bystander, `SET other 1, GET k, ${each}, GET other`))];
  };
  const otherDirect = await useClient(redis);
  for (const lines of [
    'MOVE k 1, SELECT 1, MOVE k 2, MOVE k 1, MOVE k x, MOVE k 99',
    'SWAPDB 0 2, SWAPDB x 1, SWAPDB 1 99',
    'index.drop, SELECT 1, SET k 1, MULTI, index.drop, EXEC',
    'MULTI, COPY k c DB 1, MOVE k 2, SWAPDB 1 0, DBSIZE, EXEC',
    'MULTI, INCR k, SELECT 1, SET k 5, PING, COPY k c DB 0, KEYS *, SELECT 99, PUBLISH a b, EXEC',
    'SELECT 2, MULTI, SELECT 0, MSET k 1 c 2, SELECT 2, SELECT 1, EXEC',
    'MULTI, FLUSHALL, SELECT 1, EVAL return(redis.call("incr","k")) 0, EXEC',
    'MULTI, SELECT 1, DISCARD',
    'MULTI, SELECT 1, GET, EXEC',
    'WATCH k, MULTI, SELECT 1, INCR k, EXEC, WATCH k, INCR k, MULTI, SELECT 2, EXEC',
    'WATCH k, SELECT 2, MULTI, INCR c, SELECT 1, INCR k, EXEC, SELECT 2, WATCH k',
    'CLIENT TRACKING ON, MULTI, SELECT 1, INCR k, EXEC, GET k, SELECT 0',
    'LATENCY GRAPH none, SPUBLISH a b, COMMAND INFO move swapdb',
  ])
    expect(await play(send, other, lines), lines).toEqual(await play(direct, otherDirect, lines));
  expect(await send('MEMORY', 'STATS')).toContain('peak.allocated');
  for (const reply of await run(send, 'MEMORY DOCTOR, MEMORY MALLOC-STATS, LATENCY DOCTOR, LOLWUT'))
    expect(reply).not.toMatch(/^-ERR/);
  expect(await send('SHUTDOWN')).toMatch(/is not available/);
  expect(await send('SSUBSCRIBE', 'a', 'b')).toEqual(['ssubscribe', 'a', 1]);
});

const MIGRATE = 'MIGRATE 127.0.0.1 1 k 0 1';

test.each<[string, ProxyServerOptions, string, string]>([
  [
    'a limit on the databases',
    { databases: 2 },
    'PING',
    `MOVE k 2, SWAPDB 0 2, SWAPDB 2 0, COPY k c DB 2, index.drop, ${MIGRATE}`,
  ],
  ['a refused SELECT', { databases: 2 }, 'SELECT 2', 'MOVE k 1, SWAPDB 0 1'],
  ['key patterns', {}, 'ACL SETUSER default resetkeys ~a', 'MOVE k 1, SWAPDB 0 1, index.drop'],
  [
    'a rule for SELECT',
    {},
    'ACL SETUSER default -select +select|0',
    `MOVE k 1, SWAPDB 0 1, index.drop, ${MIGRATE}`,
  ],
  [
    'a tenant',
    { authenticate: () => ({ keyPrefix: 'a:' }) },
    'AUTH a a',
    `MOVE k 1, SWAPDB 0 1, MEMORY STATS, index.drop, ${MIGRATE}`,
  ],
])('keeps the restrictions of %s', async (_, options, first, lines) => {
  const { send, direct } = await start(options, KEYLESS_WRITE);
  await direct('SET', 'k', '1');
  await run(send, first);
  for (const line of lines.split(', ')) {
    expect(String(await run(send, line)), line).toMatch(/^-(ERR|NOPERM)/);
    expect(String((await run(send, `MULTI, ${line}, EXEC`))[2]), line).toMatch(/^-E/);
  }
  expect(await direct('INFO', 'keyspace')).toMatch(/^# Keyspace\r\ndb0:keys=1,.*\r\n$/);
});

test('keeps a renamed SELECT off the shared connections', async () => {
  const { send } = await start({}, ['--rename-command', 'SELECT', 'use']);
  expect(await send('use', '1')).toMatch(/changes connection state/);
});

test('keeps a renamed CLIENT or WATCH off the shared connections', async () => {
  const renames = ['CLIENT', 'WATCH'].flatMap((name) => ['--rename-command', name, `my${name}`]);
  const { send } = await start({}, renames);
  for (const reply of await run(send, 'myclient REPLY ON, myclient TRACKING ON, mywatch k'))
    expect(reply).toMatch(/changes connection state/);
});

test('passes no write from the reader port to the server', async () => {
  const args = [...KEYLESS_WRITE, '--rename-command', 'EVAL', 'lua'];
  args.push('--rename-command', 'SCRIPT', 'cache', '--rename-command', 'STRLEN', 'length');
  const { proxy, direct } = await start({ readerAddress: '127.0.0.1:0' }, args);
  await direct('SET', 'k', '1');
  const reader = await useClient({ address: proxy.readerAddress ?? '' });
  const script = 'lua return(redis.call("del","k")) 1 k';
  for (const line of ['MOVE k 1', 'SWAPDB 0 1', 'COPY k c DB 1', MIGRATE, 'index.drop', script])
    expect(String(await run(reader, line)), line).toMatch(/^-READONLY/);
  expect(await reader('cache', 'FLUSH')).toMatch(/^-READONLY/);
  expect(String(await reader('length', 'k'))).toBe('1');
  expect(await reader('GET', 'k')).toBe('1');
});

test('puts the limits in force that CONFIG SET accepts', async () => {
  const low = ['proto-max-bulk-len', 'client-query-buffer-limit'].flatMap((name) => [
    `--${name}`,
    '1mb',
  ]);
  const { proxy, send, direct } = await start({}, [
    ...low,
    `--${OUTPUT}`,
    'normal 1mb 0 0 pubsub 1mb 0 0',
  ]);
  const set = async (...args: string[]) => expect(await send('CONFIG', 'SET', ...args)).toBe('OK');
  const large = 'x'.repeat(2 ** 21);
  await set('proto-max-bulk-len', '8mb', 'client-query-buffer-limit', '8mb', 'hz', '11');
  await set(OUTPUT, 'normal 0 0 0 pubsub 8mb 0 0');
  const subscriber = await useClient(proxy);
  await subscriber('SUBSCRIBE', 'news');
  expect(await run(send, `SET a ${large}, PUBLISH news ${large}`)).toEqual(['OK', 1]);
  expect(await send('GET', 'a')).toHaveLength(large.length);
  expect(await subscriber.next()).toHaveLength(3);
  expect(await direct('CONFIG', 'GET', 'hz')).toEqual(['hz', '11']);

  await set(OUTPUT, 'pubsub 1mb 0 0', 'client-query-buffer-limit', '1mb');
  expect(await direct('PUBLISH', 'news', large)).toBe(1);
  await expect(subscriber.next()).rejects.toThrow(CLOSED);
  expect(String(await direct('CONFIG', 'GET', OUTPUT))).toContain('pubsub 8388608');
  expect(await (await useClient(proxy))('SET', 'a', large)).toMatch(/query buffer limit/);
  await set('proto-max-bulk-len', '1mb');
  expect(await send('APPEND', 'a', 'x')).toMatch(/exceeds maximum allowed size/);

  await direct('ACL', 'SETUSER', 'default', '-config|set');
  expect(await send('CONFIG', 'SET', 'proto-max-bulk-len', '2mb')).toMatch(/^-NOPERM/);
  expect(await send('CONFIG', 'GET', 'proto-max-bulk-len')).toContain('1048576');
  await set('maxclients', '1', 'timeout', '1');
  expect(await (await useClient(proxy)).next()).toMatch(/max number of clients/);
  await expect(send.next()).rejects.toThrow(CLOSED);
});

test('disconnects the subscribers that may have missed a message', async () => {
  const { redis, proxy, send, direct } = await start({ pubsubMessageBytesMax: 1000 });
  for (const [subscribe, publish, interrupt] of [
    ['SUBSCRIBE', 'PUBLISH', 'CLIENT KILL TYPE pubsub'],
    ['SSUBSCRIBE', 'SPUBLISH', 'CLIENT KILL TYPE pubsub'],
    ['PSUBSCRIBE', 'PUBLISH', `PUBLISH news ${'x'.repeat(2 ** 20)}`],
  ] as const) {
    const subscriber = await useClient(proxy);
    await subscriber(subscribe, 'news');
    expect(await direct(publish, 'news', 'first')).toBe(1);
    expect(await subscriber.next()).toContain('first');
    await run(direct, interrupt);
    await expect(subscriber.next()).rejects.toThrow(CLOSED);
  }
  expect(await send('PING')).toBe('PONG');
  await redis.kill();
  await send('SUBSCRIBE', 'news');
  await redis.restart();
  await expect(send.next()).rejects.toThrow(CLOSED);
});

describe('with an ACL file', () => {
  async function useFile(text: string): Promise<string> {
    const directory = await mkdtemp(join(tmpdir(), 'acl-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const file = join(directory, 'users.acl');
    await writeFile(file, text);
    return file;
  }

  test('accepts the logins that the server has saved', async () => {
    const aclFile = await useFile('');
    const redis = await useRedis({ args: ['--aclfile', aclFile] });
    const direct = await useClient(redis);
    await run(direct, 'ACL SETUSER admin on >a ~* &* +@all, AUTH admin a, ACL SETUSER default off');
    await run(direct, 'ACL SETUSER app on >b ~a* +@read -strlen (+set ~b*), ACL SAVE');
    const proxy = await useProxy({
      upstream: `redis://admin:a@${redis.address}`,
      aclFile,
      threads: 2,
    });
    const [app, admin] = [await useClient(proxy), await useClient(proxy)];
    for (const send of [app, admin, await useClient(redis)]) {
      // The wrong password comes first, because Redis 8 does not reply to it while earlier replies are unsent.
      const replies = await run(
        send,
        'AUTH app a, GET a, AUTH app b, GET a, STRLEN a, SET a 1, SET b 1',
      );
      const codes = replies.map((reply) => String(reply).split(' ')[0]).join(' ');
      expect(codes).toBe('-WRONGPASS -NOAUTH OK null -NOPERM -NOPERM OK');
    }
    await writeFile(aclFile, 'user app nonsense');
    expect(String(await run(admin, 'AUTH admin a, ACL LOAD'))).toMatch(/^OK,-ERR .*line 1/);
    expect(await app('GET', 'a')).toBeNull();
    await run(direct, 'ACL DELUSER app, ACL SAVE');
    expect(await admin('ACL', 'LOAD')).toBe('OK');
    await expect(app.next()).rejects.toThrow(CLOSED);
  });

  test('does not open a protected proxy', async () => {
    const open = { upstream: 'redis://:pw@a', aclFile: await useFile('user default on nopass') };
    expect(() => createProxyServer({ ...open, address: '0.0.0.0:0' })).toThrow(/protected mode/);
    expect(() => createProxyServer({ ...open, password: 'own' })).toThrow(/override password/);
    expect(() => createProxyServer({ ...open, upstream: null })).toThrow(/requires upstream/);
    const aclFile = await useFile('user app on >pw');
    for (const upstream of ['redis://:pw@a', 'redis://proxy:pw@a'])
      expect(createProxyServer({ upstream, aclFile }).requiresLogin).toBe(true);
  });
});
