import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

import { isWholeAof, listRdbFiles } from './rdb-directory.ts';

const RDB = 'REDIS0011';

function createDirectory(files: Record<string, string>): string {
  const root = mkdtempSync(join(tmpdir(), 'undermoon-rdb-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  return root;
}

it('lists the RDB files of a directory whose other files have no data', async () => {
  const others = { 'redis.log': 'Redis', 'a.rdb.sha256': '00', '._a.rdb': '', 'logs/old': '' };
  const root = createDirectory({ 'a.rdb': RDB, 'B.RDB': RDB, ...others });
  expect(await listRdbFiles(root)).toEqual([join(root, 'B.RDB'), join(root, 'a.rdb')]);
});

it.each([
  ['appendonly.aof', '*1', 'append-only file'],
  ['appendonlydir/appendonly.aof.1.incr.aof', '*1', 'append-only file'],
  ['log/writes.1.base.rdb', RDB, 'append-only file'],
  ['shard2.rdb.gz', '', 'but not shard2.rdb.gz'],
  ['7001/dump.rdb', RDB, 'but not 7001/dump.rdb'],
  ['shard2.snapshot', 'VALKEY080', 'but not shard2.snapshot'],
])('rejects a directory that also has %s', async (name, text, message) => {
  const root = createDirectory({ 'dump.rdb': RDB, [name]: text });
  await expect(listRdbFiles(root)).rejects.toThrow(message);
});

it.each([
  [{ 'a.aof.1.incr.aof': '' }, true],
  [{ 'a.aof.1.incr.aof': '', 'a.aof.2.incr.aof': '*1' }, false],
  [{}, false],
])(
  'judges whether a base with the parts %j is a whole append-only file',
  async (parts, isWhole) => {
    const root = createDirectory({ 'a.aof.1.base.rdb': RDB, ...parts });
    expect(await isWholeAof(join(root, 'a.aof.1.base.rdb'))).toBe(isWhole);
  },
);
