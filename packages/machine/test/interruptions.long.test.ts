import { expect, it } from 'vitest';

import { inviteMachine, removeMachine } from '../src/index.ts';
import { createCluster, createFirstMachine } from './fake/site.ts';
import {
  expectRotated,
  interruptReaddress,
  interruptRotation,
  interruptSetup,
  interruptUpgrade,
  rotate,
} from './scenarios.ts';

// oxlint-disable-next-line vitest/expect-expect -- the scenario has the assertions
it.each([
  ['init and join', interruptSetup],
  ['upgrade', interruptUpgrade],
  ['readdress of the only machine', () => interruptReaddress(1)],
  ['readdress of one of three', () => interruptReaddress(3)],
  ['readdress of a spare', () => interruptReaddress(4)],
  ['rotate', interruptRotation],
])(
  'finishes %s although every machine is killed before every file and step',
  (_, run) => run(),
  600_000,
);

it('lowers maxmemory for a smaller machine although the join is killed at every step', async () => {
  const [site, , token] = await createFirstMachine();
  site.interruptEverywhere();
  await site.join(token, Object.assign(site.boot(), { memoryBytes: 3 * 2 ** 30 }));
  const { redis } = (await site.cluster.broker.client.cluster('demo'))!.config;
  expect([site.cluster.shape, redis?.['maxmemory']]).toEqual(['2x2', String(2 ** 30)]);
});

it('continues a rotation once a lost machine has been replaced', async () => {
  const [site, first, second, lost] = await createCluster();
  const old = first.state!.bundle.credentials;
  const { token } = await site.run(first, rotate());
  await site.run(second, rotate(token));
  site.start(lost, rotate(token));
  await site.scheduler.runUntil(() => lost.state?.rotation?.phase === 2);
  lost.powerOff();
  await site.fail(lost);
  await site.scheduler.runFor(15_000);
  const invitation = await site.run(first, inviteMachine);
  const spare = await site.join(invitation.token);
  await site.run(first, (options) => removeMachine({ ...options, address: lost.address }));
  await expectRotated(site, [first, second, spare], old);
  // The token carries credentials of an earlier phase.
  await expect(site.join(invitation.token)).rejects.toMatchObject({ code: 'REQUIREMENTS' });
});
