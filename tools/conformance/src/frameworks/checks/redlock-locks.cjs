// Redlock on several resources with default settings. A failed check throws, which exits with code 1.
const assert = require('node:assert/strict');
const { Redis } = require('ioredis');
const Redlock = require('redlock');

async function main() {
  const redis = new Redis(process.env.REDIS_URL);
  const redlock = new Redlock([redis]);

  const lock = await redlock.lock(['a', 'b'], 60_000);
  await assert.rejects(redlock.lock('b', 60_000), { name: 'LockError' });
  console.info('ok: a lock on several resources excludes others');

  await (await lock.extend(120_000)).unlock();
  await (await redlock.lock('b', 60_000)).unlock();
  console.info('ok: a lock is extended and released');

  redis.disconnect();
}

void main();
