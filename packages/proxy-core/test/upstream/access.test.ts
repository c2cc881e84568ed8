// How the proxy logs in to an upstream, and who may read its reports.
import { type Clock, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { createTestTls, findOpenssl, freePort } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { useClient, useProxy, useRedis } from './helpers.ts';

const PATIENT = { timeout: 30_000 };

test('renews the login of open connections on all threads, without a temporary directory', async () => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  for (const user of ['old', 'new'])
    await direct('ACL', 'SETUSER', user, 'on', `>${user}`, '~*', '&*', '+@all');
  if (process.platform === 'linux') vi.stubEnv('TMPDIR', '/nonexistent');
  onTestFinished(() => void vi.unstubAllEnvs());
  let user = 'old';
  const proxy = await useProxy({
    upstream: new URL(`valkey://${redis.address}`),
    upstreamCredentials: () => ({ username: user, password: user, expiresAt: 0 }),
    protectedMode: false,
    threads: 2,
  });
  expect(proxy.stats().threads).toHaveLength(2);
  const connectPair = async () => [await useClient(proxy), await useClient(proxy)];
  const [subscribers, watchers] = [await connectPair(), await connectPair()];
  for (const send of subscribers) await send('SUBSCRIBE', 'news');
  for (const send of watchers) {
    await send('GET', 'key');
    await send('WATCH', 'key');
  }
  const worker = await useClient(proxy);
  const popped = worker('BLPOP', 'jobs', '0');
  await expect.poll(() => direct('CLIENT', 'LIST'), PATIENT).toContain('cmd=blpop');

  user = 'new';
  await expect
    .poll(() => direct('CLIENT', 'LIST'), PATIENT)
    .not.toMatch(/cmd=(get|watch|subscribe|ping) user=old/);
  await direct('RPUSH', 'jobs', 'job');
  expect(await popped).toEqual(['jobs', 'job']);
  await expect.poll(() => direct('CLIENT', 'LIST'), PATIENT).not.toContain('cmd=blpop');
  await direct('ACL', 'DELUSER', 'old');
  await direct('PUBLISH', 'news', 'text');
  for (const send of subscribers) expect(await send.next()).toEqual(['message', 'news', 'text']);
  for (const send of watchers) {
    await send('MULTI');
    await send('GET', 'key');
    expect(await send('EXEC')).toEqual([null]);
    expect(await send('BLPOP', 'jobs', '0.001')).toBeNull();
  }
  expect(proxy.stats().pubsub.linksLostTotal).toBe(0);
});

test('does not renew the login of a connection that is logged in as a mirror', async () => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  for (const user of ['old', 'new'])
    await direct('ACL', 'SETUSER', user, 'on', `>${user}`, '~*', '&*', '+@all');
  let user = 'old';
  const proxy = await useProxy({
    upstream: `redis://${redis.address}`,
    upstreamCredentials: () => ({ username: user, password: user, expiresAt: 0 }),
    upstreamScriptUsers: true,
    authenticate: () => ({ rules: '~app +@all' }),
  });
  const clients = [await useClient(proxy), await useClient(proxy)];
  const steal = ['EVAL', "return redis.call('get', 'other')", '1', 'app'];
  for (const send of clients) await send('AUTH', 'any');
  await clients[0]!('GET', 'app');
  await clients[1]!('WATCH', 'app');
  for (const send of clients) await send(...steal);

  user = 'new';
  await expect.poll(() => direct('CLIENT', 'LIST'), PATIENT).toMatch(/cmd=hello user=new/);
  for (const send of clients) expect(await send(...steal)).toMatch(/can't access|no permissions/i);
});

test.each([
  '+@all -@dangerous -incr +info +keys +@admin',
  '-@all +@connection +@scripting +@admin +info +acl|whoami +set +keys +dbsize',
])('a mirror has no more rights than the upstream login %s', async (rules) => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  await direct('ACL', 'SETUSER', 'app', 'on', '>pw', '~*', 'resetchannels', ...rules.split(' '));
  const options = { upstream: `redis://app:pw@${redis.address}`, upstreamScriptUsers: true };
  const send = await useClient(await useProxy({ ...options, password: 'own', databases: 3 }));
  const run = (...args: string[]) => send('EVAL', 'return redis.call(unpack(ARGV))', '0', ...args);
  await send('AUTH', 'own');
  await send('SELECT', '1');
  expect(await run('SET', 'key', '1')).toBe('OK');
  expect(await run('KEYS', '*')).toEqual(['key']);
  for (const args of [['FLUSHDB'], ['INCR', 'key'], ['PUBLISH', 'news', 'text']])
    expect(await run(...args)).toMatch(/can't run|no permissions/i);
  expect(await direct('CLIENT', 'LIST')).toContain('user=undermoon-mirror:');
  expect(await send('INCR', 'key')).toMatch(/^-NOPERM/);

  await send('HELLO', '3');
  expect(await run('KEYS', '*')).toEqual(['key']);

  await direct('ACL', 'SETUSER', 'app', 'resetkeys', '~app:*');
  await send('SELECT', '2');
  expect(await run('SET', 'key', '1')).toMatch(/needs an upstream login with access to all keys/);
});

