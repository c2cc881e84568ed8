import { expect, it } from 'vitest';

import { inviteMachine, listMachines } from '../src/index.ts';
import { getProgressKey } from './fake/invariants.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createCluster } from './fake/site.ts';
import { CPU_BOUND, expectRotated, interruptRotation, rotate } from './scenarios.ts';

// oxlint-disable-next-line vitest/expect-expect -- the scenario has the assertions
it('keeps its invariant when a machine is killed at every step', CPU_BOUND, () =>
  interruptRotation(['10.0.0.1']),
);

it('waits for machines that lack the token or are down, and lists them', async () => {
  const [site, ...machines] = await createCluster();
  const [first, second, third] = machines;
  const old = first.state!.bundle.credentials;
  const expectListed = async (
    rotation: object | null,
    on: FakeMachine[] = [first, second],
  ): Promise<void> => {
    for (const each of on) expect((await site.run(each, listMachines)).rotation).toEqual(rotation);
  };
  await expectListed(null, [first]);
  const { token } = await site.run(first, rotate());
  await site.scheduler.runFor(1);
  await expectListed({
    goal: 'receive the new credentials',
    waitingFor: [second.address, third.address],
    command: 'undermoon machine rotate - <<< TOKEN',
    tokenHolder: first.address,
  });
  expect(await site.run(first, rotate())).toMatchObject({ token });
  await expect(site.run(second, rotate())).rejects.toThrow(/in progress/);
  await expect(site.run(second, inviteMachine)).rejects.toThrow(/in progress/);
  await expect(site.run(second, rotate('umr1.0'))).rejects.toMatchObject({ code: 'TOKEN' });

  await site.run(second, rotate(token));
  site.start(third, rotate(token));
  await site.scheduler.runUntil(() => third.state?.rotation?.phase === 5);
  third.powerOff();
  await site.scheduler.runFor(8000);
  // A removed machine could write this.
  const genuine = site.etcd.get(getProgressKey(third.address))!;
  site.etcd.put(getProgressKey(third.address), genuine.replace(/\d$/, '5'));
  await site.scheduler.runFor(6000);
  site.etcd.put(getProgressKey(third.address), genuine);
  const stalled = {
    goal: 'use the new passwords',
    waitingFor: [third.address],
    command: 'systemctl start undermoon-rotate',
    tokenHolder: null,
  };
  await expectListed(stalled, [first]);
  await site.powerOn(third);
  await expectRotated(site, machines, old);
  await expectListed(null, [first]);
  await expect(site.run(first, rotate('umr1.0'))).rejects.toMatchObject({ code: 'TOKEN' });

  // The records of the first rotation do not count for the second.
  await site.run(third, rotate());
  await expectListed(
    {
      goal: 'receive the new credentials',
      waitingFor: [first.address, second.address],
      command: 'undermoon machine rotate - <<< TOKEN',
      tokenHolder: third.address,
    },
    [first, third],
  );
});
