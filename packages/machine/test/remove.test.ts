import { getSyncState } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { inviteMachine, joinMachine, listMachines, PATHS, recoverMachine } from '../src/index.ts';
import { removeMachine, resetMachine } from '../src/index.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createCluster, type Operation } from './fake/site.ts';

const remove =
  ({ address }: FakeMachine): Operation<boolean> =>
  (options) =>
    removeMachine({ ...options, address });

it('replaces a running member although the command is killed at every step', async () => {
  const [site, first, leaving, spare] = await createCluster();
  await expect(site.run(leaving, resetMachine)).rejects.toThrow('this machine is a member');
  site.interruptEverywhere();
  const removing = site.start(first, remove(leaving));
  await site.scheduler.runUntil(() => !site.cluster.registered.includes(leaving.address));
  // Until then, the machine that leaves has the only other copy.
  const replicas = site.cluster.listNodes(spare.address);
  expect(replicas.map(({ sync }) => getSyncState(sync))).toEqual(['in-sync', 'in-sync']);
  // The last interruption came after the last change to the cluster.
  await expect(site.finish(removing)).rejects.toThrow('the cluster has no machine 10.0.0.2');
  expect(site.etcd.voters).toEqual([first.address, spare.address]);
  await expect(site.run(leaving, joinMachine)).rejects.toThrow('was removed from the cluster');

  leaving.write(`${PATHS.config}/proxy.local.conf`, '');
  await site.run(leaving, resetMachine);
  expect([...leaving.services.keys(), ...leaving.enabled]).toEqual([]);
  expect(['/etc', '/opt', '/var'].flatMap((path) => leaving.list(path))).toEqual([
    `${PATHS.config}/proxy.local.conf`,
  ]);
  site.shouldInterrupt = () => false;
  await site.join((await site.run(first, inviteMachine)).token, leaving);
  expect((await site.run(first, listMachines)).risk).toBeNull();
});

it('gives up neither the only copy nor the quorum, and replaces a lost member', async () => {
  const [site, first, lost, spare] = await createCluster();
  const { token } = await site.run(first, inviteMachine);
  lost.powerOff();
  const changeCount = site.changes.length;
  await expect(site.run(first, remove(first))).rejects.toThrow('the only in-sync copy');
  await expect(site.run(first, remove(spare))).rejects.toThrow('no quorum without 10.0.0.3');
  const cancelled = site.run(first, (options) =>
    removeMachine({
      ...options,
      address: lost.address,
      confirm: (text) => Promise.reject(Error(text)),
    }),
  );
  await expect(cancelled).rejects.toThrow('This takes the last spare');
  await expect(site.run(first, recoverMachine)).rejects.toThrow('another etcd member is running');
  expect(site.changes).toHaveLength(changeCount);

  // Raft is unsafe if a member forgets its log.
  const empty = site.boot(lost.address);
  await expect(site.join(token, empty)).rejects.toThrow('etcd still has a member at this address');
  expect(await site.run(first, remove(lost))).toBe(true);
  expect(first.files.get(PATHS.cli)).toContain("BROKER='10.0.0.1:7799,10.0.0.3:7799'");
  await site.join(token, empty);
  expect((await site.run(first, listMachines)).risk).toBeNull();
});

it('recovers the last control machine although the command is killed at every step', async () => {
  const [site, first, second, third] = await createCluster();
  second.powerOff();
  third.powerOff();
  await expect(site.run(first, listMachines)).rejects.toThrow('"undermoon machine recover"');
  await expect(site.run(first, resetMachine)).rejects.toThrow('cannot check whether');
  site.interruptEverywhere();
  // No coordinator may act on the old metadata before the broker has recovered, even after a reboot.
  const { shouldInterrupt } = site;
  const couldAct = new Set<boolean>();
  site.shouldInterrupt = (machine, change) => {
    if (/etcd-recovery|epoch\/recovery/.test(change))
      couldAct.add(first.services.has('coordinator') || first.enabled.has('coordinator'));
    return shouldInterrupt(machine, change);
  };
  expect(await site.run(first, recoverMachine)).toEqual(['10.0.0.2:6001', '10.0.0.3:6001']);
  expect([...couldAct]).toEqual([false]);
  expect(site.etcd.voters).toEqual([first.address]);
  expect([...first.services.keys()]).toEqual(
    expect.arrayContaining(['etcd', 'broker', 'coordinator']),
  );
  expect(first.enabled).toContain('coordinator');
  // No spare is running, so its proxy stays.
  await expect(site.run(first, remove(first))).rejects.toMatchObject({ code: 'REFUSED' });
  expect(await site.run(first, remove(second))).toBe(false);
  expect(site.cluster.registered).toContain(second.address);
});
