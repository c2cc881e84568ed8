import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { until } from '@undermoon/testkit';
import { runWithoutErrors } from '../load.ts';
import { expectNoPlaintext } from '../cluster-secrets.ts';
import type { Machine } from '../machine.ts';
import { findJoinCommand, getInitCommand, PATIENTLY, type Site } from '../site.ts';

const SETUP_TARGET_MS = 90_000;

/** Three commands give a cluster that serves from the first one on, and is encrypted from the first packet. */
export async function runThreeCommands(site: Site): Promise<void> {
  const machines = await site.bootThree();
  const [first, ...others] = machines;
  await first.expectFailure(
    'undermoon init demo --engine /missing --etcd /missing --address 192.0.2.1',
    /--engine[^]*--etcd[^]*--address/,
  );

  await expectNoPlaintext(site, machines, async () => {
    const startedAt = performance.now();
    const output = await site.add(first, getInitCommand(first));
    assert.match(output, /no replica yet/);
    assert.equal(await first.sendCommand('set greeting hello'), 'OK\n');
    const command = findJoinCommand(output);
    await runWithoutErrors(site, async () => {
      const outputs: string[] = [];
      for (const machine of others) outputs.push(await site.add(machine, command));
      site.reportTime('three commands', performance.now() - startedAt, SETUP_TARGET_MS);
      assert.match(outputs.join(), /2 shards with one replica[^]*3 shards[^]*Any one machine can/);
    });
    await site.expectShape(3, 1);
    await expectVoters(site);
    assert.equal(await first.sendCommand('get greeting'), 'hello\n');
    await expectUnixSockets(site);
    return command.split(' ').slice(-1);
  });
}

/** Three machines compete for two control seats, and for changing the cluster. */
export async function joinConcurrently(site: Site): Promise<void> {
  const [first, others] = await Promise.all([site.boot(), site.bootThree()]);
  const command = findJoinCommand(await site.add(first, getInitCommand(first)));
  await joinBehindFirewall(site, others[0], command);
  await Promise.all(others.map((machine) => site.add(machine, command)));
  await site.waitUntilHealthy();
  await site.expectShape(3, 1);
  const voters = await expectVoters(site);
  const fourth = others.find(({ address }) => !voters.includes(`//${address}:`));
  assert.ok(fourth !== undefined);
  assert.doesNotMatch(await fourth.listInvocations(), /etcd|broker|coordinator/);
  await runWithoutErrors(site, () => site.remove(fourth));
  await fourth.destroy();
}

/** The join names the blocked port, and installs nothing. */
async function joinBehindFirewall(site: Site, machine: Machine, command: string): Promise<void> {
  const [nsenter = '', ...enter] = site.network.on(machine.host);
  const nft = (rules: string): unknown => execFileSync(nsenter, [...enter, 'nft', rules]);
  nft(
    'table ip firewall { chain input { type filter hook input priority 0; tcp dport 7001 drop; }; }',
  );
  await machine.expectFailure(command, new RegExp(`cannot connect to ${machine.address}:7001`));
  await machine.run('test ! -e /etc/undermoon/machine.json');
  nft('delete table ip firewall');
}

/** Kills `init`, the `join` that adds the replicas, and the one that adds a shard. */
export async function killJoins(site: Site): Promise<void> {
  const [first, second, third] = await site.bootThree();
  const command = findJoinCommand(await first.runKilledAtEveryStep(getInitCommand(first)));
  await second.runKilledAtEveryStep(command);
  site.machines.push(first, second);
  await runWithoutErrors(site, () => third.runKilledAtEveryStep(command));
  site.machines.push(third);
  await site.expectShape(3, 1);
  await expectVoters(site);
}

/** Checks that every proxy is connected to its first server's Unix socket, which other users cannot reach. */
export async function expectUnixSockets({ machines }: Site): Promise<void> {
  const cli = 'redis-cli -s /run/undermoon-redis-7001/redis.sock';
  for (const machine of machines) {
    // This client uses TLS, so that it does not count itself.
    const list = `REDISCLI_AUTH=$(head -1 /etc/undermoon/credentials/redis-password) \\
      redis-cli --tls --cacert /etc/undermoon/ca.crt -h ${machine.address} -p 7001 client list`;
    const isConnected = async (): Promise<boolean> =>
      (await machine.run(list)).includes(' flags=U ');
    await until(`the proxy of ${machine.address} uses the Unix socket`, isConnected, PATIENTLY);
    await machine.expectFailure(
      `setpriv --reuid nobody --regid nogroup --clear-groups ${cli} ping`,
      /Permission denied/,
    );
  }
}

/** Checks that etcd has all its members and no learner, and returns their list. */
export async function expectVoters({ first, controlMachines }: Site): Promise<string> {
  const members = await first.run(`cd /etc/undermoon/control
    etcdctl --endpoints https://${first.address}:2379 --cacert etcd-ca.crt --cert etcd.pem --key etcd.pem member list`);
  assert.match(members, new RegExp(`^(?:\\w+, started, .*, false\n){${controlMachines}}$`));
  return members;
}
