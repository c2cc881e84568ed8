import assert from 'node:assert/strict';
import { runWithoutErrors, runWithoutLoss } from '../load.ts';
import { findJoinCommand, findScaleCommand, getInitCommand, type Site } from '../site.ts';
import { waitUntilFailed } from './failures.ts';
import { expectVoters } from './setup.ts';

/** A single machine keeps its data through an upgrade. A second one adds shards, and leaves again. */
export async function runWithoutReplicas(site: Site): Promise<void> {
  const [first, second] = await Promise.all([site.boot(), site.boot()]);
  const command = findJoinCommand(await site.add(first, `${getInitCommand(first)} --replicas 0`));
  await first.expectFailure('undermoon machine upgrade', /--yes/);
  await runWithoutLoss(site, () => first.run('undermoon machine upgrade --yes'));
  await runWithoutErrors(site, async () => {
    await site.add(second, command);
    await site.expectShape(4, 0);
    const refusal = await first.expectFailure(
      `undermoon machine remove ${second.address}`,
      /no room/,
    );
    await first.run(`${findScaleCommand(refusal)} --yes`);
    await site.remove(second);
    await site.expectShape(2, 0);
  });
  await site.clear();
}

/** With two replicas, five machines run the control plane, and two that have data can fail together. */
export async function loseTwoOfFive(site: Site): Promise<void> {
  site.controlMachines = 5;
  const first = await site.boot();
  const init = `undermoon init demo --address ${first.address} --servers 3 --replicas 2`;
  const command = findJoinCommand(await site.add(first, init));
  while (site.machines.length < 5) await site.add(await site.boot(), command);
  await site.expectShape(3, 2);
  await expectVoters(site);
  const lost = (await site.listMembers()).slice(0, 2);
  assert.equal(lost.length, 2);
  await runWithoutLoss(
    site,
    () => Promise.all(lost.map((machine) => machine.powerOff())),
    () => waitUntilFailed(site, lost),
  );
  site.machines = site.machines.filter(({ isRunning }) => isRunning);
  for (const machine of lost) await site.remove(machine);
  await site.waitUntilHealthy();
  await site.expectShape(3, 2);
  await site.clear();
}
