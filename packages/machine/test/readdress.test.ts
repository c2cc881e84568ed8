import { expect, it } from 'vitest';

import { joinMachine, listMachines, readdressMachine, recoverMachine } from '../src/index.ts';
import { resetMachine, upgradeMachine } from '../src/index.ts';
import { createCluster, createFirstMachine, type Operation } from './fake/site.ts';
import { CPU_BOUND, interruptReaddress, remove } from './scenarios.ts';

// oxlint-disable-next-line vitest/expect-expect -- the scenario has the assertions
it('moves one of two machines although the command is killed at every step', CPU_BOUND, () =>
  interruptReaddress(2, ['10.0.1.1']),
);

it('recognizes a changed address, and copes with another change halfway', CPU_BOUND, async () => {
  const [site, first] = await createFirstMachine();
  site.changeAddress(first, '10.0.1.1');
  for (const operation of [listMachines, joinMachine, upgradeMachine, recoverMachine, resetMachine])
    expect(await site.getRefusal(first, operation)).toMatch(/10.0.0.1 to 10.0.1.1.*readdress"/);
  site.shouldInterrupt = (machine, change) => {
    if (change.endsWith('start undermoon-broker')) machine.powerOff();
    return false;
  };
  await expect(site.run(first, readdressMachine)).rejects.toThrow('killed');
  expect(await site.getRefusal(first, listMachines)).toMatch('not finished changing its address');
  site.shouldInterrupt = () => false;
  site.changeAddress(first, '10.0.2.1');
  await site.run(first, readdressMachine);
  const { machines } = await site.run(first, listMachines);
  expect(machines).toMatchObject([{ address: '10.0.2.1', cluster: 'demo', problem: null }]);
});

it('changes nothing unless the machine can return', CPU_BOUND, async () => {
  const [site, first, second, third] = await createCluster();
  const onCopy =
    (address: string): Operation<void> =>
    ({ system }) =>
      readdressMachine({ system: { ...system, listAddresses: () => [address] } });
  expect(await site.getRefusal(third, onCopy('10.0.1.3'))).toMatch('runs undermoon at 10.0.0.3');
  site.changeAddress(third, '10.0.1.3');
  expect(await site.getRefusal(third, onCopy(second.address))).toMatch('an unused address');
  site.cluster.dropped.add('10.0.0.1 10.0.1.3:2380');
  expect(await site.getRefusal(third, readdressMachine)).toMatch('connect to 10.0.1.3:2380');
  site.cluster.dropped.clear();
  for (const machine of [first, second]) machine.crash('etcd');
  expect(await site.getRefusal(third, readdressMachine)).toMatch('no quorum');
  for (const machine of [first, second]) machine.start('etcd');

  // An operator has taken it for lost.
  await site.fail({ address: '10.0.0.3' });
  expect(await site.run(first, remove({ address: '10.0.0.3' }))).toBe(false);
  await site.run(third, readdressMachine);
  expect(await site.run(first, listMachines)).toMatchObject({ risk: null, controlAdvice: null });
  expect(site.cluster.registered).toEqual(['10.0.0.1', '10.0.0.2', '10.0.1.3']);
});
