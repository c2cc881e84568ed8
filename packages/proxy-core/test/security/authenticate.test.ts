// Logins that the application verifies.
import { once } from 'node:events';
import { encodeCommand } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import {
  type Authenticate,
  type ClientInfo,
  createProxyServer,
  type ProxyServerOptions,
} from '../../src/index.ts';
import { ALL_SLOTS, createUser, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { createProxyServer as createProgramProxy } from '../program-proxy.ts';
import {
  connect,
  encodeLogin,
  grantFromPassword,
  pipeline,
  receive,
  send,
} from './tenant-fixture.ts';

const A = { keyPrefix: 'a:' };
const WRONGPASS: unknown = expect.stringMatching(/^WRONGPASS/);
const NOAUTH: unknown = expect.stringMatching(/^NOAUTH/);
const HOUR_MS = 3_600_000;
let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedis();
});
afterAll(() => redis.stop());

async function start(options: ProxyServerOptions = {}) {
  const proxy = await createProgramProxy({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    controlPassword: 'control-secret',
    authenticate: grantFromPassword,
    authenticateTimeoutMs: 60_000,
    loginDelayMs: 0,
    ...options,
  }).listen();
  onTestFinished(() => proxy.destroy());
  const users = [
    createUser('reader', 'on >pw ~* +get +acl|whoami'),
    createUser('open', 'on nopass ~* +@all'),
    createUser('disabled', 'off ~* +@all'),
    createUser('single', 'on ~* +@all', { maxConnections: 1 }),
  ];
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { users });
  return { proxy, address: proxy.standaloneAddress };
}

test('needs a control password, which protects the system users', () => {
  expect(() => createProxyServer({ authenticate: () => null })).toThrow(/requires controlPassword/);
});

test('runs the commands around a login as the user of their position in the pipeline', async () => {
  const client = await connect((await start()).address);
  const large = 'x'.repeat(100_000);
  const token = JSON.stringify({ keyPrefix: 'b:', data: 'x'.repeat(8000) });
  expect(
    await pipeline(
      client,
      'GET k',
      encodeLogin(A),
      `SET k ${large}`,
      ['HELLO', '3', 'AUTH', 'default', token, 'SETNAME', 'b'],
      'GET k',
      encodeLogin(A),
      'AUTH wrong',
      'STRLEN k',
      'RESET',
      'GET k',
    ),
  ).toEqual([NOAUTH, 'OK', 'OK', 'map', 'null', 'OK', WRONGPASS, '100000', 'RESET', NOAUTH]);
});

test('aborts a transaction that contains a login', async () => {
  const client = await connect((await start()).address, A);
  const replies = await pipeline(client, 'MULTI', encodeLogin({ keyPrefix: 'b:' }), 'PING', 'EXEC');
  expect(replies[1]).toContain('AUTH in MULTI');
  expect(replies[3]).toMatch(/^EXECABORT/);
});

test('tries passwords first, and never lets a client in without one', async () => {
  const authenticate = vi.fn<Authenticate>(() => null);
  const client = await connect((await start({ authenticate })).address);
  expect(
    await pipeline(client, 'AUTH any', 'AUTH open any', 'AUTH undermoon any', 'AUTH reader pw'),
  ).toEqual([WRONGPASS, WRONGPASS, expect.stringMatching(/^WRONGPASS system users/), 'OK']);
  expect(authenticate.mock.calls.map(([{ username }]) => username)).toEqual(['default', 'open']);
  const withPassword = await connect((await start({ authenticate, password: 'pw' })).address);
  expect(await pipeline(withPassword, 'AUTH pw', 'PING')).toEqual(['OK', 'PONG']);
});

test('applies the rules and limits of an ACL user, but not to a label', async () => {
  const { proxy, address } = await start();
  const reader = await connect(address, { ...A, user: 'reader' });
  const label = await connect(address, { user: 'reader', rules: '~* +set +acl|whoami' });
  expect(await send(reader, 'SET', 'k', '1')).toMatch(/^NOPERM/);
  expect(await pipeline(label, 'SET k 1', 'ACL WHOAMI')).toEqual(['OK', 'reader']);
  await connect(address, { user: 'single' });
  expect(await send(label, ...encodeLogin({ user: 'single' }))).toContain('max number of clients');
  expect(await send(label, ...encodeLogin({ user: 'disabled' }))).toEqual(WRONGPASS);
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { users: [], epoch: 2 });
  await reader.closed;
  expect(await pipeline(label, 'SET k 1', 'UMCTL GETEPOCH')).toEqual(['OK', NOAUTH]);
});

test('rejects invalid grants with the reason', async () => {
  const { proxy, address } = await start();
  for (const [grant, reason] of [
    [{}, 'expected user, rules or keyPrefix'],
    [{ ...A, rule: '+get' }, 'did you mean "rules"'],
    [{ user: 'undermoon' }, 'reserved'],
    [{ user: 'undermoon-peer', rules: '+@all' }, 'reserved'],
    [{ user: 'missing' }, 'no ACL user'],
    [{ rules: '+@nothing' }, 'Unknown command'],
    [{ rules: '>secret' }, 'cannot have passwords'],
    [{ rules: '+get', channelPrefix: 'a:' }, 'requires keyPrefix'],
    [{ ...A, expiresAt: 1_900_000_000 }, 'not seconds'],
    [{ keyPrefix: null }, 'must be a string'],
    [{ keyPrefix: '' }, 'must end with'],
    [{ keyPrefix: 'a' }, 'must end with'],
    [{ keyPrefix: ':' }, 'empty segment'],
    [{ keyPrefix: 'a:b:' }, 'prefixSegments is 1'],
    [{ keyPrefix: '*:' }, 'only ASCII'],
    [{ keyPrefix: 'é:' }, 'only ASCII'],
    [{ keyPrefix: '{a:' }, 'hash tag'],
    [{ keyPrefix: 'undermoon:' }, 'must not start'],
    [{ ...A, channelPrefix: '__keyevent@0__:' }, 'must not start'],
  ] as const) {
    const client = await connect(address);
    const [reply, after] = await pipeline(client, ['AUTH', JSON.stringify(grant)], 'PING');
    expect([reply, after]).toEqual([expect.stringContaining(reason), NOAUTH]);
  }
  expect(await send(await connect(proxy.address), ...encodeLogin(A))).toContain(
    'for cluster clients',
  );
  await connect(proxy.address, { rules: '+ping' });
  await connect((await start({ prefixSegments: 2 })).address, { keyPrefix: 'tenant:a:' });
});

