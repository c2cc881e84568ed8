import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  exportBackup,
  initBackup,
  runBackup,
  searchLog,
  takeSnapshot,
  verifyBackup,
  type LogEntry,
  type SearchOptions,
} from '@undermoon/backup';
import { startCluster } from '@undermoon/local-cluster';
import { createProxyServer } from '@undermoon/proxy-core';
import { freePorts, startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';

const WAIT = { timeoutMs: 120_000 };
const KEYS = Array.from({ length: 200 }, (_, i) => `k${i}`);

function connect(url: string): Redis {
  const client = new Redis(url).on('error', () => undefined);
  onTestFinished(() => client.disconnect());
  return client;
}

async function startArchivedCluster(archiverCount: number) {
  const directory = mkdtempSync(path.join(tmpdir(), 'backup-log-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const cluster = await startCluster({ preset: 'test', ...WAIT });
  onTestFinished(() => cluster.stop());
  const archive = { location: path.join(directory, 'archive'), key: '7'.repeat(64) };
  const options = { ...cluster.adminOptions, cluster: cluster.name, ...archive };
  await initBackup(options);
  const stop = new AbortController();
  const times = Array.from({ length: archiverCount }, () => 0);
  const running = times.map((_, i) =>
    runBackup({
      ...options,
      signal: stop.signal,
      markIntervalMs: 100,
      uploadIntervalMs: 300,
      onRestorable: (time) => (times[i] = time),
    }),
  );
  onTestFinished(async () => {
    stop.abort();
    await Promise.all(running);
  });
  async function waitForPoint(): Promise<void> {
    // The sampling for the first point may have begun before this call.
    for (let points = 0; points < 2; points++) {
      const since = Date.now();
      await until('a new point is stored', () => Math.min(...times) > since, WAIT);
    }
  }
  async function search(filter: Partial<SearchOptions>): Promise<LogEntry[]> {
    await waitForPoint();
    const entries = [];
    for await (const entry of searchLog({ ...archive, ...filter })) entries.push(entry);
    return entries;
  }
  async function countKeysBefore({ position: before }: LogEntry): Promise<number> {
    const file = path.join(directory, `${before}.rdb`);
    return (await exportBackup({ ...archive, before, file, touched: true })).keys;
  }
  await waitForPoint();
  return { cluster, archive, options, waitForPoint, search, countKeysBefore };
}

test(
  'finds every kind of deletion, and the position that undoes it',
  { timeout: 300_000 },
  async () => {
    const { cluster, archive, options, waitForPoint, search, countKeysBefore } =
      await startArchivedCluster(1);
    const client = connect(cluster.url);
    for (const database of [0, 5, 3]) {
      await client.select(database);
      await client.mset(KEYS.flatMap((key) => [key, 'value']));
    }
    await client.pipeline().del('k1').unlink('k2').exec();
    const deletions = await search({ command: 'del' });
    expect(
      deletions
        .map(({ command, database, keys }) => `${command} ${database} ${keys.join()}`)
        .toSorted(),
    ).toEqual(['DEL 3 k1', 'UNLINK 3 k2']);

    await takeSnapshot(options);
    await client.flushdb();
    await waitForPoint();
    await client.pipeline().select(0).flushdb().exec();
    await waitForPoint();
    await client.flushall();
    const flushes = await search({ command: 'flushall' });
    expect(flushes).toMatchObject([
      { command: 'FLUSHDB', database: 3 },
      { command: 'FLUSHDB', database: 0 },
      { command: 'FLUSHALL', database: null },
    ]);
    expect(await Promise.all(flushes.map(countKeysBefore))).toEqual([198, 200, 200]);

    await client.select(4);
    await client.eval("redis.call('SET', KEYS[1], 1) redis.call('FLUSHDB')", 1, 'scripted');
    expect((await search({ match: 'scripted' })).slice(-2)).toMatchObject([
      { command: 'SET', database: 4 },
      { command: 'FLUSHDB', database: 4 },
    ]);

    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    await using gateway = createProxyServer({
      address,
      upstream: cluster.url,
      authenticate: ({ username }) => ({ keyPrefix: `${username}:` }),
    });
    await gateway.listen();
    await client.pipeline().select(0).flushdb().exec();
    await waitForPoint();
    for (const name of ['other', 'acme']) {
      const tenant = connect(`redis://${name}:token@${address}`);
      await tenant.set('plan', 'gold');
      await tenant.flushall();
    }
    const latest = (await search({ command: 'flushall' })).slice(4);
    expect(latest.map(({ tenant }) => tenant ?? '').toSorted()).toEqual(['', 'acme:', 'other:']);
    const tenantFlush = (await search({ command: 'flushall', match: 'acme:*' })).at(-1)!;
    expect(tenantFlush).toMatchObject({ command: 'FLUSHDB', tenant: 'acme:' });
    expect(await countKeysBefore(tenantFlush)).toBe(1);

    const report = await verifyBackup({ ...archive, replay: true });
    expect(report.problems).toEqual([]);
    expect(report.comparisons).toBeGreaterThanOrEqual(2);
  },
);

test(
  'lists each write once, with two archivers, scaling and a failover',
  { timeout: 600_000 },
  async () => {
    const { cluster, archive, search, waitForPoint } = await startArchivedCluster(2);
    const written = new Map<string, { sentAt: number; repliedAt: number }>();
    async function write(client: Redis): Promise<void> {
      const [key, sentAt] = [`w${written.size}`, Date.now()];
      await client.set(key, 'value');
      written.set(key, { sentAt, repliedAt: Date.now() });
    }
    const client = connect(cluster.url);
    for (const shards of [4, 2]) {
      const state = { isScaling: true };
      const scaled = cluster
        .scale({ shards }, WAIT)
        .then(waitForPoint)
        .finally(() => (state.isScaling = false));
      while (state.isScaling) await write(client);
      await scaled;
    }
    await waitForPoint();
    await cluster.killHost({ key: 'w0' }, WAIT);
    await waitForPoint();
    const survivor = connect(cluster.url);
    for (let i = 0; i < 20; i++) await write(survivor);

    const entries = await search({});
    expect(entries.filter(({ command }) => command !== 'SET')).toEqual([]);
    expect(entries.map(({ keys }) => keys.join()).toSorted()).toEqual(
      [...written.keys()].toSorted(),
    );
    const mistimed = entries.filter(({ keys, from, to }) => {
      const { sentAt, repliedAt } = written.get(keys.join())!;
      return to < sentAt || from > repliedAt;
    });
    expect(mistimed).toEqual([]);
    // Each key was written once, so no stop may lie after the first write to its slot.
    const file = path.join(archive.location, '../undo.rdb');
    const first = { before: entries[0]!.position };
    expect(await exportBackup({ ...archive, ...first, file, allowEmpty: true })).toMatchObject({
      keys: 0,
    });
    const { position: before } = entries.at(-1)!;
    expect(
      (await exportBackup({ ...archive, before, file, force: true })).keys,
    ).toBeGreaterThanOrEqual(written.size - 20);
    expect((await verifyBackup({ ...archive, replay: true })).problems).toEqual([]);
  },
);

test(
  'has whole transactions at each point, although they share their calls to the servers',
  { timeout: 300_000 },
  async () => {
    const { cluster, archive, waitForPoint } = await startArchivedCluster(1);
    // Small groups need different shards, so they stay separate transactions.
    const groups = Array.from({ length: 24 }, (_, i) => KEYS.slice(3 * i, 3 * i + 3));
    const state = { isWriting: true };
    const writers = groups.map(async (keys) => {
      const client = connect(cluster.url);
      while (state.isWriting) await client.multi(keys.map((key) => ['incr', key])).exec();
    });
    const times: number[] = [];
    for (let i = 0; i < 8; i++) {
      await waitForPoint();
      times.push(Date.now());
    }
    state.isWriting = false;
    await Promise.all(writers);
    await waitForPoint();

    const dir = path.dirname(archive.location);
    const states = new Set<string>();
    for (const at of times) {
      await exportBackup({ ...archive, at, file: path.join(dir, 'dump.rdb'), force: true });
      await using server = await startRedis({
        args: ['--dir', dir, '--dbfilename', 'dump.rdb'],
      });
      const client = connect(`redis://127.0.0.1:${server.port}`);
      const counts = await Promise.all(groups.map((keys) => client.mget(keys)));
      expect(
        counts.filter((own) => own.some((count) => count === null || count !== own[0])),
      ).toEqual([]);
      states.add(counts.join());
    }
    expect(states.size).toBe(times.length);
  },
);
