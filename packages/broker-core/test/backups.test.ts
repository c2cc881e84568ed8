import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BackupCheck, BackupReport } from '@undermoon/broker-api';
import { expect, onTestFinished, test } from 'vitest';
import type { BrokerOptions } from '../src/index.ts';
import { addProxies, BACKUP_REPORT, startBroker } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

const HOUR = 3_600_000;
const SNAPSHOT = { mode: 'snapshot', maxAgeMs: 25 * HOUR } as const;

async function setUp(options?: BrokerOptions) {
  const running = await startBroker(options);
  const { client } = running;
  const setArchive = (id: string) => client.changeClusterConfig(DEMO, { backup_archive_id: id });
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await setArchive('a1');
  /** Reports at `sentAt` on the archiver's clock, and returns the status. */
  const report = async (
    sentAt: number,
    newestTime: number | null,
    change: Partial<BackupReport> = {},
  ) => {
    const body = { ...BACKUP_REPORT, sentAt, newestTime, ...change };
    await client.call('reportBackup', { params: { name: DEMO }, body });
    return (await client.backups())[0];
  };
  return { ...running, setArchive, report };
}

test.each([0, 4e12])(
  'a backup without progress becomes stale if the archiver clock reads %d',
  async (time) => {
    const { client, clock, report } = await setUp();
    expect(await client.backups()).toMatchObject([
      { cluster: DEMO, isStale: true, ageMs: null, report: null },
    ]);
    expect(await report(time, time)).toMatchObject({ isStale: false });
    expect(await client.call('metrics')).toContain('backup_stale{cluster="demo"} 0');
    clock.pass(61);
    expect(await client.call('metrics')).toContain('backup_stale{cluster="demo"} 1');
    expect(await report(time, time)).toMatchObject({ isStale: true });
    expect(await report(time, time + HOUR)).toMatchObject({
      isStale: true,
      report: { error: expect.stringContaining('in the future') as string },
    });
    // The clock has been corrected.
    expect(await report(2e12, 2e12)).toMatchObject({ isStale: false, report: { error: null } });
  },
);

test('a failing archiver does not hide a good one, nor a snapshot a stopped archiver', async () => {
  const { clock, report } = await setUp();
  await report(HOUR, HOUR);
  await report(HOUR, null, { error: 'wrong key' });
  expect(await report(HOUR, 0)).toMatchObject({ isStale: false, report: { newestTime: HOUR } });
  clock.pass(3600);
  expect(await report(2 * HOUR, 2 * HOUR, SNAPSHOT)).toMatchObject({ isStale: false });
  clock.pass(3600);
  expect(await report(3 * HOUR, null)).toMatchObject({ isStale: true });
});

test('a report survives a restart, and leaves the epoch, the timeline and the audit log alone', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'undermoon-backups-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const storage = { kind: 'file', path: join(directory, 'metadata') } as const;
  const { broker, client, report } = await setUp({ storage });
  const observe = () => Promise.all([client.watch(null), client.events(), client.call('audit')]);
  const before = await observe();
  await report(HOUR, 0, SNAPSHOT);
  expect(await observe()).toEqual(before);
  await broker.close();
  const restarted = await startBroker({ storage });
  expect(await restarted.client.backups()).toMatchObject([{ isStale: false, report: SNAPSHOT }]);
});

test('reports belong to one archive of one cluster', async () => {
  const { broker, client, setArchive, report } = await setUp();
  await report(0, 0);
  await setArchive('a2');
  await expect(report(1, 1)).rejects.toMatchObject({ code: 'ARCHIVE_MISMATCH' });
  expect(await client.backups()).toMatchObject([{ isStale: true, report: null }]);
  await setArchive('');
  expect(await client.backups()).toEqual([]);
  await setArchive('a1');
  await report(0, 0);
  await client.deleteCluster(DEMO);
  expect(broker.state().backups).toBeUndefined();
});

test('reports are limited in size and have no control characters', async () => {
  const { client, report } = await setUp();
  const periods = Array.from({ length: 101 }, (_, time) => ({ from: time, to: time }));
  const error = `a\n\u001b${'b'.repeat(2000)}`;
  await expect(report(0, 0, { periods })).rejects.toMatchObject({ code: 'INVALID_BODY' });
  await expect(report(0, 0, { error })).rejects.toMatchObject({ code: 'INVALID_BODY' });
  await client.reportBackup(DEMO, { ...BACKUP_REPORT, periods, error });
  expect(await client.backups()).toMatchObject([
    { report: { periods: periods.slice(1), error: `a \uFFFD${'b'.repeat(1021)}` } },
  ]);
});

test('damage lasts until a verification has looked at its object', async () => {
  const { client, clock, report, setArchive } = await setUp();
  const verify = async (
    scope: NonNullable<BackupCheck['verification']>['scope'],
    objects: string[] = [],
    resolved: string[] = [],
  ) => {
    const damage = objects.map((object) => ({
      object,
      message: `${object}\n\u001b`,
      neededUntil: 0,
      needsReplay: scope === 'replay',
    }));
    const verification = { scope, damage, resolved };
    await client.reportBackupCheck(DEMO, { archiveId: 'a1', verification });
    return (await client.backups())[0]?.damage.map(({ object }) => object);
  };
  expect(await verify('replay', ['differs'])).toEqual(['differs']);
  clock.pass(5);
  expect(await verify('sample', ['a', 'b'])).toEqual(['a', 'b', 'differs']);
  expect(await report(0, 0)).toMatchObject({
    damage: [{ message: 'a \uFFFD' }, {}, {}],
    sampleAgeMs: 0,
    verificationAgeMs: 5000,
  });
  const metrics = await client.call('metrics');
  expect(metrics).toContain('backup_damaged_objects{cluster="demo"} 3');
  expect(metrics).toContain('backup_verification_age_seconds{cluster="demo",scope="all"} 5');
  expect(await verify('sample', ['b'], ['a'])).toEqual(['b', 'differs']);
  expect(await verify('all', ['c'])).toEqual(['c', 'differs']);
  expect(await verify('replay')).toEqual([]);
  await verify('sample', ['a']);
  const many = Array.from({ length: 40 }, (_, i) => `${i}`);
  expect(await verify('sample', many)).toHaveLength(32);
  await setArchive('a2');
  await expect(verify('all')).rejects.toMatchObject({ code: 'ARCHIVE_MISMATCH' });
  expect(await client.backups()).toMatchObject([{ damage: [] }]);
});

test('retention fails until it is reported to succeed', async () => {
  const { client, report } = await setUp();
  await client.reportBackupCheck(DEMO, { archiveId: 'a1', retentionError: 'denied' });
  await client.reportBackupCheck(DEMO, { archiveId: 'a1' });
  expect(await report(0, 0)).toMatchObject({ retentionError: 'denied' });
  expect(await client.call('metrics')).toContain('backup_retention_failing{cluster="demo"} 1');
  await client.reportBackupCheck(DEMO, { archiveId: 'a1', retentionError: null });
  expect(await client.backups()).toMatchObject([{ retentionError: null }]);
});
