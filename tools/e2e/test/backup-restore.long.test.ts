import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, truncateSync } from 'node:fs';
import path from 'node:path';

import { changeSettings, deleteUser, setUser } from '@undermoon/admin';
import { initBackup, restoreBackup, takeSnapshot, type RestoreOptions } from '@undermoon/backup';
import { startCluster, type LocalCluster } from '@undermoon/local-cluster';
import { findRedis8, findValkey } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';

const LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

function connect(cluster: LocalCluster, db = 0, onFinished = onTestFinished): Redis {
  const client = new Redis(cluster.url, { ...cluster.clientOptions, db });
  onFinished(() => client.disconnect());
  return client.on('error', () => undefined);
}

async function backUp(
  cluster: LocalCluster,
): Promise<RestoreOptions & { location: string; tempDir: string }> {
  const [location, tempDir] = [
    path.join(cluster.directory, 'archive'),
    path.join(cluster.directory, 'tmp'),
  ];
  const options = {
    ...cluster.adminOptions,
    cluster: cluster.name,
    location,
    key: randomBytes(32).toString('hex'),
  };
  await initBackup(options);
  await takeSnapshot(options);
  mkdirSync(tempDir);
  return { ...options, tempDir, engine: cluster.engine.file };
}

describe('restoreBackup', { timeout: 300_000 }, () => {
  it('restores keys, settings and users with TLS', async () => {
    await using cluster = await startCluster({ preset: 'test', secure: true });
    const admin = { ...cluster.adminOptions, cluster: cluster.name };
    const [db0, db1] = [connect(cluster), connect(cluster, 1)];
    await changeSettings({
      ...admin,
      settings: { compression_strategy: 'allow_all', 'hash-max-listpack-entries': '7' },
    });
    const { user } = await setUser({
      ...admin,
      user: 'app',
      rules: ['on', '>secret', '~cart:*', '+get', '(~x +set)'],
      maxConnections: 5,
    });
    const text = 'compressible'.repeat(100);
    await db0.mset('cart:1', text, 'cart:2', 'old', 'other', 'old');
    await db1.rpush('cart:3', randomBytes(2 << 20));
    await db1.set('ttl', '', 'PXAT', 4e12);
    await db0.function('LOAD', LIBRARY);
    const options = await backUp(cluster);
    const beforeReplay = { ...options, onProgress: () => expect.unreachable() };
    await expect(restoreBackup(beforeReplay)).rejects.toThrow('must be empty');

    await db0.del('cart:1', 'other');
    await db0.set('cart:2', 'new');
    expect(await restoreBackup({ ...options, match: 'cart:*', onConflict: 'skip' })).toMatchObject({
      keys: 1,
      skippedKeys: 2,
    });
    expect(await db0.mget('cart:1', 'cart:2', 'other')).toEqual([text, 'new', null]);

    await db0.flushall();
    await db0.function('FLUSH');
    await deleteUser({ ...admin, user: 'app' });
    await changeSettings({
      ...admin,
      settings: {
        compression_strategy: null,
        'hash-max-listpack-entries': null,
        backup_archive_id: null,
      },
    });
    await expect(restoreBackup(beforeReplay)).rejects.toThrow('compression_strategy');
    for (const [role, needed] of [
      ['backup', 'operate'],
      ['operate', 'admin'],
    ] as const) {
      const token = await cluster.brokerClient.createToken(role, { role, clusters: null });
      const weak = {
        ...beforeReplay,
        broker: cluster.brokerUrl,
        token,
        settings: true,
        users: needed === 'admin',
      };
      await expect(restoreBackup(weak)).rejects.toThrow(`needs the role ${needed}`);
    }
    expect(await restoreBackup({ ...options, settings: true, users: true })).toMatchObject({
      keys: 5,
      settings: ['compression_strategy', 'hash-max-listpack-entries'],
    });
    expect([
      await db0.get('cart:1'),
      await db1.llen('cart:3'),
      await db0.fcall('answer', 0),
    ]).toEqual([text, 1, 42]);
    expect(await db1.pexpiretime('ttl')).toBe(4e12);
    expect((await cluster.brokerClient.user(cluster.name, 'app')).user).toEqual(user);
  });

  it('can be repeated after an interruption, and writes nothing from a damaged archive', async () => {
    await using cluster = await startCluster({ preset: 'test' });
    const client = connect(cluster);
    await Promise.all(
      Array.from({ length: 300 }, (_, i) => client.set(`${i}`, randomBytes(10_000))),
    );
    const options = await backUp(cluster);
    await client.flushall();
    const stop = new AbortController();
    await expect(
      restoreBackup({
        ...options,
        signal: stop.signal,
        onProgress: ({ phase }) => void (phase === 'import' && stop.abort()),
      }),
    ).rejects.toThrow(/may be incomplete.*--on-conflict skip.*options\.at \d{4}-/);
    for (const phase of ['replay', 'import']) {
      const given = JSON.stringify({ ...options, broker: cluster.brokerUrl, onConflict: 'skip' });
      const script = `import { restoreBackup } from '@undermoon/backup';
        const onProgress = (p) => p.phase === '${phase}' && p.doneBytes > 1e6 && process.kill(process.pid, 'SIGKILL');
        await restoreBackup({ ...${given}, onProgress });`;
      const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
        cwd: import.meta.dirname,
        stdio: 'inherit',
      });
      expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);
      await expect.poll(() => readdirSync(options.tempDir), { timeout: 60_000 }).toEqual([]);
    }
    const { marks } = await restoreBackup({ ...options, onConflict: 'skip' });
    expect(await client.dbsize()).toBe(300);

    await client.flushall();
    const last = path.join(options.location, 'snapshots', marks.at(-1)!.timeline);
    truncateSync(path.join(last, readdirSync(last)[0]!), 100);
    await expect(restoreBackup(options)).rejects.toMatchObject({ code: 'DAMAGED' });
    expect([await client.dbsize(), readdirSync(options.tempDir)]).toEqual([0, []]);
  });

  // Concurrent, because each mostly waits for its TTLs.
  it.concurrent.for([
    ['Redis 8', findRedis8()],
    ['Valkey', findValkey()],
  ] as const)(
    'restores hashes whose fields have expired since, on %s',
    async ([, engine], context) => {
      if (engine === null) return context.skip();
      await using cluster = await startCluster({ preset: 'test', engine });
      const client = connect(cluster, 0, context.onTestFinished);
      await client.hset('some', 'kept', '1');
      for (const [key, value] of [
        ['some', '1'],
        ['all', '1'],
        ['large', 'x'.repeat(100)],
      ] as const)
        await client.call('HSETEX', key, 'EX', 15, 'FIELDS', 1, 'field', value);
      const options = await backUp(cluster);
      await context.expect
        .poll(() => client.hget('large', 'field'), { timeout: 60_000 })
        .toBeNull();
      await client.flushall();
      await restoreBackup(options);
      expect(await Promise.all(['some', 'all', 'large'].map((key) => client.hgetall(key)))).toEqual(
        [{ kept: '1' }, {}, {}],
      );
    },
  );
});
