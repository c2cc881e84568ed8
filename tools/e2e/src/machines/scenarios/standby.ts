import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { until } from '@undermoon/testkit';
import type { Machine } from '../machine.ts';
import { PATIENTLY, SHARE, type Site } from '../site.ts';

const KEY_FILE = '/etc/undermoon/backup.key';

/** Follows docs/guides/standby.md on two sites: a switchover, a failback, a forced promotion, and the way back from that. */
export async function followStandbyGuide(site: Site): Promise<void> {
  const peer = site.createPeer();
  const [east, west] = [await setUp(site), await setUp(peer)];
  await write(east, 'first');
  await backUp(east, 'first');
  for (const machine of peer.machines)
    writeFileSync(machine.resolve(KEY_FILE), east.readFile(KEY_FILE));
  await west.expectFailure(`undermoon machine standby ${SHARE}/first`, /is a primary/);
  await west.run('undermoon cluster delete demo --yes');
  await follow(west, 'first');
  assert.match(await west.sendCommand('get greeting'), /^CLUSTERDOWN .*standby/);
  await west.run('systemctl restart undermoon-standby');

  await write(east, 'last');
  await switchOver(east, west, 'last');
  await write(west, 'second');
  await backUp(west, 'second');
  await west.run('! systemctl cat undermoon-standby');
  await peer.waitUntilHealthy();

  await follow(east, 'second');
  await east.run('! systemctl cat undermoon-backup');
  // The primary takes a write that the archive cannot get before the promotion.
  await west.run('systemctl stop undermoon-backup');
  await write(west, 'lost');
  await east.run('undermoon standby promote demo --force --yes');
  assert.equal(await east.sendCommand('get greeting'), 'second\n');
  await backUp(east, 'third');
  await west.run('systemctl start undermoon-backup');
  const isFenced = async (): Promise<boolean> =>
    (await west.sendCommand('set probe 1')).startsWith('READONLY');
  await until('the old primary is fenced', isFenced, PATIENTLY);

  await west.run('undermoon standby demote demo');
  await west.expectFailure(`undermoon machine standby ${SHARE}/third`, /greeting[^]*--discard/);
  assert.match(await west.sendCommand('get greeting'), /^CLUSTERDOWN .*taken over/);
  await follow(west, 'third --discard');
  await switchOver(east, west, 'second');
  await peer.waitUntilHealthy();
  await site.clear();
}

/** Returns the machine for the commands. Every server is in use, so its proxy is always a member. */
async function setUp(site: Site): Promise<Machine> {
  await site.setUp(await site.bootThree({ hasShare: true }));
  await site.expectShape(3, 1);
  return site.first;
}

async function write(machine: Machine, value: string): Promise<void> {
  assert.equal(await machine.sendCommand(`set greeting ${value}`), 'OK\n');
}

async function backUp(machine: Machine, archive: string): Promise<void> {
  await machine.run(`undermoon machine backup ${SHARE}/${archive} --upload-interval 200ms`);
  await machine.run('undermoon standby enable demo');
}

async function follow(machine: Machine, args: string): Promise<void> {
  await machine.run(`undermoon machine standby ${SHARE}/${args}`);
  assert.match(await machine.run('undermoon status'), /^role +standby, .* behind/m);
}

async function switchOver(from: Machine, to: Machine, value: string): Promise<void> {
  await from.run('undermoon standby demote demo');
  await to.run('undermoon standby promote demo');
  assert.equal(await to.sendCommand('get greeting'), `${value}\n`);
}
