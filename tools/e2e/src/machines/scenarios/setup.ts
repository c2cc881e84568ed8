import assert from 'node:assert/strict';
import { runWithoutErrors } from '../load.ts';
import { expectNoPlaintext } from '../cluster-secrets.ts';
import { findJoinCommand, getInitCommand, type Site } from '../site.ts';

const SETUP_TARGET_MS = 90_000;

/** Three commands give a healthy cluster, which is encrypted from the first packet. */
export async function runThreeCommands(site: Site): Promise<void> {
  const machines = await site.bootThree();
  const [first] = machines;
  await first.expectFailure(
    'undermoon init demo --engine /missing --etcd /missing --address 192.0.2.1',
    /--engine[^]*--etcd[^]*--address/,
  );

  await expectNoPlaintext(site, machines, async () => {
    const startedAt = performance.now();
    const command = await site.setUp(machines);
    site.reportTime('three commands', performance.now() - startedAt, SETUP_TARGET_MS);
    await runWithoutErrors(site, () => expectThreeVoters(site));
    return command.split(' ').slice(-1);
  });
}

/** Three machines compete for two control seats, and for creating the cluster. */
export async function joinConcurrently(site: Site): Promise<void> {
  const [first, others] = await Promise.all([site.boot(), site.bootThree()]);
  const command = findJoinCommand(await site.add(first, getInitCommand(first)));
  await Promise.all(others.map((machine) => site.add(machine, command)));
  await site.waitUntilHealthy();
  const voters = await expectThreeVoters(site);
  const fourth = others.find(({ address }) => !voters.includes(`//${address}:`));
  assert.ok(fourth !== undefined);
  assert.doesNotMatch(await fourth.listInvocations(), /etcd|broker|coordinator/);
  await runWithoutErrors(site, () => site.remove(fourth));
  await fourth.destroy();
}

/** Kills `init`, the `join` that creates the cluster, and a `join` to the serving cluster. */
export async function killJoins(site: Site): Promise<void> {
  const [first, second, third] = await site.bootThree();
  const command = findJoinCommand(await first.runKilledAtEveryStep(getInitCommand(first)));
  await second.runKilledAtEveryStep(command);
  site.machines.push(first, second);
  await runWithoutErrors(site, () => third.runKilledAtEveryStep(command));
  site.machines.push(third);
  await expectThreeVoters(site);
}

/** Checks that etcd has three members and no learner, and returns their list. */
export async function expectThreeVoters({ first }: Site): Promise<string> {
  const members = await first.run(`cd /etc/undermoon/control
    etcdctl --endpoints https://${first.address}:2379 --cacert etcd-ca.crt --cert etcd.pem --key etcd.pem member list`);
  assert.match(members, /^(?:\w+, started, .*, false\n){3}$/);
  return members;
}
