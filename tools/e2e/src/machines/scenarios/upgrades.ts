import assert from 'node:assert/strict';
import { runWithoutErrors } from '../load.ts';
import type { Machine } from '../machine.ts';
import type { Site } from '../site.ts';
import { NEWER_ENGINE } from '../workspace.ts';

const UPGRADE = 'undermoon machine upgrade';

/** Upgrades one machine at a time, and rolls back on all of them at once. */
export async function upgradeAndRollBack(site: Site): Promise<void> {
  const previous = await readVersion(site.first);
  const next = incrementVersion(previous);
  await runWithoutErrors(site, async () => {
    for (const machine of site.machines) {
      await install(machine, next);
      await machine.run(UPGRADE);
    }
    await expectVersion(site, next);
    for (const machine of site.machines) await install(machine, previous);
    await Promise.all(site.machines.map((machine) => machine.run(UPGRADE)));
    await expectVersion(site, previous);
  });
}

/** Kills the upgrade of a control machine that serves slots. */
export async function killUpgrade(site: Site): Promise<void> {
  const [member] = await site.listMembers();
  const next = incrementVersion(await readVersion(member));
  for (const machine of site.machines) await install(machine, next);
  await runWithoutErrors(site, async () => {
    await member.runKilledAtEveryStep(UPGRADE);
    for (const machine of site.machines) if (machine !== member) await machine.run(UPGRADE);
  });
  await expectVersion(site, next);
}

/** Upgrades every machine from Debian's Redis to Redis 8. */
export async function upgradeRedis(site: Site): Promise<void> {
  await runWithoutErrors(site, async () => {
    for (const machine of site.machines) await machine.run(`${UPGRADE} --engine ${NEWER_ENGINE}`);
  });
  for (const machine of site.machines) {
    for (const port of [7001, 7002]) {
      const pid = await machine.findServicePid(`redis@${port}`);
      assert.match(await machine.run(`$(readlink /proc/${pid}/exe) --version`), / v=8\./);
    }
  }
}

/** Replaces the global installation with a build that differs only in its version. */
async function install(machine: Machine, version: string): Promise<void> {
  const current = (await readVersion(machine)).replaceAll('.', '\\.');
  await machine.run(`cd /usr/local/lib/node_modules
    sed -i 's/"${current}"/"${version}"/' undermoon*/package.json undermoon*/dist/*.js`);
}

async function readVersion(machine: Machine): Promise<string> {
  return (await machine.run('undermoon --version')).trim().replace('undermoon/', '');
}

function incrementVersion(version: string): string {
  return version.replace(/\d+$/, (patch) => `${Number(patch) + 1}`);
}

/** Checks the running processes, not the units. */
async function expectVersion(site: Site, version: string): Promise<void> {
  for (const proxy of (await site.getStatus()).proxies) assert.equal(proxy.version, version);
  for (const machine of site.machines) {
    const executables =
      await machine.run(`for pid in $(systemctl show --state running -P MainPID undermoon-{proxy,broker,coordinator} 'undermoon-backup*')
      do readlink /proc/$pid/exe; done`);
    assert.match(executables, new RegExp(`^(?:/opt/undermoon/${version}-\\S+\n){3,4}$`));
  }
}