test('lists the missing permissions without running a command', async () => {
  const shards = await Promise.all([useRedis(), useRedis()]);
  const [first, second] = await Promise.all([useClient(shards[0]), useClient(shards[1])]);
  await first(...'ACL SETUSER app on >pw ~app:* resetchannels +@all -@dangerous'.split(' '));
  await second(...'ACL SETUSER app on >pw ~* &* +@all -multi'.split(' '));
  const warn = vi.fn<(fields: Record<string, unknown>) => void>();
  const upstream = shards.map(({ address }) => `redis://app:pw@${address}`);
  await useProxy({ upstream, logger: { ...silentLogger, warn } });
  expect(new Set(warn.mock.calls.flatMap(([{ fix }]) => fix ?? []))).toEqual(
    new Set([
      'ACL SETUSER app +info +client|unblock ~undermoon:* allchannels +slowlog|get +restore',
      'ACL SETUSER app +multi',
    ]),
  );
  for (const send of [first, second])
    expect(await send('INFO', 'commandstats')).not.toMatch(/script.load:calls=[1-9]/);
});

test.skipIf(findOpenssl() === null)(
  'presents only a certificate that is valid for clients',
  async () => {
    await using authority = await createTestTls();
    const port = await freePort();
    const direct = await useClient(await useRedis({ args: await authority.redisArguments(port) }));
    const { certFile, keyFile } = await authority.issue('server', { usages: 'serverAuth' });
    const client = await authority.issue('client', { usages: 'clientAuth' });
    const tls = { certFile, keyFile, caFile: authority.caFile, mode: 'allow' } as const;
    const write = async (more = {}) => {
      const proxy = await useProxy({
        upstream: `rediss://127.0.0.1:${port}`,
        tls: { ...tls, ...more },
        protectedMode: false,
      });
      return (await useClient(proxy))('SET', 'key', '1');
    };
    await direct('CONFIG', 'SET', 'tls-auth-clients', 'optional');
    expect(await write()).toBe('OK');
    await direct('CONFIG', 'SET', 'tls-auth-clients', 'yes');
    await expect(write()).rejects.toMatchObject({ code: 'UPSTREAM_UNAVAILABLE' });
    expect(await write({ clientCertFile: client.certFile, clientKeyFile: client.keyFile })).toBe(
      'OK',
    );
  },
);

test('reports key names only to users who may read all keys', async () => {
  const redis = await useRedis();
  const proxy = await useProxy({
    upstream: `redis://${redis.address}/3`,
    password: 'secret',
    authenticate: () => ({ user: 'tenant', keyPrefix: 'tenant:', rules: '+@all ~*' }),
  });
  const [admin, send] = [await useClient(proxy), await useClient(proxy)];
  expect(await send('UMCTL', 'REPORT')).toMatch(/^-NOAUTH/);
  await admin('AUTH', 'secret');
  await admin('SELECT', '3');
  await admin('SET', 'canary', '1');
  expect(await admin('UMCTL', 'KEYSTATS', 'SCAN', '1000')).toMatch(/big_keys.*canary/);
  expect(await admin('UMCTL', 'SLOWLOG', 'RESET')).toMatch(/^-ERR unknown command/);
  await admin(...'ACL SETUSER narrow on >pw ~app:* +@all'.split(' '));
  await admin(...'ACL SETUSER app on >pw ~* +@all -@admin'.split(' '));
  for (const user of ['narrow', 'app', 'tenant']) {
    expect(await send('AUTH', user, 'pw')).toBe('OK');
    expect(await send('UMCTL', 'KEYSTATS')).toMatch(/^-NOPERM/);
    expect(await send('UMCTL', 'SLOWLOG', 'ENTRIES')).toMatch(/^-NOPERM/);
  }
  await admin('MULTI');
  await admin('UMCTL', 'REPORT');
  expect(await admin('EXEC')).toEqual([expect.stringContaining('"cluster":"upstream"')]);
});

test('uses one connection for all reports, and closes it with the proxy', async () => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  // Without this, the proxy would also send INFO to check the address.
  const after: Clock['after'] = (ms, callback) =>
    ms === 2000 ? () => undefined : systemClock.after(ms, callback);
  const proxy = await useProxy({
    upstream: `redis://${redis.address}`,
    clock: { ...systemClock, after },
  });
  const send = await useClient(proxy);
  const listReportConnections = async () =>
    String(await direct('CLIENT', 'LIST')).match(/^id=\d+(?= .* cmd=info )/gm);
  await send('UMCTL', 'REPORT');
  const first = await listReportConnections();
  expect(first).toHaveLength(1);
  expect(await send('UMCTL', 'REPORT')).toContain('"state":"ok"');
  expect(await listReportConnections()).toEqual(first);
  await proxy.close({ drainTimeoutMs: 0 });
  await expect.poll(listReportConnections).toBeNull();
});
