// A command that cannot finish changes nothing, and following its advice lets it finish.
import { expect, it } from 'vitest';

import { installBackupService, inviteMachine, joinMachine, listMachines } from '../src/index.ts';
import { resetMachine, rotateMachine } from '../src/index.ts';
import { createCluster, createFirstMachine, type Operation } from './fake/site.ts';
import { CPU_BOUND, remove } from './scenarios.ts';

const backUp =
  (location: string, dryRun = false): Operation<void> =>
  (options) =>
    installBackupService({ ...options, location, dryRun });

it('removes the second of two machines once every obstacle is gone', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine({ durability: 'replicated_strict' });
  const second = await site.join(token);
  first.crash('coordinator');
  expect(await site.getRefusal(first, remove(second))).toMatch('coordinator on 10.0.0.1');
  first.start('coordinator');
  second.crash('proxy');
  expect(await site.getRefusal(first, remove(second))).toMatch('restart undermoon-proxy');
  second.start('proxy');
  await site.follow(await site.getRefusal(first, remove(second)));
  expect(await site.run(first, remove(second))).toBe(true);
  expect(await site.getRefusal(second, joinMachine)).toMatch('"undermoon machine reset"');
  await site.run(second, resetMachine);
});

it('makes room with a third machine, although that grows the cluster', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine();
  const second = await site.join(token);
  const advice = await site.getRefusal(first, remove(second));
  await site.join(token);
  site.cluster.usedBytes = 1.5 * 2 ** 30;
  expect(await site.getRefusal(first, remove(second))).toMatch(/command:\n.* invite"$/);
  site.cluster.usedBytes = 2 ** 20;
  await site.follow(advice.split('\n').at(-1));
  expect(await site.run(first, remove(second))).toBe(true);
  expect(site.cluster.shape).toBe('2x2');
});

it(
  'starts nothing that needs a lost machine, and takes it back after its removal',
  CPU_BOUND,
  async () => {
    const [site, first, lost, third] = await createCluster();
    const { client } = site.cluster.broker;
    const { token } = await site.run(first, inviteMachine);
    lost.powerOff();
    expect(await site.getRefusal(first, backUp('/backup'))).toMatch('needs every shard');
    expect(await site.getRefusal(first, rotateMachine)).toMatch('machine remove 10.0.0.2');
    await site.powerOn(lost);
    await client.drainProxy('10.0.0.2:6001');
    expect(await site.getRefusal(first, remove(third))).toMatch('undrain 10.0.0.2:6001');
    lost.powerOff();
    const join: Operation<void> = (options) => joinMachine({ ...options, token });
    expect(await site.getRefusal(site.boot(lost.address), join)).toMatch('still has a member');
    site.machines.set(lost.address, lost);
    expect(await site.run(first, remove(lost))).toBe(false);
    expect(await client.drainedProxies()).toEqual([]);

    await site.powerOn(lost);
    expect(await site.getRefusal(lost, resetMachine)).toMatch('"undermoon join"');
    await site.run(lost, joinMachine);
    expect(await site.run(first, listMachines)).toMatchObject({ risk: null, controlAdvice: null });
    expect(await site.getRefusal(lost, resetMachine)).toMatch('machine remove 10.0.0.2');
  },
);

it('installs nothing on a machine that etcd would not admit', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine({ replicas: 2 });
  const [second, lost] = [await site.join(token), await site.join(token)];
  lost.powerOff();
  await site.fail(lost);
  const fresh = site.boot();
  const refusal = await site.getRefusal(fresh, (options) => joinMachine({ ...options, token }));
  expect(refusal).toMatch('machine remove 10.0.0.3');
  expect(fresh.list('/run')).toEqual(['/run/systemd/system']);
  await site.run(first, remove(lost));
  await site.join(token, fresh);
  expect(site.etcd.voters).toEqual([first.address, second.address, fresh.address]);
});

it(
  'removes a lost machine without a successor once the cluster has shrunk',
  CPU_BOUND,
  async () => {
    const [site, first, lost] = await createCluster();
    lost.powerOff();
    await site.fail(lost);
    expect(await site.run(first, remove(lost))).toBe(false);
    await site.follow('undermoon cluster scale demo --shards 2');
    expect(await site.run(first, remove(lost))).toBe(true);
    expect(site.cluster.shape).toBe('2x2');
  },
);

it("warns of a backup to the machine's own disk", async () => {
  const [site, first] = await createFirstMachine();
  const isWarned = async (location: string): Promise<boolean> => {
    const command = site.start(first, backUp(location, true));
    await site.finish(command);
    return command.events[0]?.type === 'warning';
  };
  expect(await isWarned('s3://backups/demo')).toBe(false);
  expect(await isWarned('/mnt/nfs/demo')).toBe(true);
  first.write('/mnt/nfs/mounted', '');
  expect(await isWarned('/mnt/nfs/demo')).toBe(false);
});
