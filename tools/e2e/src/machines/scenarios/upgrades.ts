import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { runWithoutErrors } from '../load.ts';
import type { Machine } from '../machine.ts';
import type { Site } from '../site.ts';
import { NEWER_ENGINE, RELEASE_ARCHIVE, UNPACKED_RELEASE } from '../workspace.ts';

export const UPGRADE = 'undermoon machine upgrade';
const NEXT_ARCHIVE = '/root/next.tar.gz';

/** Upgrades one machine at a time, and rolls back on all of them at once. */
export async function upgradeAndRollBack(site: Site): Promise<void> {
  const previous = await readVersion(site.first);
  const next = await distributeNextVersion(site);
  await runWithoutErrors(site, async () => {
    for (const machine of site.machines) await machine.run(`${UPGRADE} ${NEXT_ARCHIVE}`);
    await expectVersion(site, next);
    await Promise.all(site.machines.map((machine) => machine.run(`${UPGRADE} ${RELEASE_ARCHIVE}`)));
    await expectVersion(site, previous);
  });
}

/** Kills the upgrade of a control machine that serves slots. */
export async function killUpgrade(site: Site): Promise<void> {
  const [member] = await site.listMembers();
  const next = await distributeNextVersion(site);
  const upgrade = `${UPGRADE} ${NEXT_ARCHIVE}`;
  await runWithoutErrors(site, async () => {
    await member.runKilledAtEveryStep(upgrade);
    for (const machine of site.machines) if (machine !== member) await machine.run(upgrade);
  });
  await expectVersion(site, next);
}

/** Upgrades every machine from Debian's Redis to a newer one at another path. */
export async function upgradeRedis(site: Site): Promise<void> {
  await runWithoutErrors(site, async () => {
    for (const machine of site.machines) await machine.run(`${UPGRADE} --engine ${NEWER_ENGINE}`);
  });
  for (const machine of site.machines) {
    for (const port of [7001, 7002]) {
      const pid = await machine.findServicePid(`redis@${port}`);
      assert.equal(
        await machine.run(`readlink /proc/$(pgrep --parent ${pid})/exe`),
        await machine.run(`realpath ${NEWER_ENGINE}`),
      );
    }
  }
}

/** Gives every machine an archive that differs only in its version, and returns that. */
async function distributeNextVersion({ first, machines }: Site): Promise<string> {
  const current = await readVersion(first);
  const next = incrementVersion(current);
  await first.run(`cp -r ${UNPACKED_RELEASE} /root/next; cd /root/next
    sed -i 's/"${current.replaceAll('.', '\\.')}"/"${next}"/' release.json node_modules/undermoon*/{package.json,dist/*.js}
    cut -c 67- ${UNPACKED_RELEASE}/SHA256SUMS | xargs -d '\\n' sha256sum >SHA256SUMS
    cd ..; tar -c --remove-files next | gzip --fast >${NEXT_ARCHIVE}`);
  for (const machine of machines.filter((each) => each !== first))
    copyFileSync(first.resolve(NEXT_ARCHIVE), machine.resolve(NEXT_ARCHIVE));
  return next;
}

export async function readVersion(machine: Machine): Promise<string> {
  return (await machine.run('undermoon --version')).trim().replace('undermoon/', '');
}

function incrementVersion(version: string): string {
  return version.replace(/\d+$/, (patch) => `${Number(patch) + 1}`);
}

/** Checks the running processes, not the units. */
export async function expectVersion(site: Site, version: string): Promise<void> {
  for (const proxy of (await site.getStatus()).proxies) assert.equal(proxy.version, version);
  for (const machine of site.machines) {
    assert.equal(await readVersion(machine), version);
    assert.match(await machine.run('ls /opt/undermoon'), /^(?:\d\S+\n){2}$/);
    const executables =
      await machine.run(`for pid in $(systemctl show --state running -P MainPID undermoon-{proxy,broker,coordinator} 'undermoon-backup*')
      do readlink /proc/$pid/exe; done`);
    assert.match(executables, new RegExp(`^(?:/opt/undermoon/${version}-\\S+\n){3,4}$`));
  }
}
