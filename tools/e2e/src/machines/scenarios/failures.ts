import assert from 'node:assert/strict';
import { until } from '@undermoon/testkit';
import { runWithoutErrors, runWithoutLoss } from '../load.ts';
import { ETCD_PEM, MACHINE_PEM, shortenCertificates } from '../cluster-secrets.ts';
import { PATIENTLY, type Site } from '../site.ts';
import { describeMachine } from './operations.ts';
import { expectThreeVoters } from './setup.ts';

const PAUSE_TARGET_MS = 4000;

/** Loses and replaces one machine after the other, until none of the original ones is left. */
export async function loseEachMachine(site: Site): Promise<void> {
  for (const machine of site.machines.slice()) {
    const { broker } = await site.getStatus();
    const leads = broker.running.some(
      ({ address, isLeader }) => isLeader && address.includes(`${machine.address}:`),
    );
    const role = (await site.listMembers()).includes(machine) ? 'member' : 'spare';
    const pauseMs = await runWithoutLoss(site, () => machine.powerOff());
    const what = `write pause after losing a ${role}${leads ? ' with the leading broker' : ''}`;
    site.reportTime(what, pauseMs, PAUSE_TARGET_MS);
    await machine.destroy();
    await runWithoutErrors(site, async () => {
      await site.remove(machine);
      await site.add(await site.boot());
      await site.waitUntilHealthy();
    });
    await expectThreeVoters(site);
  }
}

/** All machines go down at the same moment, first cleanly and then abruptly. The cluster returns without any command. */
export async function rebootAll(site: Site): Promise<void> {
  await runWithoutLoss(site, () => Promise.all(site.machines.map((machine) => machine.reboot())));
  await runWithoutLoss(site, () => cyclePower(site));
}

/** As if the machines had been powered off for months. */
export async function bootWithExpiredCertificates(site: Site): Promise<void> {
  await runWithoutLoss(site, async () => {
    for (const machine of site.machines) {
      await machine.run('systemctl stop undermoon-sync.timer undermoon-sync');
      await shortenCertificates(machine, 0);
      for (const file of [MACHINE_PEM, ETCD_PEM]) {
        const check = `openssl x509 -in ${file} -checkend 0`;
        const hasExpired = async (): Promise<boolean> =>
          (await machine.attempt(check)).stdout.includes('will expire');
        await until(`${file} has expired`, hasExpired, PATIENTLY);
      }
    }
    await cyclePower(site);
  });
}

/** Only one member survives. One of the lost machines returns after a reset, and a new one replaces the other. */
export async function recoverQuorum(site: Site): Promise<void> {
  const [survivor] = await site.listMembers();
  const [returning, gone] = site.machines.filter((machine) => machine !== survivor);
  assert.ok(returning !== undefined && gone !== undefined);
  await survivor.expectFailure('undermoon machine recover --yes', /split/);
  await runWithoutLoss(site, async () => {
    await Promise.all([returning.powerOff(), gone.powerOff()]);
    const before = await describeMachine(survivor);
    await survivor.run('undermoon machine recover --dry-run');
    assert.equal(await describeMachine(survivor), before);
    await survivor.run('undermoon machine recover --yes');
    await site.add(await site.boot());
    await site.remove(gone);
    await site.remove(returning);
    const reconnect = site.network.isolate([returning.host]);
    await returning.boot();
    await returning.run('undermoon machine reset --force --yes');
    reconnect();
    await site.add(returning);
  });
  await expectThreeVoters(site);
}

async function cyclePower({ machines }: Site): Promise<void> {
  await Promise.all(machines.map((machine) => machine.powerOff()));
  await Promise.all(machines.map((machine) => machine.boot()));
}
