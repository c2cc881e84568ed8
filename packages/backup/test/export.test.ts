import { Buffer } from 'node:buffer';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import net from 'node:net';
import path from 'node:path';

import { encodeCommand, parseInfo } from '@undermoon/resp';
import { probeEngine } from '@undermoon/runtime/node';
import { findEngine, findRedis8, startRedis } from '@undermoon/testkit';
import { describe, expect, it, onTestFinished, vi } from 'vitest';

import { openArchive } from '../src/archive/archive.ts';
import { exportBackup, verifyBackup } from '../src/index.ts';
import { extractKeys } from '../src/restore/extract.ts';
import { KeyCopier } from '../src/restore/key-copier.ts';
import { withReplay } from '../src/replay/replay.ts';
import { selectData } from '../src/restore/select-data.ts';
import {
  loadExport,
  recordArchive,
  recordShard,
  replaceTime,
  storeArchive,
} from './recorded-archive.ts';

const SHARD = { snapshot: ['SET a 1'], log: ['INCR a'] };
const DAY_MS = 86_400_000;
/** Its RPUSH fails on a replica. */
const DIVERGE = `redis.call('SET', KEYS[1], 'text')
  redis.set_repl(redis.REPL_NONE) redis.call('DEL', KEYS[1]) redis.set_repl(redis.REPL_ALL)
  redis.call('RPUSH', KEYS[1], 'item') redis.call('INCR', 'after')`;
const redis8 = findRedis8();

function replaceText(from: string, to: string): (bytes: Buffer) => Buffer {
  return (bytes) =>
    Buffer.from(
      bytes.toString('latin1').replace(from, () => to),
      'latin1',
    );
}

function failure(code: string, text: string): object {
  return { code, message: expect.stringContaining(text) as unknown };
}

