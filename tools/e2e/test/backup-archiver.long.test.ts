import { randomBytes } from 'node:crypto';
import {
  initBackup,
  listBackups,
  runBackup,
  takeSnapshot,
  type BackupOptions,
  type ObjectStore,
} from '@undermoon/backup';
import { until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 90_000 };
vi.setConfig({ testTimeout: 180_000 });
const running = useCluster(() => startIdleCluster({ spareProxies: 0 }));

class FaultyStore implements ObjectStore {
  readonly location = 'faulty';
  readonly objects = new Map<string, Buffer>();
  beforePut: (name: string) => Promise<void> = () => Promise.resolve();

  async put(name: string, bytes: Uint8Array): Promise<void> {
    await this.beforePut(name);
    this.objects.set(name, Buffer.from(bytes));
  }
  get(name: string): Promise<Buffer | null> {
    return Promise.resolve(this.objects.get(name) ?? null);
  }
  list(folder: string): Promise<string[]> {
    return Promise.resolve([...this.objects.keys()].filter((n) => n.startsWith(folder)).toSorted());
  }
  delete(name: string): Promise<void> {
    this.objects.delete(name);
    return Promise.resolve();
  }
}

type Options = BackupOptions & { readonly location: FaultyStore };

async function createArchive(): Promise<Options> {
  const { adminOptions, name } = running();
  const key = randomBytes(32).toString('hex');
  const options = { ...adminOptions, cluster: name, location: new FaultyStore(), key };
  await initBackup({ ...options, force: true });
  return options;
}

function startArchiver(options: Options) {
  const controller = new AbortController();
  let newest = 0;
  const pace = { markIntervalMs: 200, uploadIntervalMs: 400, signal: controller.signal };
  const onRestorable = (time: number): number => (newest = time);
  const ended = runBackup({ ...options, ...pace, onRestorable }).catch((error: unknown) => error);
  const stop = async (): Promise<void> => {
    controller.abort();
    await ended;
  };
  onTestFinished(stop);
  const reach = (time = Date.now()) => until('a restorable point', () => newest >= time, WAIT);
  return { ended, stop, reach };
}

async function archiveUntilNow(options: Options): Promise<void> {
  const archiver = startArchiver(options);
  await archiver.reach();
  await archiver.stop();
}

const getReportedError = async () => (await running().brokerClient.backups())[0]?.report?.error;
const failWithFullDisk = (): Promise<void> => Promise.reject(new Error('the disk is full'));

it('an archive belongs to one cluster and one key', async () => {
  const [former, options] = [await createArchive(), await createArchive()];
  await expect(takeSnapshot(former)).rejects.toMatchObject({ code: 'WRONG_ARCHIVE' });
  await expect(initBackup(former)).rejects.toThrow('already has another backup archive');
  await expect(runBackup({ ...options, key: former.key })).rejects.toMatchObject({
    code: 'WRONG_KEY',
  });
  former.location.objects.delete('archive.json');
  await expect(initBackup({ ...former, force: true })).rejects.toThrow('is not empty');

  const { time } = await takeSnapshot(options);
  const { periods } = await listBackups({ location: options.location, key: options.key });
  expect(periods).toMatchObject([{ to: time }]);

  await running().brokerClient.changeClusterConfig(options.cluster, { backup_archive_id: '' });
  await expect(initBackup(options)).resolves.toMatchObject({ isKeyNew: false });
  const namesake = await startIdleCluster({ spareProxies: 0 });
  onTestFinished(() => namesake.stop());
  await expect(initBackup({ ...options, ...namesake.adminOptions, force: true })).rejects.toThrow(
    'another cluster of that name',
  );
});

it('a restart resumes an intact history, and replaces a damaged one', async () => {
  const options = await createArchive();
  await archiveUntilNow(options);
  const snapshots = await options.location.list('snapshots/');
  await archiveUntilNow(options);
  expect(await options.location.list('snapshots/')).toEqual(snapshots);
  for (const name of snapshots) options.location.objects.delete(name);
  await archiveUntilNow(options);
  expect(await options.location.list('snapshots/')).not.toEqual([]);
});

it('an outage of the store is reported and leaves no gap, but a deleted archive is fatal', async () => {
  const options = await createArchive();
  const { location, key } = options;
  const archiver = startArchiver(options);
  await archiver.reach();
  location.beforePut = failWithFullDisk;
  await until('a report', async () => (await getReportedError()) === 'the disk is full', WAIT);
  location.beforePut = () => Promise.resolve();
  await archiver.reach();
  expect((await listBackups({ location, key })).gaps).toEqual([]);
  location.objects.clear();
  expect(await archiver.ended).toMatchObject({ code: 'DAMAGED' });
});

it('a single snapshot fails on a full disk, and says so to the broker', async () => {
  const options = await createArchive();
  options.location.beforePut = failWithFullDisk;
  await expect(takeSnapshot(options)).rejects.toThrow('the disk is full');
  expect(await getReportedError()).toBe('the disk is full');
});

it('a store that hangs does not keep a server forked', async () => {
  const { nodes } = (await running().brokerClient.cluster(running().name))!;
  const node = nodes.find(({ role }) => role === 'master')!;
  const [master, replica] = [new Redis(node.address), new Redis(node.peers[0]!.nodeAddress)];
  onTestFinished(() => [master, replica].forEach((client) => client.disconnect()));
  // More than the socket buffers hold.
  for (let i = 0; i < 64; i++) await master.set(`large:${i}`, randomBytes(1024 * 1024));
  await master.wait(1, 0);
  const isForked = async () =>
    `${await master.info()}${await replica.info()}`.includes('rdb_bgsave_in_progress:1');

  const options = await createArchive();
  const waiting: (() => void)[] = [];
  options.location.beforePut = () => new Promise((resolve) => void waiting.push(resolve));
  const archiver = startArchiver(options);
  await until('the snapshot starts', isForked, WAIT);
  await until('the snapshot is abandoned', async () => !(await isForked()), WAIT);
  expect(waiting).not.toEqual([]);
  options.location.beforePut = () => Promise.resolve();
  for (const resolve of waiting) resolve();
  await archiver.reach();
});

it('a server that shuts down does not wait for the archiver', async () => {
  await running().waitUntilHealthy();
  const archiver = startArchiver(await createArchive());
  await archiver.reach();
  const { nodes } = (await running().brokerClient.cluster(running().name))!;
  const { address } = nodes.find(({ role }) => role === 'replica')!;
  const replica = new Redis(address, { retryStrategy: () => null });
  await until(
    'it is followed',
    async () => (await replica.info()).includes('undermoon-backup'),
    WAIT,
  );
  await replica.config('SET', 'shutdown-timeout', '3600');
  await expect(replica.shutdown('NOSAVE')).rejects.toThrow('Connection is closed');
  await archiver.reach();
});
