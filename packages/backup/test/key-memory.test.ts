import path from 'node:path';

import { startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { estimateEntry } from '../src/import/key-memory.ts';
import { readContents } from '../src/import/rdb-contents.ts';

it('estimates the memory of an RDB file, and errs on the high side', async () => {
  await using server = await startRedis();
  const client = new Redis(`redis://${server.address}`);
  onTestFinished(() => client.disconnect());
  const fetchUsed = async (): Promise<number> =>
    Number(/used_memory:(\d+)/.exec(await client.info('memory'))![1]);
  for (const args of [
    "'SET', 'key:' .. i, 'value', 'EX', 1000",
    "'SETRANGE', i, 520, 'x'",
    "'HSET', i % 2000, i, 'value'",
    "'HSET', 'hash', i, 'value'",
    "'SADD', 'set', 'member' .. i",
    "'ZADD', i % 10, i, i",
    "'ZADD', i, 1, string.rep('x', 70)",
    "'RPUSH', 'list', string.rep('x', 100)",
    "'RPUSH', i, 'item'",
    "'XADD', i % 5, '*', 'field', string.rep('x', 100)",
  ]) {
    await client.eval(`for i = 1, 15000 do redis.call(${args}) end`, 0);
    await client.save();
    let estimate = 0;
    await readContents(path.join(server.dataDir, 'dump.rdb'), {
      onKey: ({ entry }) => (estimate += estimateEntry(entry, new Map())),
    });
    const usedBytes = await fetchUsed();
    await client.flushall('SYNC');
    const ratio = estimate / (usedBytes - (await fetchUsed()));
    expect.soft(ratio, args).toBeGreaterThan(0.9);
    expect.soft(ratio, args).toBeLessThan(5);
  }
});
