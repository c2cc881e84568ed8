// Archives one real server behind a fake broker. tools/e2e/test/backup-archiver.long.test.ts has whole clusters.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { toAddress } from '@undermoon/admin/internal';

import type {
  BackupCheck,
  BackupDamage,
  BackupReport,
  BrokerClient,
} from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { openArchive } from '../src/archive/archive.ts';
import { LOG_PART_BYTES } from '../src/archive/layout.ts';
import { ALL_SLOTS } from '../src/archive/rounds.ts';
import {
  initBackup,
  listBackups,
  recordVerification,
  runBackup,
  searchLog,
  takeSnapshot,
  verifyBackup,
  type RunBackupOptions,
} from '../src/index.ts';
import { createMemoryStore, KEY } from './memory-archive.ts';

async function startCluster() {
  const server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
  const client = new Redis(server.port, server.host);
  onTestFinished(() => {
    client.disconnect();
    return server.stop();
  });
  const node = {
    address: toAddress(server.address),
    role: 'master',
    slots: [{ ranges: ALL_SLOTS, tag: { kind: 'none' } }],
    peers: [],
    sync: { masterRunId: parseInfo(await client.info()).get('run_id') },
  };
  const cluster = { name: 'demo', epoch: 1, config: { ...DEFAULT_CLUSTER_CONFIG }, nodes: [node] };
  const reports: BackupReport[] = [];
  const checks: BackupCheck[] = [];
  const damage: BackupDamage[] = [];
  const broker = {
    backups: async () => [{ cluster: 'demo', damage, report: reports.at(-1) }],
    reportBackupCheck: async (_: string, check: BackupCheck) => void checks.push(check),
    cluster: async (name: string) => (name === cluster.name ? cluster : null),
    users: async () => ({ users: [] }),
    changeClusterConfig: async (
      _: string,
      { backup_archive_id: id }: { backup_archive_id: string },
    ) => void (cluster.config.backupArchiveId = id),
    reportBackup: async (_: string, report: BackupReport) => void reports.push(report),
  } as unknown as BrokerClient;
  const { location, objects } = createMemoryStore();
  const options = { broker, cluster: 'demo', location, key: KEY };
  return { server, client, cluster, reports, checks, damage, objects, options };
}

function startArchiver(options: RunBackupOptions) {
  const controller = new AbortController();
  let newest = 0;
  const ended = runBackup({
    markIntervalMs: 50,
    uploadIntervalMs: 50,
    ...options,
    signal: controller.signal,
    onRestorable: (time) => (newest = time),
  }).catch((error: unknown) => error);
  const stop = (): Promise<unknown> => (controller.abort(), ended);
  onTestFinished(async () => void (await stop()));
  const reachNow = () => expect.poll(() => newest).toBeGreaterThan(Date.now());
  return { ended, stop, reachNow };
}

it('says once what to do after the promotion of a standby, and keeps running', async () => {
  const { reports, options } = await startCluster();
  await initBackup(options);
  const warnings: string[] = [];
  const warn = (_: unknown, message: string): void => void warnings.push(message);
  const archiver = startArchiver({ ...options, logger: { ...silentLogger, warn } });
  await archiver.reachNow();
  const archive = await openArchive({ location: options.location, key: KEY });
  const [config = ''] = await archive.list('config/');
  await archive.writePromotion({ clusterId: 'other', time: Date.now(), isFinal: false }, config);
  await expect.poll(() => reports.at(-1)?.isSuperseded).toBe(true);
  const afterNextCheck = Date.now() + 1500;
  await vi.waitUntil(() => archiver.reachNow().then(() => Date.now() > afterNextCheck), 30_000);
  expect(await archiver.stop()).toBeUndefined();
  expect(warnings.filter((message) => message.includes('promoted'))).toEqual([
    expect.stringMatching(/Send clients to the new primary.*"undermoon status"/),
  ]);
});

it('says that its end is expected when the cluster becomes a standby', async () => {
  const { cluster, options } = await startCluster();
  await initBackup(options);
  const archiver = startArchiver(options);
  await archiver.reachNow();
  cluster.config = { ...DEFAULT_CLUSTER_CONFIG, role: 'standby' };
  expect(String(await archiver.ended)).toMatch(/has become a standby.* as expected in a failback/);
});

