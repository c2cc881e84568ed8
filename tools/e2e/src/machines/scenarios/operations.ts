import assert from 'node:assert/strict';
import { until } from '@undermoon/testkit';
import { runWithoutErrors } from '../load.ts';
import type { Machine } from '../machine.ts';
import { readSecrets } from '../cluster-secrets.ts';
import { findScaleCommand, getInitCommand, PATIENTLY, type Site } from '../site.ts';
import { NEWER_ENGINE } from '../workspace.ts';
import { expectVoters } from './setup.ts';

const ARCHIVE = '/var/backups/demo';

/** The commands need no flags or variables on any machine. */
export async function inspectCluster(site: Site): Promise<void> {
  for (const machine of site.machines) {
    assert.match(await machine.run('undermoon status'), /demo: healthy/);
    assert.match(await machine.run('undermoon top --count 1'), /demo/);
    const list = await machine.run('undermoon machine list');
    for (const { address } of site.machines) assert.ok(list.includes(address), list);
    assert.equal(await machine.run(`systemctl list-units --failed --no-legend 'undermoon-*'`), '');
  }
  const { stdout } = await site.first.attempt('undermoon doctor --json');
  const { checks } = JSON.parse(stdout) as {
    checks: { problems: { code: string; severity: string }[] }[];
  };
  const warnings = checks
    .flatMap(({ problems }) => problems)
    .filter(({ severity }) => severity !== 'info');
  // Three shards and their replicas use all servers.
  assert.deepEqual(
    warnings.map(({ code }) => code),
    ['NO_BACKUP', 'NO_SPARE'],
  );
}

/** `--dry-run` changes no file, service, token, metadata or etcd member, and prints no secret. */
export async function checkDryRuns(site: Site): Promise<void> {
  const [member, partner] = await site.listMembers();
  const fresh = await site.boot();
  const commands: readonly (readonly [Machine, string])[] = [
    [fresh, getInitCommand(fresh)],
    [fresh, await site.invite()],
    [member, `undermoon machine upgrade --engine ${NEWER_ENGINE}`],
    [member, 'undermoon machine reset --force'],
    [member, 'undermoon machine sync'],
    [member, 'undermoon machine rotate'],
    [member, 'undermoon machine dns redis.example.com'],
    [member, `undermoon machine backup ${ARCHIVE}`],
  ];
  const describeSite = (): Promise<unknown> =>
    Promise.all([
      ...[fresh, ...site.machines].map(describeMachine),
      member.run('undermoon token list --json'),
      site.getStatus().then(({ epoch }) => epoch),
      expectVoters(site),
    ]);
  // Otherwise the timer could update the list of brokers meanwhile.
  await Promise.all(site.machines.map((machine) => machine.run('undermoon machine sync')));
  const before = await describeSite();
  for (const [machine, command] of commands) {
    const output = await machine.run(`${command} --dry-run 2>&1`);
    if (machine === fresh) assert.match(output, /undermoon-proxy\.service/);
    assert.ok(
      !readSecrets(member).some((secret) => output.includes(secret)),
      `${command} printed a secret`,
    );
  }
  await member.expectFailure(`undermoon machine remove ${partner?.address} --yes`, /no room/);
  assert.deepEqual(await describeSite(), before);
  await fresh.destroy();
}

/** Returns text that changes when a configuration file is written or a service restarts. */
export async function describeMachine(machine: Machine): Promise<string> {
  const files = await machine.run(
    `find /etc /opt -maxdepth 4 -printf '%p %C@\\n'; find /var/lib /var/backups -maxdepth 1 -type d`,
  );
  return files + (await machine.listInvocations());
}

/** A fourth machine takes one command. Following the printed advice, the cluster grows onto it and lets it leave again. */
export async function addFourthMachine(site: Site): Promise<void> {
  const fourth = await site.boot();
  const token = (await site.invite()).replace('undermoon join - <<< ', '');
  await runWithoutErrors(site, async () => {
    const output = await site.add(fourth, `echo ${token} | undermoon join -`);
    assert.match(output, /It is a spare/);
    await expectVoters(site);
    await fourth.run(`${findScaleCommand(output)} --yes`);
    await site.expectShape(4, 1);
    const remove = `undermoon machine remove ${fourth.address}`;
    await fourth.run(`${findScaleCommand(await fourth.expectFailure(remove, /no room/))} --yes`);
    await fourth.run(`${remove} --dry-run`);
    await fourth.expectFailure('undermoon machine reset --yes', /machine remove/);
    await site.remove(fourth);
    await fourth.run('undermoon machine reset --yes');
    await site.expectShape(3, 1);
  });
  assert.equal(await fourth.listInvocations(), '');
  assert.equal(
    await fourth.run(`find /etc /var/lib -path '*undermoon*' -not -type d -not -name 'stamp-*'`),
    '',
  );
  await fourth.destroy();
}

/** One command installs the backup, which keeps running during the following scenarios. */
export async function backUpAndRestore(site: Site): Promise<void> {
  const [machine] = await site.listMembers();
  const send = (command: string): Promise<string> => machine.sendCommand(command);
  await runWithoutErrors(site, async () => {
    assert.equal(await send('set greeting hello'), 'OK\n');
    const output = await machine.run(`undermoon machine backup ${ARCHIVE} --keep 7d 2>&1`);
    assert.match(output, /^warning .* own disk/m);
    await machine.run(`undermoon backup list ${ARCHIVE}`);
    assert.equal(await send('del greeting'), '1\n');
    await waitForBackup(site);
    const log = await machine.run(`undermoon backup log ${ARCHIVE} --command del --key greeting`);
    await machine.run(/undermoon backup restore .*/.exec(log)?.[0] ?? assert.fail(log));
    assert.equal(await send('get greeting'), 'hello\n');
  });
}

/** Waits until the present is restorable, if the cluster has a backup. */
export async function waitForBackup(site: Site): Promise<void> {
  const now = Date.now();
  const isRestorable = async (): Promise<boolean> =>
    (await site.getStatus()).clusters.every(
      ({ backup }) => backup === null || (backup.report?.newestTime ?? 0) > now,
    );
  await until('the backup has caught up', isRestorable, PATIENTLY);
}
