// asynq's own tests of its scripts, as a restricted user. A failed check exits with code 1.
const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const { Redis } = require('ioredis');

// The tests empty the database. Some of them list its keys, read INFO or name their own lock keys.
const RULES = '~asynq:* ~unique_key_* &asynq:* +@all -@dangerous +flushdb +keys +info';

async function main() {
  const { host, pathname } = new URL(process.env.REDIS_URL);
  const redis = new Redis(process.env.REDIS_URL);
  await redis.acl('SETUSER', 'app', 'on', '>secret', ...RULES.split(' '));
  // Tests that do not log in must fail.
  await redis.acl('SETUSER', 'default', '-@all');
  redis.disconnect();

  const args = ['-test.v', '-redis_addr', host, '-redis_db', pathname.slice(1), 'app', 'secret'];
  const { status, stdout, stderr } = spawnSync(process.env.ASYNQ_TESTS, args, { encoding: 'utf8' });
  assert.equal(status, 0, `${stdout}${stderr}`.replaceAll(/^(?:=== RUN| *--- PASS).*\n/gm, ''));
  console.info(`ok: ${stdout.match(/^--- PASS/gm).length} tests`);
}

void main();