it('an archive belongs to one cluster and one key', async () => {
  const { cluster, reports, options } = await startCluster();
  const other = createMemoryStore();
  await expect(takeSnapshot(options)).rejects.toMatchObject({ code: 'NO_ARCHIVE' });
  await expect(initBackup({ ...options, key: 'password' })).rejects.toThrow('64 hexadecimal');
  await expect(initBackup({ ...options, key: { file: '/missing/key' } })).rejects.toThrow(
    'cannot create the backup key',
  );
  await expect(initBackup({ ...options, cluster: 'none' })).rejects.toThrow('does not exist');
  other.objects.set('notes', Buffer.alloc(0));
  await expect(initBackup({ ...options, location: other.location })).rejects.toThrow('not empty');
  await initBackup(options);
  await expect(initBackup({ ...options, location: other.location })).rejects.toThrow(
    'already has another backup archive',
  );
  await expect(takeSnapshot({ ...options, key: 'cd'.repeat(32) })).rejects.toMatchObject({
    code: 'WRONG_KEY',
  });

  const { time } = await takeSnapshot(options);
  const { periods } = await listBackups({ location: options.location, key: KEY });
  expect(periods).toMatchObject([{ to: time, keys: {} }]);
  expect(reports).toMatchObject([
    { mode: 'snapshot', newestTime: time, periods: [{ to: time }], error: null },
  ]);

  // A broker that has lost its metadata does not know the archive, but the server's replication ID proves the owner.
  cluster.config = { ...DEFAULT_CLUSTER_CONFIG };
  await expect(takeSnapshot(options)).rejects.toMatchObject({ code: 'WRONG_ARCHIVE' });
  const { archiveId } = await initBackup(options);
  expect(cluster.config.backupArchiveId).toBe(archiveId);
  const { broker } = (await startCluster()).options;
  await expect(initBackup({ ...options, broker, force: true })).rejects.toThrow(
    'another cluster of that name',
  );
});

it('a slow or unreachable server is not taken for that of another cluster', async () => {
  const { server, client, cluster, options } = await startCluster();
  await initBackup(options);
  await takeSnapshot(options);
  cluster.config = { ...DEFAULT_CLUSTER_CONFIG };
  // Longer than a round of samples waits.
  await client.call('CLIENT', 'PAUSE', 700);
  await initBackup(options);
  cluster.config = { ...DEFAULT_CLUSTER_CONFIG };
  client.disconnect();
  await server.stop();
  await expect(initBackup(options)).rejects.toThrow(/cannot check whether.*ECONNREFUSED/);
});

it('a restart resumes an intact history, and replaces a damaged one', async () => {
  const { client, objects, options } = await startCluster();
  const { location } = options;
  await initBackup(options);
  const archiveWrite = async (pauseMs = 0): Promise<string[]> => {
    await client.incr('count');
    await client.call('CLIENT', 'PAUSE', pauseMs);
    const archiver = startArchiver(options);
    await archiver.reachNow();
    expect(await archiver.stop()).toBeUndefined();
    return location.list('snapshots/');
  };
  const snapshots = await archiveWrite();
  expect(await archiveWrite()).toEqual(snapshots);
  // The first round of samples times out.
  expect(await archiveWrite(700)).toEqual(snapshots);
  expect(await verifyBackup({ location, key: KEY })).toMatchObject({ problems: [] });
  for (const name of snapshots) objects.delete(name);
  expect(await archiveWrite()).toHaveLength(1);
});

it('an outage of the store loses no log, but a deleted archive is fatal', async () => {
  const { client, objects, options } = await startCluster();
  const { location } = options;
  await initBackup(options);
  const archiver = startArchiver(options);
  await archiver.reachNow();
  const put = vi.spyOn(location, 'put').mockRejectedValue(new Error('the disk is full'));
  await client.incr('count');
  await expect.poll(() => put.mock.calls.length).toBeGreaterThan(0);
  put.mockRestore();
  await archiver.reachNow();
  expect(await verifyBackup({ location, key: KEY })).toMatchObject({ problems: [] });
  objects.clear();
  expect(await archiver.ended).toMatchObject({ code: 'DAMAGED' });
});

