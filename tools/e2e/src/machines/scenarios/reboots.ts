import assert from 'node:assert/strict';
import { until } from '@undermoon/testkit';
import { runWithoutErrors, runWithoutLoss } from '../load.ts';
import type { Machine } from '../machine.ts';
import { PATIENTLY, type Site } from '../site.ts';
import { cyclePower, waitUntilFailed } from './failures.ts';
import { expectUnixSockets } from './setup.ts';

const SHUTDOWN_TARGET_MS = 60_000;

/** Reboots each machine in turn, without a client error, a failover or a full sync. */
export async function rebootInTurn(site: Site): Promise<void> {
  const since = new Date();
  await runWithoutErrors(site, async () => {
    for (const machine of site.machines) {
      const others = site.machines.filter((other) => other !== machine);
      const fullSyncs = await countFullSyncs(others);
      await shutDown(site, [machine]);
      const isMissed = async (): Promise<boolean> => (await findProxy(site, machine)).isReported;
      await until('the coordinators miss the machine', isMissed, PATIENTLY);
      await machine.boot();
      const hasMaster = async (): Promise<boolean> =>
        (await findProxy(site, machine)).nodes.some(({ role }) => role === 'master');
      await until('it has its master back', hasMaster, PATIENTLY);
      await site.waitUntilHealthy();
      assert.equal(await countFullSyncs(site.machines), fullSyncs, 'there was a full sync');
    }
  });
  assert.doesNotMatch(
    await readEvents(site, since),
    /"kind": ?"(?:failover|proxy-failed|server-removed|master-restarted)"/,
  );
}

/** All machines stop: cleanly at once, cleanly in turn, and abruptly. Only the last raises an alarm. */
export async function rebootAll(site: Site): Promise<void> {
  const { machines } = site;
  const since = new Date();
  for (const groups of [[machines], machines.map((machine) => [machine])]) {
    await runWithoutLoss(site, async () => {
      for (const group of groups) await shutDown(site, group);
      await Promise.all(machines.map((machine) => machine.boot()));
    });
    assert.doesNotMatch(await readEvents(site, since), /may have (?:been )?lost/);
  }
  await runWithoutLoss(site, () => cyclePower(site));
  assert.match(await readEvents(site, since), /may have been lost/);
  await expectUnixSockets(site);
}

/** A machine that stays off for longer than its grace period counts as failed, and can still return. */
export async function exceedGracePeriod(site: Site): Promise<void> {
  const { first } = site;
  const since = new Date();
  await first.run(`mkdir /run/systemd/system/undermoon-handover.service.d && cd $_
    printf '[Service]\\nEnvironment=GRACE_PERIOD=20s\\n' > grace.conf
    systemctl daemon-reload`);
  await runWithoutLoss(site, async () => {
    await first.shutDown();
    await waitUntilFailed(site, [first]);
    assert.match(await readEvents(site, since), /proxy-drained.*proxy-undrained.*proxy-failed/s);
    await first.boot();
  });
}

async function shutDown(site: Site, machines: readonly Machine[]): Promise<void> {
  const startedAt = performance.now();
  await Promise.all(machines.map((machine) => machine.shutDown()));
  const what = `shutdown of ${machines.map(({ address }) => address).join(', ')}`;
  site.reportTime(what, performance.now() - startedAt, SHUTDOWN_TARGET_MS);
}

async function findProxy(site: Site, { address }: Machine) {
  return (await site.getStatus()).proxies.find(({ host }) => host === address) ?? assert.fail();
}

function readEvents(site: Site, since: Date): Promise<string> {
  return site.first.run(`undermoon events --since ${since.toISOString()} --raw --json`);
}

/** Counts the full syncs that the running servers of these machines have served. */
async function countFullSyncs(machines: readonly Machine[]): Promise<number> {
  const script = `export REDISCLI_AUTH=$(head -n 1 /etc/undermoon/credentials/redis-password)
    for socket in /run/undermoon-redis-*/redis.sock; do redis-cli -s $socket info stats | grep sync_full; done`;
  const outputs = await Promise.all(machines.map((machine) => machine.run(script)));
  return [...outputs.join().matchAll(/\d+/g)].reduce((sum, [count]) => sum + Number(count), 0);
}
