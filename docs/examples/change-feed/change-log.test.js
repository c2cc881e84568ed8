import assert from 'node:assert/strict';
import { appendFile, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { logChanges } from './change-log.js';

const url = process.env.REDIS_URL ?? 'redis://127.0.0.1:6379';

test('logs each write once across a restart', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'change-feed-'));
  const path = join(folder, 'changes.jsonl');
  const redis = new Redis(url);
  t.after(async () => {
    await redis.del('feed:name', 'feed:count');
    redis.disconnect();
    await rm(folder, { recursive: true });
  });

  await redis.set('feed:name', 'Ada');
  for await (const { type } of logChanges(url, path)) {
    if (type === 'ready') await redis.incr('feed:count');
    if (type === 'write') break;
  }

  // The process crashed in the middle of a line, and clients kept writing.
  await appendFile(path, '{"type":"wri');
  await redis.multi().incr('feed:count').set('feed:name', 'Grace').exec();
  for await (const { type } of logChanges(url, path)) if (type === 'write') break;

  const lines = (await readFile(path, 'utf8')).trim().split('\n');
  const records = lines.map((line) => JSON.parse(line));
  assert.equal(records.filter(({ type }) => type === 'snapshot').length, 1);
  assert.equal(records.find(({ key }) => key === 'feed:name').value, 'Ada');
  const writes = records.filter(({ type }) => type === 'write');
  assert.deepEqual(
    writes.map(({ commands }) => commands.map(({ name, args }) => [name, ...args].join(' '))),
    [['INCR feed:count'], ['INCR feed:count', 'SET feed:name Grace']],
  );
});