it('a snapshot that loses a part is deleted and taken again', async () => {
  const { client, options } = await startCluster();
  const { location } = options;
  await initBackup(options);
  await client.set('large', randomBytes(5 << 20));
  const put = location.put.bind(location);
  const parts: string[] = [];
  location.put = async (name, bytes) => {
    if (name.startsWith('snapshots/') && parts.push(name) === 2) throw new Error('timed out');
    await put(name, bytes);
  };
  await startArchiver(options).reachNow();
  expect(parts).toHaveLength(4);
  expect(await location.list('snapshots/')).toEqual(parts.slice(2));
  expect(await verifyBackup({ location, key: KEY })).toMatchObject({ problems: [] });
});

it('a single snapshot fails on a full disk, and says so to the broker', async () => {
  const { reports, options } = await startCluster();
  await initBackup(options);
  vi.spyOn(options.location, 'put').mockRejectedValue(new Error('the disk is full'));
  await expect(takeSnapshot(options)).rejects.toThrow('the disk is full');
  expect(reports).toMatchObject([{ newestTime: null, error: 'the disk is full' }]);
});

it('a server that rejects the login fails the start', async () => {
  const { client, options } = await startCluster();
  await initBackup(options);
  await client.config('SET', 'requirepass', 'secret');
  await expect(runBackup(options)).rejects.toThrow('reject the login');
});

type Cluster = Awaited<ReturnType<typeof startCluster>>;

async function listArchivedKeys({ options: { location } }: Cluster): Promise<string[]> {
  const keys: string[] = [];
  for await (const entry of searchLog({ location, key: KEY })) keys.push(...entry.keys.map(String));
  return keys;
}

it.for(['a sample', 'a verification'])(
  'starts a new history after %s has found damage',
  async (finder) => {
    const { client, objects, checks, damage, options } = await startCluster();
    const { location, broker } = options;
    await initBackup(options);
    const first = startArchiver(options);
    await first.reachNow();
    await client.set('a', 1);
    await first.stop();
    const [object = ''] = await location.list('snapshots/');
    objects.set(object, objects.get(object)!.subarray(0, -1));
    if (finder === 'a verification') {
      const report = await verifyBackup({ location, key: KEY });
      expect(await recordVerification({ broker, report: { ...report, location: 'copy' } })).toBe(
        false,
      );
      expect(await recordVerification({ broker, report })).toBe(true);
      damage.push(...checks.at(-1)!.verification!.damage);
      // No sample can find it.
      const get = location.get.bind(location);
      location.get = (name) =>
        name === object ? Promise.reject(new Error('timed out')) : get(name);
    }
    const second = startArchiver(options);
    await expect.poll(() => location.list('snapshots/')).toHaveLength(2);
    await second.reachNow();
    await second.stop();
    expect(checks.flatMap(({ verification }) => verification?.damage ?? [])).toMatchObject([
      { object },
    ]);
    objects.delete(object);
    location.get = async (name) => objects.get(name) ?? null;
    const { periods } = await listBackups({ location, key: KEY });
    expect((await verifyBackup({ location, key: KEY })).newestIntactTime).toBe(periods.at(-1)?.to);
  },
);

