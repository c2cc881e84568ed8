import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { after, before, test } from 'node:test';
import { Redis } from 'ioredis';
import { createToken, startGateway } from './gateway.js';

const secret = randomBytes(32);
const [acme, globex] = [randomUUID(), randomUUID()];
let gateway;

before(async () => {
  const upstream = process.env.REDIS_URL ?? 'redis://127.0.0.1:6379';
  gateway = await startGateway({ address: '127.0.0.1:0', upstream, secret });
});
after(() => gateway.close());

async function connect(t, tenant, role = 'writer') {
  const password = await createToken({ sub: 'alice', tenant, role }, secret);
  const redis = new Redis(gateway.url, { password });
  t.after(() => redis.disconnect());
  return redis;
}

test('gives each tenant its own keys, also in scripts', async (t) => {
  const [first, second] = [await connect(t, acme), await connect(t, globex)];
  await first.set('plan', 'gold');
  assert.deepEqual(await second.keys('*'), []);
  const script = "return redis.call('GET', 'plan')";
  assert.equal(await second.eval(script, 0), null);
  await second.flushall();
  assert.equal(await first.eval(script, 0), 'gold');
  await first.flushall();
});

test('applies the role in the token', async (t) => {
  const reader = await connect(t, acme, 'reader');
  assert.equal(await reader.get('missing'), null);
  await assert.rejects(reader.set('plan', 'free'), /NOPERM/);
});

test('rejects forged and expired tokens', async (t) => {
  const redis = await connect(t, acme);
  const claims = { sub: 'mallory', tenant: globex, role: 'writer' };
  await assert.rejects(redis.auth(await createToken(claims, randomBytes(32))), /WRONGPASS/);
  await assert.rejects(redis.auth(await createToken(claims, secret, '1 minute ago')), /WRONGPASS/);
});
