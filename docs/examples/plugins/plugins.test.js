import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createProxyServer } from '@undermoon/proxy-core';
import { Redis } from 'ioredis';
import { mirror } from './mirror.js';
import { readThrough } from './read-through.js';

const { REDIS_URL = 'redis://127.0.0.1:6379', MIRROR_URL = 'redis://127.0.0.1:6378' } = process.env;

/** Starts a proxy with a client for each of the tenants "example-a" and "example-b". */
async function start(t, plugin) {
  const proxy = await createProxyServer({
    address: '127.0.0.1:0',
    upstream: REDIS_URL,
    upstreamScriptUsers: true,
    authenticate: ({ username }) => ({ keyPrefix: `example-${username}:` }),
    plugins: [plugin.use ? plugin : { ...plugin, timeoutMs: 60_000 }],
  }).listen();
  const [a, b] = ['a', 'b'].map((username) => new Redis(proxy.url, { username, password: 'pw' }));
  t.after(() => {
    for (const client of [a, b]) client.disconnect();
    return proxy.close();
  });
  for (const client of [a, b]) await client.del('user:1');
  return { a, b };
}

test('loads a value once for each tenant, until it is deleted', async (t) => {
  let loads = 0;
  const load = (key, { keyPrefix }) => (key === 'user:1' ? `${keyPrefix}${++loads}` : null);
  const { a, b } = await start(t, readThrough({ prefix: 'user:', load }));
  assert.equal(await a.get('user:1'), 'example-a:1');
  assert.equal(await b.get('user:1'), 'example-b:2');
  assert.equal(await a.get('user:1'), 'example-a:1');
  await a.del('user:1');
  assert.deepEqual(await a.multi().get('user:1').exec(), [[null, 'example-a:3']]);
  assert.equal(await a.get('user:none'), null);
  assert.equal(await a.exists('user:none'), 0);
});

test('does not cache a value that was invalidated while it loaded', async (t) => {
  const direct = new Redis(REDIS_URL);
  t.after(() => direct.disconnect());
  const load = () => direct.del('example-a:user:1').then(() => 'stale');
  const { a } = await start(t, readThrough({ prefix: 'user:', load }));
  assert.equal(await a.get('user:1'), 'stale');
  assert.equal(await a.exists('user:1'), 0);
});

test('releases the lease if the load fails', async (t) => {
  const load = () => Promise.reject(new Error('the database is down'));
  const { a } = await start(t, readThrough({ prefix: 'user:', load }));
  await assert.rejects(a.get('user:1'), /failed in intercept/);
  assert.equal(await a.exists('user:1'), 0);
});

test('mirrors writes', async (t) => {
  const target = new Redis(MIRROR_URL);
  const options = { address: '127.0.0.1:0', upstream: REDIS_URL, plugins: [mirror(target)] };
  const proxy = await createProxyServer(options).listen();
  const client = new Redis(`redis://${proxy.address}`);
  t.after(() => Promise.all([client.disconnect(), target.disconnect(), proxy.close()]));
  const key = `example:${crypto.randomUUID()}`;
  await client.xgroup('CREATE', key, 'group', '$', 'MKSTREAM');
  assert.equal(await target.type(key), 'stream');
  await client.del(key);
  assert.equal(await target.exists(key), 0);
});