test('fails a login whose callback throws, and logs the error without the password', async () => {
  const error = vi.fn<typeof silentLogger.error>();
  const { address } = await start({
    logger: { ...silentLogger, error },
    authenticate: ({ password }) => Promise.reject(new Error(`cannot verify ${password}`)),
  });
  const replies = await pipeline(await connect(address), 'AUTH token', 'PING');
  expect(replies).toEqual([expect.stringMatching(/^TRYAGAIN/), NOAUTH]);
  expect(JSON.stringify(error.mock.calls)).toContain('cannot verify (redacted)');
});

test('aborts a callback that takes too long, and ignores its grant', async () => {
  const { address } = await start({
    authenticateTimeoutMs: 10,
    authenticate: ({ signal }) => once(signal, 'abort').then(() => A),
  });
  const client = await connect(address);
  expect(await send(client, 'AUTH', 'token')).toMatch(/^TRYAGAIN/);
  expect(await send(client, 'PING')).toEqual(NOAUTH);
});

test('limits concurrent callbacks, and aborts them when the proxy closes', async () => {
  const calls: { signal: AbortSignal; resolve: (grant: typeof A) => void }[] = [];
  const { proxy, address } = await start({
    authenticateConcurrency: 2,
    authenticate: ({ signal }) => new Promise((resolve) => calls.push({ signal, resolve })),
  });
  for (let i = 0; i < 3; i++) {
    const client = await connect(address);
    await client.send('PING\r\nAUTH token\r\n');
    await client.reply();
  }
  await expect.poll(() => calls.length, { timeout: 20_000 }).toBe(2);
  calls[0]?.resolve(A);
  await expect.poll(() => calls.length, { timeout: 20_000 }).toBe(3);
  proxy.destroy();
  expect(calls.map(({ signal }) => signal.aborted)).toEqual([false, true, true]);
});

test('delays the logins of an address whose tokens were rejected', async () => {
  const after = vi.fn<typeof systemClock.after>((ms, callback) => systemClock.after(ms, callback));
  const clock = { ...systemClock, monotonicMs: () => 0, after };
  const { address } = await start({ clock, loginDelayMs: 7 });
  for (let i = 0; i < 11; i++) await pipeline(await connect(address), 'AUTH wrong');
  expect(after).not.toHaveBeenCalledWith(7, expect.anything());
  expect(await send(await connect(address), ...encodeLogin(A))).toBe('OK');
  expect(after).toHaveBeenCalledWith(7, expect.anything());
});

test('closes idle, blocked and subscribed clients at expiry, unless they logged in again', async () => {
  const nowMs = Date.now();
  const { address } = await start();
  const grant = { ...A, expiresAt: nowMs + HOUR_MS };
  const logIn = () => connect(address, grant);
  const [idle, blocked, subscribed, renewed] = await Promise.all([
    logIn(),
    logIn(),
    logIn(),
    logIn(),
  ]);
  await blocked.send(encodeCommand(['BLPOP', 'none', '0']));
  await pipeline(subscribed, 'SUBSCRIBE c');
  await pipeline(
    renewed,
    'HELLO 3',
    'SUBSCRIBE c',
    encodeLogin({ ...A, expiresAt: nowMs + 2 * HOUR_MS }),
  );
  await expect.poll(() => send(idle, 'CLIENT', 'LIST'), { timeout: 20_000 }).toContain('flags=b');
  const now = vi.spyOn(Date, 'now').mockReturnValue(nowMs + HOUR_MS);
  onTestFinished(() => now.mockRestore());
  await Promise.all([idle.closed, blocked.closed, subscribed.closed]);
  await pipeline(await connect(address, A), 'PUBLISH c 1');
  expect(await receive(renewed)).toBe('[message c 1]');
  expect(await send(renewed, ...encodeLogin(grant))).toEqual(WRONGPASS);
  // The new rules do not allow the subscription.
  await renewed.send(encodeCommand(encodeLogin({ ...A, rules: '+@all' })));
  await renewed.closed;
});

test('verifies the logins of all threads on the main thread', async () => {
  const seen: ClientInfo[] = [];
  const { address } = await start({
    threads: 2,
    authenticate: ({ password }, client) => {
      seen.push(client);
      return { keyPrefix: `${password}:`, data: password === 'function' ? () => 1 : password };
    },
  });
  const clients = [await connect(address), await connect(address), await connect(address)];
  for (const [i, client] of clients.entries()) {
    expect(await pipeline(client, `AUTH t${i}`, 'INCR n', 'AUTH function')).toEqual([
      'OK',
      '1',
      expect.stringContaining('structuredClone'),
    ]);
    expect(seen.at(-1)?.data).toBe(`t${i}`);
    seen.at(-1)?.close();
    await client.closed;
  }
}, 120_000);
