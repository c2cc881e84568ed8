import assert from 'node:assert/strict';
import { until } from '@undermoon/testkit';
import { runWithoutErrors, runWithoutLoss } from '../load.ts';
import { ETCD_PEM, MACHINE_PEM, shortenCertificates } from '../cluster-secrets.ts';
import type { Machine } from '../machine.ts';
import { PATIENTLY, type Site } from '../site.ts';
import { describeMachine } from './operations.ts';
import { expectVoters } from './setup.ts';

/** A machine without power is silent, so both include the failure timeout. */
const PAUSE_TARGET_MS = 7000;
const LEADER_PAUSE_TARGET_MS = 10_000;

/** Loses and replaces one machine after the other, until none of the original ones is left. */
export async function loseEachMachine(site: Site): Promise<void> {
  for (const machine of site.machines.slice()) {
    const { broker } = await site.getStatus();
    const leads = broker.running.some(
      ({ address, isLeader }) => isLeader && address.includes(`${machine.address}:`),
    );
    const pauseMs = await runWithoutLoss(
      site,
      () => machine.powerOff(),
      () => waitUntilFailed(site, [machine]),
    );
    const what = `write pause after losing a machine${leads ? ' with the leading broker' : ''}`;
    site.reportTime(what, pauseMs, leads ? LEADER_PAUSE_TARGET_MS : PAUSE_TARGET_MS);
    await machine.destroy();
    assert.match(await site.remove(machine), /next machine that joins/);
    await runWithoutErrors(site, async () => {
      assert.match(await site.add(await site.boot()), /Any one machine can fail/);
      await site.waitUntilHealthy();
    });
    await site.expectShape(3, 1);
    await expectVoters(site);
  }
}

/** Stops a proxy, a broker and a Redis server with a signal. Their watchdogs kill them, and systemd restarts them. */
export async function freezeProcesses(site: Site): Promise<void> {
  const machine = site.first;
  const units = 'undermoon-proxy undermoon-broker undermoon-redis@7001';
  const isRestarted = async (): Promise<boolean> => {
    const counts = await machine.run(`systemctl show --value --property NRestarts ${units}`);
    return counts.split(/\s+/).filter((count) => count === '1').length === 3;
  };
  await runWithoutLoss(site, async () => {
    await machine.run(
      'systemctl kill --kill-whom main --signal STOP undermoon-proxy undermoon-broker',
    );
    await machine.run(
      'kill -STOP $(for p in $(cat /proc/$(systemctl show --value --property MainPID undermoon-redis@7001)/task/*/children); do grep -q bash /proc/$p/comm || echo $p; done)',
    );
    await until('all three have been restarted', isRestarted, {
      timeoutMs: 150_000,
      intervalMs: 2000,
    });
  });
  // Flap damping would keep masters off this machine in the next scenario.
  await site.clear();
}

/** Takes the whole replacement delay. Without a spare, the cluster stays degraded afterwards. */
export async function waitUntilFailed(
  site: Site,
  lost: readonly Pick<Machine, 'address'>[],
): Promise<void> {
  const isFailed = async (): Promise<boolean> => {
    const failed = (await site.getStatus()).proxies.filter((proxy) => proxy.isFailed);
    return lost.every((machine) => failed.some(({ host }) => host === machine.address));
  };
  await until('the lost machines have been failed over', isFailed, PATIENTLY);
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

/** Only one machine survives, with a copy of every shard. One of the lost machines returns after a reset, and a new one replaces the other. */
export async function recoverQuorum(site: Site): Promise<void> {
  await site.first.run('undermoon cluster scale demo --shards 2 --yes');
  const { proxies } = await site.getStatus();
  const full = proxies.find(({ nodes }) => nodes.every(({ shard }) => shard !== null));
  const survivor = site.machines.find(({ address }) => address === full?.host) ?? assert.fail();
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
  await survivor.run('undermoon cluster scale demo --shards 3 --yes');
  await expectVoters(site);
}

export async function cyclePower({ machines }: Site): Promise<void> {
  await Promise.all(machines.map((machine) => machine.powerOff()));
  await Promise.all(machines.map((machine) => machine.boot()));
}
