// The proxy is never less protected than its upstream.
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createProxyServer, type ProxyServerOptions } from '../../src/index.ts';
import { useClient, useProxy, useRedis } from './helpers.ts';

const useProtectedRedis = () =>
  useRedis({ requirepass: 'secret', args: ['--user', 'app', 'on', '>token', '~*', '&*', '+@all'] });

test.each([
  { url: ':secret@', options: {}, login: ['secret'], wrong: ['app', 'token'] },
  { url: 'app:token@', options: {}, login: ['app', 'token'], wrong: ['token'] },
  { url: '', options: { backendPassword: 'secret' }, login: ['secret'], wrong: [''] },
  {
    url: '',
    options: { backendUsername: 'app', backendPassword: 'token', threads: 2 },
    login: ['app', 'token'],
    wrong: ['default', ''],
  },
  { url: ':secret@', options: { password: 'own' }, login: ['own'], wrong: ['secret'] },
])('requires the login $login with "$url" and $options', async ({ url, options, login, wrong }) => {
  const redis = await useProtectedRedis();
  const proxy = await useProxy({ upstream: `redis://${url}${redis.address}`, ...options });
  expect(proxy.requiresLogin).toBe(true);
  // One client for each thread.
  for (const send of [await useClient(proxy), await useClient(proxy)]) {
    expect(await send('FLUSHALL')).toMatch(/^-NOAUTH/);
    expect(await send('AUTH', ...wrong)).toMatch(/^-WRONGPASS/);
    expect(await send('AUTH', ...login)).toBe('OK');
    expect(await send('SET', 'a', '1')).toBe('OK');
    await send('RESET');
    expect(await send('GET', 'a')).toMatch(/^-NOAUTH/);
  }
});

test.each([
  ['app', 'token'],
  ['default', 'secret'],
])('does not let the upstream user %s open the proxy', async (user, password) => {
  const redis = await useProtectedRedis();
  const send = await useClient(
    await useProxy({ upstream: `redis://${user}:${password}@${redis.address}` }),
  );
  await send('AUTH', user, password);
  expect(await send('ACL', 'SETUSER', 'default', 'nopass')).toMatch(/^-NOPERM .*own password/);
  await send('RESET');
  expect(await send('GET', 'a')).toMatch(/^-NOAUTH/);
});

test('serves anyone with protected mode off', async () => {
  const upstream = `redis://:secret@${(await useProtectedRedis()).address}`;
  const send = await useClient(await useProxy({ upstream, protectedMode: false }));
  expect(await send('SET', 'a', '1')).toBe('OK');
});

test.each<ProxyServerOptions>([
  { upstream: 'redis://a', upstreamCredentials: () => ({ password: 'token' }) },
  { upstream: 'redis://a,redis://:secret@b' },
  { upstream: 'redis://:secret@a,redis://:other@b' },
  { upstream: 'rediss://a', tls: { clientCertFile: 'a.crt', clientKeyFile: 'a.key' } },
])('refuses to start if clients cannot share the login: %j', (options) => {
  expect(() => createProxyServer(options)).toThrow(/protected upstream.* Set password/);
});

test('counts what a stranger sends instead of writing it all to the audit log', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'audit-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, 'audit.log');
  const upstream = `redis://:secret@${(await useProtectedRedis()).address}`;
  const proxy = await useProxy({
    upstream,
    plugins: [{ use: 'audit-log', path, args: true }],
  });
  const long = 'x'.repeat(1000);
  for (let i = 0; i < 50; i++) {
    const stranger = await useClient(proxy);
    await stranger('DEL', long, long, long);
  }
  const send = await useClient(proxy);
  await send('AUTH', long, 'guess');
  await send('AUTH', 'secret');
  await send('DEL', 'a');
  await proxy.close({ drainTimeoutMs: 0 });
  const log = await readFile(path, 'utf8');
  expect(log.length).toBeLessThan(20_000);
  expect(log).toContain('"reason":"login"');
  expect(log).toContain('"command":"del","keys":["a"]');
  expect(log).toMatch(/"reason":"unauthenticated","suppressed":30}/);
});
