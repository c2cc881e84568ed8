import { writeFileSync } from 'node:fs';
import path from 'node:path';

import { startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import type { ConflictPolicy } from '../src/import/import-options.ts';
import { checkFiles } from '../src/import/rdb-files.ts';
import { RdbLoader, type Pass, type RdbImportReport } from '../src/import/rdb-loader.ts';
import { createTarget } from './create-target.ts';

/** Every way in which a key is written: in a batch, with SET and with RESTORE, from each encoding of a string. */
const FILL = `for i = 1, 300 do
  redis.call('MSET', 'text:' .. i, 'v' .. i, i - 150, -i ^ 3, string.rep('k', 40) .. i, string.rep('ab', 3 * i))
  redis.call('SET', 'expiring:' .. i, i, 'PXAT', string.format('%d', 4e12 + i))
  redis.call('HSET', 'hash:' .. i, 'field', string.rep('x', i))
end
redis.call('MSET', '', '', '\\255\\r\\n', '\\0\\255', 'large', string.rep('0123456789', 2e5))
redis.call('PEXPIREAT', 'hash:1', '4000000000000')`;
const KEY_COUNT = 1503;

async function startServer() {
  const server = await startRedis({ args: ['--enable-debug-command', 'yes'] });
  const client = new Redis(`redis://${server.address}`);
  onTestFinished(() => (client.disconnect(), server.stop()));
  return { server, client, file: path.join(server.dataDir, 'dump.rdb') };
}

async function startBoth() {
  const [source, copy] = await Promise.all([startServer(), startServer()]);
  await source.client.eval(FILL, 0);
  await source.client.save();
  const target = createTarget(copy.server.address);
  const load = async (
    onConflict: ConflictPolicy,
    pass: Pass = { mode: 'write' },
  ): Promise<RdbImportReport> => {
    const { signal } = new AbortController();
    const clock = { clockOffsetMs: 0, leadMs: 0 };
    const files = await checkFiles([source.file], {
      ...clock,
      signal,
      targetPlacement: target.placement,
    });
    const rest = { encodings: new Map(), duplicates: null, rejected: null };
    return new RdbLoader({ files, target, signal, clock, onConflict, ...rest }, pass).run();
  };
  return { source, copy: copy.client, load };
}

it('writes every key exactly, and none in a dry run', async () => {
  const { source, copy, load } = await startBoth();
  await load('fail', { mode: 'dry-run' });
  expect(await copy.dbsize()).toBe(0);
  for (const policy of ['fail', 'replace'] as const) {
    expect(await load(policy)).toMatchObject({ keys: KEY_COUNT, skippedKeys: 0 });
    expect(await copy.call('DEBUG', 'DIGEST')).toBe(await source.client.call('DEBUG', 'DIGEST'));
    const times = ['expiring:300', 'hash:1', 'hash:2'].map((key) => copy.pexpiretime(key));
    expect(await Promise.all(times)).toEqual([4e12 + 300, 4e12, -1]);
    await copy.multi().set('text:7', 'other', 'EX', 1000).set('hash:7', 'other').exec();
  }
  expect(await copy.info('commandstats')).toMatch(/cmdstat_msetnx/);
});

it("keeps a client's key, and writes the others of its batch", async () => {
  const { copy, load } = await startBoth();
  const own = ['expiring:7', 'hash:7', 'text:7'];
  await copy.mset(own.flatMap((key) => [key, 'own']));
  const skipped: string[] = [];
  const report = await load('skip', { mode: 'write', onUnwritten: ({ key }) => skipped.push(key) });
  expect(report).toMatchObject({ keys: KEY_COUNT - 3, skippedKeys: 3 });
  expect([skipped.toSorted(), await copy.dbsize()]).toEqual([own, KEY_COUNT]);
  expect(await copy.mget(own)).toEqual(['own', 'own', 'own']);

  await copy.multi().flushall().set('text:7', 'own').exec();
  await expect(load('fail')).rejects.toThrow(/"text:7".*BUSYKEY/);
  expect(await copy.get('text:7')).toBe('own');
});

it('names a key that a file has twice, or that the server refuses', async () => {
  const { source, copy, load } = await startBoth();
  const pair = '\0\u0001a\u0001b';
  writeFileSync(source.file, `REDIS0009${pair}${pair}\u00FF${'\0'.repeat(8)}`, 'latin1');
  await expect(load('fail')).rejects.toThrow(/"a".*BUSYKEY/);
  await copy.acl('SETUSER', 'default', 'resetkeys', '~undermoon:*');
  await expect(load('replace')).rejects.toThrow(/"a".*NOPERM/);
});
