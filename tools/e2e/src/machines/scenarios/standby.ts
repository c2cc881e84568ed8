import assert from 'node:assert/strict';
import type { Site } from '../site.ts';
import { waitForBackup } from './operations.ts';

const ARCHIVES = ['/var/backups/first', '/var/backups/second'] as const;

/** The same machines stand in for both sites: their cluster is deleted, and comes back as a standby of its archive. */
export async function promoteStandby(site: Site): Promise<void> {
  await site.setUp(await site.bootThree());
  const [machine] = await site.listMembers();
  assert.equal(await machine.sendCommand('set greeting hello'), 'OK\n');
  await machine.run(`undermoon machine backup ${ARCHIVES[0]} --upload-interval 200ms`);
  await waitForBackup(site);
  await machine.run('undermoon standby demote demo');
  await machine.run('undermoon cluster delete demo --yes');

  await machine.run(`undermoon machine standby ${ARCHIVES[0]}`);
  assert.match(await machine.run('undermoon status'), /^role +standby, .* behind/m);
  await machine.run('undermoon standby promote demo');
  assert.equal(await machine.sendCommand('get greeting'), 'hello\n');
  await machine.run(`undermoon machine backup ${ARCHIVES[1]} --upload-interval 200ms`);
  await machine.run('! systemctl cat undermoon-standby');
  await site.waitUntilHealthy();
  await site.clear();
}
