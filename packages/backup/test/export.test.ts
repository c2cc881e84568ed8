import { Buffer } from 'node:buffer';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';

import { parseInfo } from '@undermoon/resp';
import { probeEngine } from '@undermoon/runtime/node';
import { describe, expect, it, onTestFinished } from 'vitest';

import { openArchive } from '../src/archive/archive.ts';
import { planRestore } from '../src/archive/plan-restore.ts';
import { exportBackup } from '../src/index.ts';
import { extractKeys } from '../src/restore/extract.ts';
import { withReplay } from '../src/restore/replay.ts';
import { loadExport, recordArchive, replaceTime } from './recorded-archive.ts';

const SHARD = { snapshot: ['SET a 1'], log: ['INCR a'] };
const DAY_MS = 86_400_000;

function failure(code: string, text: string): object {
  return { code, message: expect.stringContaining(text) as unknown };
}

describe('exportBackup', { timeout: 120_000 }, () => {
  it('takes each slot from one shard, and keeps unfinished moves', async () => {
    // "a" is in slot 15495, and "b" in slot 3300.
    const options = await recordArchive([
      { slots: [[0, 8191]], log: ['MSET a stray b 1', 'RPUSH undermoon:moving:1:{b} job'] },
      { slots: [[8192, 16_383]], snapshot: ['MSET a 2 b stray undermoon:db:2:a{a} 3'] },
    ]);
    const warnings: string[] = [];
    expect(
      await exportBackup({ ...options, onWarning: (text) => warnings.push(text) }),
    ).toMatchObject({ keys: 4 });
    expect(warnings.join()).toMatch(/undermoon:moving:1.*included unchanged/);
    expect(await (await loadExport(options)).mget('a', 'b')).toEqual(['2', '1']);
    expect(await exportBackup({ ...options, match: 'a*' })).toMatchObject({ keys: 2 });
  });

  it('gives keys their remaining TTL, unless they had expired already', async () => {
    const time = Date.now() - 2 * DAY_MS;
    const edit = (bytes: Buffer): Buffer =>
      replaceTime(4e12, time + DAY_MS)(replaceTime(5e12, time)(bytes));
    const options = await recordArchive(
      [{ log: ['SET a 1 PXAT 4000000000000', 'SET b 1 PXAT 5000000000000'], edit }],
      { time },
    );
    const before = Date.now();
    expect(await exportBackup({ ...options, ttl: 'remaining' })).toMatchObject({
      keys: 1,
      expiredKeys: 0,
    });
    const start = (await (await loadExport(options)).pexpiretime('a')) - DAY_MS;
    expect(start).toBeGreaterThanOrEqual(before);
    expect(start).toBeLessThanOrEqual(Date.now());
  });

  it('names a missing, truncated or altered object, and keeps the previous file', async () => {
    const options = await recordArchive([SHARD]);
    writeFileSync(options.file, 'previous');
    const archive = await openArchive({ location: options.location, key: options.key });
    for (const folder of ['snapshots/', 'logs/']) {
      const name = (await archive.list(folder)).at(-1)!;
      const file = path.join(options.location, name);
      const bytes = readFileSync(file);
      for (const damaged of [
        bytes.subarray(0, -1),
        bytes.with(bytes.length - 1, bytes.at(-1)! ^ 1),
      ]) {
        writeFileSync(file, damaged);
        await expect(exportBackup(options)).rejects.toMatchObject(failure('DAMAGED', name));
      }
      rmSync(file);
      await expect(exportBackup(options)).rejects.toMatchObject(
        failure('DAMAGED', path.dirname(name)),
      );
      writeFileSync(file, bytes);
    }
    await expect(exportBackup({ ...options, key: '0'.repeat(64) })).rejects.toMatchObject(
      failure('WRONG_KEY', 'key'),
    );
    const stop = new AbortController();
    const aborted = exportBackup({
      ...options,
      signal: stop.signal,
      onProgress: ({ doneBytes }) => void (doneBytes > 0 && stop.abort()),
    });
    await expect(aborted).rejects.toMatchObject(failure('INTERRUPTED', 'aborted'));
    expect(readdirSync(options.tempDir)).toEqual(['dump.rdb']);
    expect(readFileSync(options.file, 'utf8')).toBe('previous');
  });

  it.for([
    ['INCR', 'NOPE', 'rejected 1 of the commands'],
    ['ctime', 'CTIME', 'stopped during the replay'],
  ] as const)('fails if the server cannot replay %s', async ([from, to, message]) => {
    const edit = (bytes: Buffer): Buffer =>
      Buffer.from(bytes.toString('latin1').replace(from, to), 'latin1');
    await expect(exportBackup(await recordArchive([{ ...SHARD, edit }]))).rejects.toMatchObject(
      failure('REPLAY', message),
    );
  });

  it('refuses compressed values and an unsuitable server', async () => {
    const options = await recordArchive([SHARD], {
      version: '99.0.0',
      settings: { compression_strategy: 'allow_all' },
    });
    await expect(exportBackup(options)).rejects.toMatchObject(failure('REFUSED', 'options.raw'));
    await expect(exportBackup({ ...options, raw: true })).rejects.toMatchObject(
      failure('REPLAY', '99.0.0 or later'),
    );
    await expect(exportBackup({ ...options, raw: true, engine: '/missing' })).rejects.toMatchObject(
      failure('REPLAY', '/missing is not'),
    );
  });

  it.skipIf(!existsSync('/dev/full'))('names the file if the disk is full', async () => {
    const options = await recordArchive([
      { snapshot: ['SET a 1', ['SET', 'b', randomBytes(10 << 20)]] },
    ]);
    const archive = await openArchive(options, ['engine', 'tempDir', 'file']);
    const plan = await planRestore(archive, {});
    for (const match of ['a', 'b']) {
      const work = extractKeys(
        archive,
        plan,
        { file: '/dev/full', isForImport: true },
        { ...options, match },
      );
      await expect(work).rejects.toMatchObject(failure('FILE', '/dev/full: ENOSPC'));
    }
  });

  it('gives other local users no access', async () => {
    const options = await recordArchive([SHARD]);
    const archive = await openArchive(options, ['engine', 'tempDir', 'file']);
    const history = await archive.findHistory((await archive.listTimelines())[0]!, 0);
    await withReplay(archive, history, options, async (server) => {
      const info = parseInfo(await server.call('INFO'));
      expect(info.get('tcp_port')).toBe('0');
      expect(statSync(path.dirname(server.socketPath)).mode & 0o777).toBe(0o700);
      const intruder = net.connect(Number(info.get('master_port')), '127.0.0.1');
      intruder.write('PSYNC ? -1\r\n');
      expect(await intruder.toArray()).toEqual([]);
    });
  });

  it('uses a sidecar for one operation at a time', async () => {
    const {
      engine,
      tempDir: scratch,
      ...options
    } = await recordArchive([
      { ...SHARD, slots: [[0, 8191]] },
      { ...SHARD, slots: [[8192, 16_383]] },
    ]);
    const args = ['--port', '0', '--unixsocket', 'scratch.sock', '--save', ''];
    const sidecar = spawn(engine, args, {
      argv0: (await probeEngine(engine))!.argv0,
      cwd: scratch,
      stdio: 'ignore',
    });
    const closed = once(sidecar, 'close');
    onTestFinished(async () => {
      sidecar.kill('SIGKILL');
      await closed;
    });
    expect(await exportBackup({ ...options, scratch })).toMatchObject({ keys: 1 });
    const archive = await openArchive(options, ['file']);
    const history = await archive.findHistory((await archive.listTimelines())[0]!, 0);
    await withReplay(archive, history, { scratch }, () =>
      expect(exportBackup({ ...options, scratch })).rejects.toMatchObject(
        failure('REPLAY', 'is in use'),
      ),
    );
  });
});
