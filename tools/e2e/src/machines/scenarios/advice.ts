// These scenarios run the commands that a refusal prints.
import assert from 'node:assert/strict';
import { runWithoutErrors, runWithoutLoss } from '../load.ts';
import type { Machine } from '../machine.ts';
import { getInitCommand, type Site } from '../site.ts';
import { waitUntilFailed } from './failures.ts';
import { expectVoters } from './setup.ts';

/** One in each quarter of the slots. */
const KEYS = ['a', 'b', 'c', 'd'];

/** A single machine reboots with a new address. Then one of two, which etcd needs for its quorum, gets one under load. */
export async function changeAddresses(site: Site): Promise<void> {
  const [first, second] = await Promise.all([site.boot(), site.boot()]);
  await site.add(first, getInitCommand(first));
  for (const key of KEYS) assert.equal(await first.sendCommand(`set ${key} kept`), 'OK\n');
  first.changeAddress();
  await first.shutDown();
  await first.boot();
  const status = await first.expectFailure('undermoon status', /no longer has the address/);
  await first.run(findAdvice(status));
  for (const key of KEYS) assert.equal(await first.sendCommand(`get ${key}`), 'kept\n');

  await site.add(second);
  await runWithoutLoss(site, async () => {
    second.changeAddress();
    await readdress(second);
  });
  for (const key of KEYS) assert.equal(await second.sendCommand(`get ${key}`), 'kept\n');
  await site.expectShape(2, 1);
  await site.clear();
}

/** One of three machines is failed over for its new address, and returns. */
export async function changeOneAddress(site: Site): Promise<void> {
  const machine = site.machines.at(-1) ?? assert.fail();
  const { address } = machine;
  await runWithoutLoss(site, async () => {
    machine.changeAddress();
    await waitUntilFailed(site, [{ address }]);
    await site.first.expectFailure('undermoon machine rotate', /needs every machine/);
    await readdress(machine);
  });
  await site.expectShape(3, 1);
  assert.ok((await expectVoters(site)).includes(`//${machine.address}:2380`));
  await site.clear();
}

/** A refused removal costs no etcd member. Then the machine with the leading broker removes itself. */
export async function removeOneOfTwo(site: Site): Promise<void> {
  const [first, second] = await Promise.all([site.boot(), site.boot()]);
  await site.add(first, `${getInitCommand(first)} --durability replicated_strict`);
  await site.add(second);
  site.controlMachines = 2;
  const remove = `${findAdvice(await first.expectFailure('undermoon machine reset', /is a member/))} --yes`;
  const refusal = await first.expectFailure(remove, /no room/);
  await expectVoters(site);
  site.machines = [second];
  site.controlMachines = 1;
  await runWithoutErrors(site, async () => {
    await first.run(`${findAdvice(refusal)} --yes`);
    await first.run(`${findAdvice(refusal, 1)} --yes`);
    assert.match(await first.run(remove), /was removed/);
  });
  await first.run(
    `${findAdvice(await first.expectFailure('undermoon join', /was removed/))} --yes`,
  );
  await expectVoters(site);
  await site.expectShape(2, 0);
  await site.clear();
}

async function readdress(machine: Machine): Promise<void> {
  const refusal = await machine.expectFailure('undermoon machine list', /address has changed/);
  assert.match(await machine.run(findAdvice(refusal)), /It serves the cluster demo/);
}

function findAdvice(output: string, index = 0): string {
  return output.match(/(?<=")undermoon [^"]+/g)?.[index] ?? assert.fail(`no advice in:\n${output}`);
}
