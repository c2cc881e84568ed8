import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';

import { installBackupService, PATHS, syncMachine, upgradeMachine } from '../src/index.ts';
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
