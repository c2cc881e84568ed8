import assert from 'node:assert/strict';
import { runWithoutErrors } from '../load.ts';
import type { Machine } from '../machine.ts';
import { findJoinCommand, getInitCommand, type Site } from '../site.ts';
import { PREVIOUS_ARCHIVE, RELEASE_ARCHIVE } from '../workspace.ts';
import { expectVersion, readVersion, UPGRADE } from './upgrades.ts';

/** Sets up the previous release, upgrades one machine at a time, and then rolls back and upgrades all at once. */
export async function upgradeFromPreviousRelease(site: Site): Promise<void> {
  const machines = await site.bootThree();
  const [first, second, third] = machines;
  const current = await readVersion(first);
  const unpack = `mkdir /root/previous; tar -xf ${PREVIOUS_ARCHIVE} -C /root/previous --strip-components=1`;
  const inPrevious = (command: string): string => `${unpack}; /root/previous/bin/${command}`;
  const join = findJoinCommand(await site.add(first, inPrevious(getInitCommand(first))));
  for (const machine of [second, third]) await site.add(machine, inPrevious(join));
  await site.waitUntilHealthy();
  const previous = await readVersion(first);
  const runEverywhere = (archive: string): Promise<unknown> =>
    Promise.all(machines.map((machine) => machine.run(`${UPGRADE} ${archive}`)));

  await runWithoutErrors(site, async () => {
    for (const machine of [first, second]) await expectOnlyBrokerUpgraded(machine, third);
    for (const machine of [third, first, second])
      await machine.run(`${UPGRADE} ${RELEASE_ARCHIVE}`);
    await expectVersion(site, current);
    await runEverywhere(PREVIOUS_ARCHIVE);
    await expectVersion(site, previous);
    await runEverywhere(RELEASE_ARCHIVE);
    await expectVersion(site, current);
  });
}

async function expectOnlyBrokerUpgraded(machine: Machine, older: Machine): Promise<void> {
  const before = new Set((await machine.listInvocations()).split('\n'));
  const { code, stdout, stderr } = await machine.attempt(`${UPGRADE} ${RELEASE_ARCHIVE}`);
  assert.equal(code, 4, stderr);
  assert.ok(stdout.includes(`${older.address}, and then repeat it here`), stdout);
  const after = (await machine.listInvocations()).split('\n');
  assert.equal(after.filter((line) => !before.has(line)).length, 1, 'only the broker restarts');
}