it('a verification that lacks an old key is not recorded as damage', async () => {
  const { checks, options } = await startCluster();
  const { broker, location } = options;
  const key = 'cd'.repeat(32);
  const directory = mkdtempSync(path.join(tmpdir(), 'keys-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = path.join(directory, 'backup.key');
  writeFileSync(file, `${key}\n${KEY}\n`);
  await initBackup(options);
  await takeSnapshot(options);
  await takeSnapshot({ ...options, key: { file } });
  const report = await verifyBackup({ location, key });
  expect(report.problems).toContainEqual(expect.objectContaining({ needsKey: true }));
  expect(await recordVerification({ broker, report })).toBe(false);
  expect(checks.flatMap(({ verification }) => verification?.damage ?? [])).toEqual([]);
});

it('a single snapshot verifies a sample, and reports its retention', async () => {
  const { objects, checks, options } = await startCluster();
  await initBackup(options);
  await takeSnapshot(options);
  const [object = ''] = await options.location.list('index/');
  objects.delete(object);
  await takeSnapshot(options);
  expect(checks.slice(-2)).toMatchObject([
    { retentionError: null },
    { verification: { damage: [{ object }] } },
  ]);
});

it('reports retention as failing until it succeeds', async () => {
  const { checks, options } = await startCluster();
  await initBackup(options);
  await takeSnapshot(options);
  const list = options.location.list.bind(options.location);
  const failing = vi
    .spyOn(options.location, 'list')
    .mockImplementation((folder) =>
      folder === 'snapshots/' ? Promise.reject(new Error('denied')) : list(folder),
    );
  await takeSnapshot({ ...options, keepMs: 1000 });
  expect(checks.at(-2)).toMatchObject({ retentionError: 'denied' });
  failing.mockRestore();
  await takeSnapshot({ ...options, keepMs: 3_600_000 });
  expect(checks.at(-2)).toMatchObject({ retentionError: null });
});

it.for<[string, string, (running: Cluster) => void]>([
  ['is deleted', 'does not exist', ({ cluster }) => (cluster.name = 'other')],
  [
    'loses its archive',
    'not the current archive',
    ({ cluster }) => (cluster.config = { ...DEFAULT_CLUSTER_CONFIG }),
  ],
  [
    'causes a bug',
    'a bug',
    ({ options }) => vi.spyOn(options.broker, 'cluster').mockRejectedValue(new Error('a bug')),
  ],
])('uploads what it has when its cluster %s', async ([, message, end]) => {
  const running = await startCluster();
  const { client, options } = running;
  await initBackup(options);
  const archiver = startArchiver({ ...options, uploadIntervalMs: 30_000 });
  await expect.poll(() => running.reports.at(-1)?.newestTime).toBeTypeOf('number');
  await client.set('last', 1);
  const read = vi.spyOn(options.broker, 'cluster');
  // Each round reads the cluster twice.
  await expect.poll(() => read.mock.calls.length).toBeGreaterThan(4);
  end(running);
  expect(String(await archiver.ended)).toContain(message);
  expect(await listArchivedKeys(running)).toEqual(['last']);
});

it('fails if the store does not respond to the last upload', async () => {
  const { options } = await startCluster();
  await initBackup(options);
  const archiver = startArchiver(options);
  await archiver.reachNow();
  const put = vi.spyOn(options.location, 'put').mockReturnValue(new Promise(() => undefined));
  await expect.poll(() => put.mock.calls.length).toBeGreaterThan(0);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const stopped = archiver.stop();
  vi.advanceTimersByTime(10_000);
  vi.useRealTimers();
  expect(await stopped).toMatchObject({
    code: 'STORE',
    message: expect.stringContaining('the last upload failed') as string,
  });
});

it('stores a large command in parts as it arrives, and readers join them', async () => {
  const running = await startCluster();
  const { client, objects, options } = running;
  const { location } = options;
  await initBackup(options);
  const archiver = startArchiver(options);
  await archiver.reachNow();
  const value = randomBytes(2 * LOG_PART_BYTES + 1000);
  await client.pipeline().set('a', 1).set('large', value).set('z', 1).exec();
  await archiver.stop();
  expect(Math.max(...[...objects.values()].map(({ length }) => length))).toBeLessThan(
    LOG_PART_BYTES + 1000,
  );
  expect(await listArchivedKeys(running)).toEqual(['a', 'large', 'z']);
  for await (const { args } of searchLog({ location, key: KEY, match: 'large', values: true }))
    expect(args?.[1]?.equals(value)).toBe(true);
  const object = (await location.list('logs/')).findLast((name) => /\/\d{16}$/.test(name))!;
  objects.delete(object);
  expect((await verifyBackup({ location, key: KEY })).problems).toMatchObject([{ object }]);
});
