import { getSyncState } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { inviteMachine, joinMachine, listMachines, PATHS, recoverMachine } from '../src/index.ts';
import { removeMachine, resetMachine } from '../src/index.ts';
import { createCluster, createFirstMachine } from './fake/site.ts';
import { CPU_BOUND, remove } from './scenarios.ts';

it(
  'replaces a running member although the command is killed at every step',
  CPU_BOUND,
  async () => {
    const [site, first, leaving, third] = await createCluster();
    const changeCount = site.changes.length;
    await expect(site.run(first, remove(leaving))).rejects.toThrow('no room for its servers');
    expect(site.changes).toHaveLength(changeCount);
    const spare = await site.join((await site.run(first, inviteMachine)).token);
    await expect(site.run(leaving, resetMachine)).rejects.toThrow('this machine is a member');
    site.interruptEverywhere();
    const removing = site.start(first, remove(leaving));
    await site.scheduler.runUntil(() => !site.cluster.registered.includes(leaving.address));
    // Until then, the machine that leaves has the only other copy.
    const replicas = site.cluster.listNodes(spare.address);
    expect(replicas.map(({ sync }) => getSyncState(sync))).toEqual(['in-sync', 'in-sync']);
    // The last interruption came after the last change to the cluster.
    await expect(site.finish(removing)).rejects.toThrow('the cluster has no machine 10.0.0.2');
    expect(site.etcd.voters).toEqual([first.address, third.address]);
    await expect(site.run(leaving, joinMachine)).rejects.toThrow('was removed from the cluster');

    leaving.write(`${PATHS.config}/proxy.local.conf`, '');
    await site.run(leaving, resetMachine);
    expect([...leaving.services.keys(), ...leaving.enabled]).toEqual([]);
    expect(['/etc', '/var'].flatMap((path) => leaving.list(path))).toEqual([
      `${PATHS.config}/proxy.local.conf`,
    ]);
    site.shouldInterrupt = () => false;
    expect((await site.run(first, listMachines)).controlAdvice).toMatch(/join" on 10.0.0.4$/);
    await site.run(spare, joinMachine);
    expect(await site.run(first, listMachines)).toMatchObject({ risk: null, controlAdvice: null });
  },
);

it('does not give up the only copy, and replaces a lost member', async () => {
  const [site, first, lost] = await createCluster();
  const { token } = await site.run(first, inviteMachine);
  await site.join(token);
  lost.powerOff();
  const changeCount = site.changes.length;
  await expect(site.run(first, remove(first))).rejects.toThrow('the only in-sync copy');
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

it('lets the next machine replace a lost one that the others have no room for', async () => {
  const [site, first, lost] = await createCluster();
  const { token } = await site.run(first, inviteMachine);
  lost.powerOff();
  await site.fail(lost);
  expect(await site.run(first, remove(lost))).toBe(false);
  expect(site.etcd.voters).not.toContain(lost.address);
  await site.join(token);
  expect(site.cluster.registered).toEqual(['10.0.0.1', '10.0.0.3', '10.0.0.4']);
  expect(site.cluster.shape).toBe('3x2');
  expect(await site.run(first, listMachines)).toMatchObject({ risk: null, controlAdvice: null });
});

it.each([
  [1, ['2x2', '2x1']],
  [0, ['4x1', '2x1']],
])('shrinks to one machine by following the advice, with %i replicas', async (replicas, shapes) => {
  const [site, first, token] = await createFirstMachine({ replicas });
  const leaving = [await site.join(token), await site.join(token)];
  for (const [index, machine] of leaving.entries()) {
    await site.follow(await site.run(first, remove(machine)).then(String, String));
    expect(await site.run(first, remove(machine))).toBe(true);
    expect(site.cluster.shape).toBe(shapes[index]);
  }
  expect([site.cluster.registered, site.etcd.voters]).toEqual([[first.address], [first.address]]);
  await expect(site.run(first, remove(first))).rejects.toThrow('it is the only member');
});

it('has five control machines with two replicas, keeps their quorum, and recovers two survivors', async () => {
  const [site, first, token] = await createFirstMachine({ replicas: 2 });
  const second = await site.join(token);
  const lost = [await site.join(token), await site.join(token)];
  expect((await site.run(first, listMachines)).controlAdvice).toMatch(/4 of the 5 .* two failures/);
  lost.push(await site.join(token));
  await site.join(token);
  expect([site.cluster.shape, site.etcd.voters.length]).toEqual(['3x3', 5]);

  for (const machine of lost.slice(1)) machine.powerOff();
  await expect(site.run(first, remove(second))).rejects.toThrow('no quorum without 10.0.0.2');
  lost[0]!.powerOff();
  await expect(site.run(first, recoverMachine)).rejects.toThrow('undermoon-etcd" on 10.0.0.2');
  second.crash('etcd');
  await site.run(first, recoverMachine);
  // No coordinator reports the lost spares, so the repair would choose them.
  for (const { address } of lost.slice(1))
    await site.cluster.broker.client.removeProxy(`${address}:6001`);
  await site.fail(lost[0]!);
  const { runId } = second.services.get('redis@7001')!;
  await site.run(second, joinMachine);
  expect(site.etcd.voters).toEqual([first.address, second.address]);
  expect(second.services.get('redis@7001')?.runId).toBe(runId);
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
  // The lost machines have the only copies of a shard.
  await expect(site.run(first, remove(first))).rejects.toMatchObject({ code: 'REFUSED' });
  await expect(site.run(first, remove(second))).rejects.toThrow('the only in-sync copy');
  expect(site.cluster.registered).toContain(second.address);
});