describe('exportBackup', { timeout: 120_000 }, () => {
  it('names the search indexes that it leaves out', async () => {
    const options = await recordArchive([SHARD]);
    // The two numbers of TIME stand in for the names of indexes.
    const engine = path.join(path.dirname(options.file), 'engine');
    const script = `#!/bin/sh\nexec '${findEngine().path}' "$@" --rename-command TIME FT._LIST\n`;
    writeFileSync(engine, script, { mode: 0o755 });
    const { keys, leftOut } = await exportBackup({ ...options, engine });
    expect(keys).toBe(1);
    expect(leftOut[0]?.message).toMatch(/search index "\d+": create it .* FT\.CREATE/);
  });

  it('replaces a file only if it is forced, even one that appears during the replay', async () => {
    const options = await recordArchive([SHARD]);
    const onPlan = (): void => writeFileSync(options.file, 'foreign');
    for (const more of [{ onPlan }, {}])
      await expect(exportBackup({ ...options, ...more })).rejects.toThrow('options.force');
    expect(readFileSync(options.file, 'utf8')).toBe('foreign');
    expect(await exportBackup({ ...options, force: true })).toMatchObject({ keys: 1 });
  });

  it('takes each slot from one shard, and resolves unfinished moves', async () => {
    // "a" and the journal are in the upper half of the slots, and "b" in the lower one.
    const entry = encodeCommand(['element', 'q{b}', 'a', 'undermoon:moving:1:{b}', 'LEFT']);
    const forged = encodeCommand(['copy', 'a', 'a', 'b', '']);
    const options = await recordArchive([
      {
        slots: [[0, 8191]],
        log: ['MSET a stray b 1', 'RPUSH q{b} 2 3', 'RPUSH undermoon:moving:1:{b} 1'],
      },
      {
        slots: [[8192, 16_383]],
        snapshot: ['MSET a 2 b stray a{a} 3 undermoon:conflict:{a} kept'],
        log: [['HSET', 'undermoon:journal:{0}', entry, '1', forged, '1']],
      },
    ]);
    const warnings: string[] = [];
    expect(
      await exportBackup({ ...options, onWarning: (text) => warnings.push(text) }),
    ).toMatchObject({
      keys: 4,
      leftOut: [{ key: 'undermoon:journal:{0}' }, { key: 'undermoon:conflict:{a}' }],
    });
    expect(warnings).toEqual([
      expect.stringContaining('rolled back an unfinished move from "q{b}"'),
    ]);
    expect(readdirSync(options.tempDir)).toEqual(['dump.rdb']);
    const client = await loadExport(options);
    expect([await client.mget('a', 'b'), await client.dbsize()]).toEqual([['2', '1'], 4]);
    expect(await client.lrange('q{b}', 0, -1)).toEqual(['1', '2', '3']);
    expect(await exportBackup({ ...options, force: true, match: 'a*' })).toMatchObject({
      keys: 2,
      leftOut: [],
    });
    expect(
      await exportBackup({ ...options, force: true, match: 'undermoon:conflict:*' }),
    ).toMatchObject({
      keys: 1,
      leftOut: [],
    });
  });

  it('names the commands that a replica rejects, and restores the others', async () => {
    const filler: [string, ...string[]] = ['RPUSH', 'list', 'x'.repeat(300_000)];
    const diverge = (key: string): [string, ...string[]] => ['EVAL', DIVERGE, '1', key];
    const options = await recordArchive([
      {
        log: [
          filler,
          diverge('bad'),
          filler,
          filler,
          'SELECT 3',
          diverge('worse'),
          'SELECT 0',
          'INCR n',
          filler,
        ],
        edit: replaceText('INCR\r\n$1\r\nn', 'NOPE\r\n$1\r\nn'),
      },
    ]);
    const leftOut = [
      {
        database: 0,
        key: 'bad',
        command: 'RPUSH',
        message: expect.stringContaining('WRONGTYPE') as unknown,
      },
      { database: 3, key: 'worse', command: 'RPUSH' },
      { database: 0, key: 'n', command: 'NOPE' },
    ];
    expect(await exportBackup(options)).toMatchObject({ keys: 5, leftOut });
    const client = await loadExport(options);
    expect([await client.mget('bad', 'after'), await client.llen('list')]).toEqual([
      ['text', '1'],
      4,
    ]);
    expect(await exportBackup({ ...options, force: true, match: 'list' })).toMatchObject({
      // An unknown command may have written any key.
      leftOut: [{ key: null, command: 'NOPE' }],
    });
    const { location, key, engine } = options;
    expect(await verifyBackup({ location, key, engine, replay: true })).toMatchObject({ leftOut });
  });

  it('does not list the keys of a rejected command that has very many', async () => {
    const keys = Array.from({ length: 200_000 }, (_, i) => `${i}`);
    const { info, rdb } = await recordShard({ snapshot: ['SET bad text'] }, findEngine().path);
    const log = encodeCommand(['SUNIONSTORE', 'union', 'bad', ...keys]);
    const { keys: keyCount, leftOut } = await exportBackup(
      await storeArchive([{ info, rdb, log }]),
    );
    expect([keyCount, leftOut.length]).toEqual([1, 1]);
    expect(leftOut).toMatchObject([{ key: null, command: 'SUNIONSTORE' }]);
  });

  it('takes each database from the owner of its slot, under the number that clients use', async () => {
    // The slot of database 1 is in the upper half. Those of database 15 and of "b" are in the lower one.
    const options = await recordArchive([
      {
        slots: [[0, 8191]],
        snapshot: ['SELECT 1', 'MSET b leftover deleted 1'],
        log: ['SELECT 16', 'SET b 15'],
      },
      {
        slots: [[8192, 16_383]],
        snapshot: ['SELECT 1', 'SET b 1'],
        log: ['INCR b', 'SELECT 15', 'SET undermoon:commit 1'],
      },
    ]);
    expect(await exportBackup(options)).toMatchObject({ keys: 2, leftOut: [] });
    const client = await loadExport(options);
    const replies = await client.pipeline().select(1).get('b').select(15).get('b').exec();
    expect(replies?.map(([, reply]) => reply)).toEqual(['OK', '2', 'OK', '15']);
  });

  it('fails if the scratch server lacks a database', async () => {
    const options = await recordArchive([
      {
        log: ['SET a 0', 'SELECT 16', 'SET a 15'],
        edit: replaceText('SELECT\r\n$2\r\n16', 'SELECT\r\n$5\r\n20000'),
      },
    ]);
    await expect(exportBackup(options)).rejects.toThrow('has too few databases');
  });

  it.skipIf(redis8 === null)(
    'adds the entries of idempotent producers as the master did',
    async () => {
      const { info, rdb } = await recordShard({}, redis8!);
      const now = Date.now();
      // The master remembered the first ID, and had forgotten each of the others when it came again.
      const log = [
        'XADD s IDMP p 1 * f duplicate',
        ...[0, 1].flatMap((i) => [
          `XADD s IDMP p 2 ${now}-${2 * i} f v`,
          `XADD s IDMPAUTO p ${now}-${2 * i + 1} f v`,
        ]),
        `XIDMPRECORD s p 2 ${now}-3`,
      ].map((text) => encodeCommand(text.split(' ')));
      const options = await storeArchive([{ info, rdb, log: Buffer.concat(log) }], {
        engine: redis8!,
      });
      expect(await exportBackup(options)).toMatchObject({ leftOut: [] });
      const entries = await (await loadExport(options)).xrange('s', '-', '+');
      expect(entries.map(([id]) => id)).toEqual([0, 1, 2, 3].map((i) => `${now}-${i}`));
    },
  );

  it('leaves out only the value that is too large for an import', async () => {
    const set = (key: string, mib: number): [string, ...(string | Buffer)[]] => [
      'RPUSH',
      key,
      ...Array.from({ length: mib }, () => randomBytes(1 << 20)),
    ];
    const options = await recordArchive([
      { snapshot: [set('fits', 3), set('large', 6), 'SET a 1'] },
    ]);
    const archive = await openArchive(options, ['engine', 'tempDir', 'file']);
    const { marks, keys } = await selectData(archive, {});
    const mark = marks[0]!;
    const copier = new KeyCopier({ file: options.file, isForImport: true }, keys, {
      valueBytesMax: 4 << 20,
    });
    const history = await archive.findHistory(mark.timeline, mark.offset);
    await withReplay(archive, history, options, (server, rejections) =>
      copier.copy(server, mark, rejections),
    );
    expect(await copier.finish()).toMatchObject({ keys: 2, leftOut: [{ key: 'large' }] });
    expect(await (await loadExport(options)).llen('fits')).toBe(3);
  });

  it('gives keys their remaining TTL, unless they had expired already', async () => {
    const time = Date.now() - 2 * DAY_MS;
    const edit = (bytes: Buffer): Buffer =>
      replaceTime(4e12, time + DAY_MS)(replaceTime(5e12, time)(bytes));
    const options = await recordArchive(
      [{ log: ['SET a 1 PXAT 4000000000000', 'SET b 1 PXAT 5000000000000'], edit }],
      { time },
    );
    await expect(exportBackup(options)).rejects.toThrow(/2 keys .* expired.*options.ttl remaining/);
    const before = Date.now();
    expect(await exportBackup({ ...options, force: true, ttl: 'remaining' })).toMatchObject({
      keys: 1,
      expiredKeys: 1,
    });
    const start = (await (await loadExport(options)).pexpiretime('a')) - DAY_MS;
    expect(start).toBeGreaterThanOrEqual(before);
    expect(start).toBeLessThanOrEqual(Date.now());
  });

  it('includes the function libraries once, unless keys are selected', async () => {
    const library = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";
    const shard = { snapshot: [['FUNCTION', 'LOAD', library] as [string, ...string[]]] };
    const options = await recordArchive([
      { ...shard, slots: [[0, 8191]] },
      { ...shard, slots: [[8192, 16_383]] },
    ]);
    await exportBackup({ ...options, allowEmpty: true });
    expect(await (await loadExport(options)).fcall('answer', 0)).toBe(42);
    await exportBackup({ ...options, force: true, match: '*', allowEmpty: true });
    expect(await (await loadExport(options)).function('LIST')).toEqual([]);
  });

  it('finds a server in PATH, and names a path or sidecar that it cannot use', async () => {
    const { engine, ...options } = await recordArchive([SHARD]);
    const { tempDir } = options;
    vi.stubEnv('UNDERMOON_ENGINE', '');
    vi.stubEnv('PATH', tempDir);
    await expect(exportBackup(options)).rejects.toThrow('none in PATH');
    symlinkSync(engine, path.join(tempDir, 'redis-server'));
    expect(await exportBackup(options)).toMatchObject({ keys: 1 });
    vi.unstubAllEnvs();

    await expect(exportBackup({ ...options, file: tempDir })).rejects.toThrow('a regular file');
    await expect(exportBackup({ ...options, file: '/missing/a' })).rejects.toMatchObject(
      failure('FILE', '/missing'),
    );
    // Its data would be deleted, and any client could read the backup.
    await using _ = await startRedis({
      args: ['--unixsocket', path.join(tempDir, 'scratch.sock')],
    });
    await expect(exportBackup({ ...options, scratch: tempDir, force: true })).rejects.toThrow(
      'a TCP port',
    );
  });

  it('names a missing, truncated or altered object, and keeps the previous file', async () => {
    const options = { ...(await recordArchive([SHARD])), force: true };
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

  it('fails if the server cannot load the snapshot', async () => {
    const options = await recordArchive([{ ...SHARD, edit: replaceText('ctime', 'CTIME') }]);
    await expect(exportBackup(options)).rejects.toMatchObject(
      failure('REPLAY', 'stopped during the replay'),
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
    for (const match of ['a', 'b']) {
      const work = extractKeys(
        archive,
        await selectData(archive, { match }),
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
      expect(exportBackup({ ...options, scratch, force: true })).rejects.toMatchObject(
        failure('REPLAY', 'is in use'),
      ),
    );
  });
});
