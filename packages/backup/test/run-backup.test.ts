// Archives one real server behind a fake broker. tools/e2e/test/backup-archiver.long.test.ts has whole clusters.
import { randomBytes } from 'node:crypto';

import { toAddress } from '@undermoon/admin';
import type { BackupReport, BrokerClient } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { ALL_SLOTS } from '../src/archive/periods.ts';
import {
  initBackup,
  listBackups,
  runBackup,
  takeSnapshot,
  verifyBackup,
  type BackupOptions,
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
  const broker = {
    cluster: async (name: string) => (name === cluster.name ? cluster : null),
    users: async () => ({ users: [] }),
    changeClusterConfig: async (_: string, [[, id]]: [[string, string]]) =>
      void (cluster.config.backupArchiveId = id),
    reportBackup: async (_: string, report: BackupReport) => void reports.push(report),
  } as unknown as BrokerClient;
  const { location, objects } = createMemoryStore();
  const options = { broker, cluster: 'demo', location, key: KEY };
  return { server, client, cluster, reports, objects, options };
}

function startArchiver(options: BackupOptions) {
  const controller = new AbortController();
  let newest = 0;
  const ended = runBackup({
    ...options,
    markIntervalMs: 50,
    uploadIntervalMs: 50,
    signal: controller.signal,
    onRestorable: (time) => (newest = time),
  }).catch((error: unknown) => error);
  const stop = (): Promise<unknown> => (controller.abort(), ended);
  onTestFinished(async () => void (await stop()));
  const reachNow = () => expect.poll(() => newest).toBeGreaterThan(Date.now());
  return { ended, stop, reachNow };
}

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
