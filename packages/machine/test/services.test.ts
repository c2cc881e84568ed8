import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';

import {
  installBackupService,
  installStandbyService,
  PATHS,
  syncMachine,
  upgradeMachine,
} from '../src/index.ts';
import type { BackupServiceOptions } from '../src/index.ts';
import { createCluster } from './fake/site.ts';

it('installs and upgrades a backup service, and renews certificates', async () => {
  const [site, first] = await createCluster();
  const { client } = site.cluster.broker;
  const install = (own: BackupServiceOptions) =>
    site.start(first, (options) => installBackupService({ ...options, ...own }));
  const location = 's3://backups/demo';
  for (const own of [{ location: 'relative' }, { location, env: { AWS_REGION: "'" } }])
    await expect(site.finish(install(own))).rejects.toMatchObject({ code: 'INVALID_OPTION' });

  const archiveId = '0'.repeat(32);
  await client.changeClusterConfig('demo', { backup_archive_id: archiveId });
  const report = (newestTime: number): Promise<void> => {
    const fixed = { archiveId, location, maxAgeMs: 60_000, periods: [], error: null };
    return client.reportBackup('demo', { ...fixed, mode: 'continuous', newestTime });
  };
  await report(1);
  writeFileSync(`${first.root}/s3.pem`, 'authority');
  const env = { AWS_REGION: 'north', AWS_CA_BUNDLE: '/s3.pem' };
  const installing = install({ location, env });
  await site.scheduler.runFor(3000);
  expect([installing.result, first.isLocked]).toEqual([null, false]);
  await report(Date.now());
  await site.finish(installing);

  await site.finish(install({ location, keep: '7d', snapshotFrom: 'master' }));
  expect(first.files.get(PATHS.cli)).toContain("AWS_REGION='north'");
  expect(first.files.get(PATHS.cli)).toContain(`AWS_CA_BUNDLE='${PATHS.backupCa}'`);
  expect(first.files.get(PATHS.backupCa)).toBe('authority');
  first.version = '1.1.0';
  first.isLocked = true;
  const upgrading = site.start(first, upgradeMachine);
  await site.scheduler.runFor(1000);
  expect(upgrading.process.step).toBe('wait for another undermoon command on this machine');
  first.isLocked = false;
  await site.finish(upgrading);
  expect(first.services.get('backup')?.unit).toMatch(
    /1\.1\.0.* backup run demo \S+ --keep 7d --snapshot-from master/,
  );

  // Certificates are renewed without a restart, but not while another command runs.
  const readCertificates = () =>
    [PATHS.certificate, PATHS.etcdCertificate].map((path) => first.files.get(path));
  const before = readCertificates();
  first.write(PATHS.backupKey, 'new\nold\n');
  await site.run(first, syncMachine);
  expect(readCertificates()).toEqual(before);
  expect(first.files.get(PATHS.cli)).toContain('10.0.0.1:7799,10.0.0.2:7799,10.0.0.3:7799');

  await site.scheduler.runFor(60 * 86_400_000);
  first.isLocked = true;
  await site.run(first, syncMachine);
  expect(readCertificates()).toEqual(before);
  first.isLocked = false;
  site.changes.length = 0;
  await site.run(first, syncMachine);
  for (const pem of readCertificates()) expect(before).not.toContain(pem);
  expect(site.changes).toContain('10.0.0.1: CONFIG on port 7002');
  expect(site.changes.join()).not.toContain('systemctl');
  expect(first.files.get(PATHS.backupKey)).toBe('new\nold\n');
});

it('runs a standby as a service, but never in place of a primary', async () => {
  const [site, first] = await createCluster();
  const { client } = site.cluster.broker;
  const location = 's3://backups/demo';
  const install = () =>
    site.start(first, (options) => installStandbyService({ ...options, location }));
  await expect(site.finish(install())).rejects.toThrow('cluster demo is a primary');
  expect(first.services.get('standby')).toBeUndefined();

  await client.deleteCluster('demo');
  const installing = install();
  await site.scheduler.runFor(3000);
  expect([installing.result, first.isLocked]).toEqual([null, false]);
  expect(first.services.get('standby')?.unit).toMatch(/standby run demo s3:\S+ --tls-cert-file /);
  const [params, runner] = [{ name: 'demo' }, 'runner'];
  const shards = [{ id: 1, slots: [[0, 16_383]] as const }];
  const shape = {
    runner,
    archiveId: 'a',
    location,
    shards,
    replicas: 1,
    lostServers: [],
    replacesData: false,
  };
  await client.call('shapeStandby', { params, body: shape });
  const report = {
    runner,
    pointTime: 1,
    isFinal: false,
    missingReplicas: 0,
    error: null,
    hasPromotionFailed: false,
  };
  await client.call('reportStandby', { params, body: { ...report, phase: 'following' } });
  await site.finish(installing);
});
