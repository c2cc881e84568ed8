import assert from 'node:assert/strict';
import { readGuideCommands } from '../guide.ts';
import { findJoinCommand, type Site } from '../site.ts';
import { UNPACKED_RELEASE } from '../workspace.ts';

const COMMANDS_MAX = 4;
const EXPOSURE_MAX = 3;

/** The guide's commands take three bare machines to a healthy cluster, and then remove every trace of it. */
export async function installAndUninstall(site: Site): Promise<void> {
  const preparation = readGuideCommands('Install');
  assert.ok(preparation.length < COMMANDS_MAX, 'init or join must be at most the fourth command');
  const [init = ''] = readGuideCommands('Create a cluster');
  let join: string | undefined;
  for (const machine of await site.bootThree()) {
    // There is no mirror to ask, so apt installs the packages from its cache.
    await machine.run(`rm -r /usr/bin/undermoon ${UNPACKED_RELEASE}
      dpkg --purge redis-server redis-tools etcd-server
      echo 'APT::Get::Assume-Yes "true"; Acquire::Retries "0";' >/etc/apt/apt.conf.d/offline
      test -z "$(type -p node undermoon redis-server etcd)"`);
    // Any user could plant these.
    await machine.run(`install -D /bin/false /tmp/undermoon-0/bin/undermoon
      touch /tmp/undermoon-0-linux-x64.tar.gz`);
    for (const command of preparation) await machine.run(`cd /tmp; ${command}`);
    const output = await site.add(
      machine,
      `cd /tmp; ${join ?? init.replace('10.0.0.1', machine.address)}`,
    );
    join ??= output.split('\n').find((line) => line.endsWith(findJoinCommand(output)));
    await machine.run('rm -r /root/undermoon-* /tmp/undermoon-0*');
  }
  await site.waitUntilHealthy();
  assert.equal(await site.first.sendCommand('set greeting hello'), 'OK\n');

  const uninstall = readGuideCommands('Uninstall').join('\n');
  for (const machine of site.machines) {
    await machine.run(uninstall.replace('machine reset', '$& --force --yes'));
    assert.equal(await machine.listInvocations(), '');
    assert.equal(await machine.run(`find / -xdev -name '*undermoon*'`), '');
    assert.doesNotMatch(await machine.run('getent group; ps -eo args'), /undermoon|redis-server/);
  }
  await site.clear();
}

/** Every unit is sandboxed. The other scenarios show that they still work. */
export async function checkSandboxes(site: Site): Promise<void> {
  const [machine] = await site.listMembers();
  await machine.run('undermoon machine backup /var/backups/demo --keep 7d');
  await machine.run('systemctl start undermoon-sync');
  const files = await machine.run('cd /etc/systemd/system; ls undermoon-*.service');
  const exposed: string[] = [];
  for (const unit of files.replace('@', '@7001').trim().split('\n')) {
    const report = await machine.run(`systemd-analyze security ${unit}`);
    const score =
      /Overall exposure level for \S+ ([\d.]+)/.exec(report)?.[1] ?? assert.fail(report);
    console.info(`  ${unit}: ${score}`);
    if (Number(score) > EXPOSURE_MAX) exposed.push(report);
  }
  assert.equal(exposed.join('\n'), '');
}
