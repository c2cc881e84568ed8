import { expect, it } from 'vitest';

import { rotateMachine, upgradeMachine } from '../src/index.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createCluster, createFirstMachine } from './fake/site.ts';
import { CPU_BOUND, expectRotated, interruptUpgrade, rotate } from './scenarios.ts';

// oxlint-disable-next-line vitest/expect-expect -- the scenario has the assertions
it('upgrades all machines in turn although one is killed at every step', CPU_BOUND, () =>
  interruptUpgrade(['10.0.0.2']),
);

it('upgrades and rotates a single machine, and asks first because its shards go down', async () => {
  const [site, first] = await createFirstMachine();
  const confirm = (warning: string): Promise<void> => Promise.reject(Error(warning));
  const changeCount = site.changes.length;
  for (const operation of [upgradeMachine, rotateMachine]) {
    const declined = site.run<unknown>(first, (options) => operation({ ...options, confirm }));
    await expect(declined).rejects.toThrow('they are unavailable while their machine restarts');
  }
  expect(site.changes.slice(changeCount).join()).not.toContain('systemctl');
  first.version = '1.1.0';
  await site.run(first, upgradeMachine);
  expect(first.services.get('proxy')?.unit).toContain('1.1.0');
  const old = first.state!.bundle.credentials;
  await site.run(first, rotate());
  await expectRotated(site, [first], old);
});

it('asks first if the machine serves another cluster than the one that init created', async () => {
  const [site, first] = await createFirstMachine();
  const { client } = site.cluster.broker;
  await client.deleteCluster('demo');
  await client.createCluster('other', { shards: 1, replicas: 0 });
  const declined = site.run(first, (options) =>
    upgradeMachine({ ...options, confirm: (warning) => Promise.reject(Error(warning)) }),
  );
  await expect(declined).rejects.toThrow('they are unavailable while their machine restarts');
});

it('upgrades two machines without asking', async () => {
  const [site, first, token] = await createFirstMachine();
  for (const machine of [first, await site.join(token)]) {
    machine.version = '1.1.0';
    await site.run(machine, (options) =>
      upgradeMachine({ ...options, confirm: () => Promise.reject(Error('asked')) }),
    );
    expect(machine.services.get('proxy')?.unit).toContain('1.1.0');
  }
});

it('holds back the other machines after one has failed halfway, and notices a lost lock', async () => {
  const [site, first, , spare] = await createCluster();
  const failing = site.start(first, upgradeMachine);
  await site.scheduler.runUntil(() => !first.services.has('broker'));
  failing.process.kill();
  const waiting = site.start(spare, upgradeMachine);
  const waitFor = (text: string): Promise<void> =>
    site.scheduler.runUntil(() => JSON.stringify(waiting.events.at(-1) ?? '').includes(text));
  await waitFor('10.0.0.1 is restarting');
  // Its lease expires.
  await waitFor('undermoon-broker on 10.0.0.1 does not respond');

  const again = site.start(first, upgradeMachine);
  await site.scheduler.runUntil(() => !first.services.has('proxy'));
  again.process.kill();
  await waitFor('proxy 10.0.0.1:6001 is drained');

  await site.run(first, upgradeMachine);
  await site.finish(waiting);
  expect(await site.cluster.broker.client.drainedProxies()).toEqual([]);

  const suspended = site.start(first, upgradeMachine);
  // It is suspended for longer than its lease, while systemd completes the restart of etcd.
  await site.scheduler.runUntil(() => !first.services.has('etcd'));
  site.scheduler.suspend(suspended.process, 31_700);
  first.start('etcd');
  first.isRestarting = false;
  await site.scheduler.runFor(31_000);
  await site.run(spare, upgradeMachine);
  await site.finish(suspended);
  expect(suspended.events).toContainEqual({ type: 'step', text: 'take the restart lock again' });
});

const listVersions = (machines: readonly FakeMachine[], service: string): string[] =>
  machines.map(({ services }) => /\d\.\d\.\d/.exec(services.get(service)!.unit)![0]);

async function prepareMinorUpgrade(): Promise<Awaited<ReturnType<typeof createCluster>>> {
  const [site, ...machines] = await createCluster();
  site.cluster.earlierVersion = '1.0.0';
  for (const machine of machines) machine.version = '1.1.0';
  return [site, ...machines];
}

it('upgrades only the broker while other machines have an older one', CPU_BOUND, async () => {
  const [site, first, second, third] = await prepareMinorUpgrade();
  const machines = [first, second, third];
  for (const machine of [first, second]) {
    await expect(site.run(machine, upgradeMachine)).rejects.toMatchObject({
      code: 'UNFINISHED',
      message: expect.stringContaining('10.0.0.3, and then repeat it here') as unknown,
    });
  }
  expect(site.changes.join()).not.toContain('drain');
  // A crash upgrades nothing else.
  first.crash('proxy');
  first.start('proxy');
  expect(listVersions(machines, 'broker')).toEqual(['1.1.0', '1.1.0', '1.0.0']);
  expect(listVersions(machines, 'proxy')).toEqual(['1.0.0', '1.0.0', '1.0.0']);
  for (const machine of [third, first, second]) await site.run(machine, upgradeMachine);
  expect(listVersions(machines, 'proxy')).toEqual(['1.1.0', '1.1.0', '1.1.0']);
});

it('upgrades every broker before the first drain if it starts everywhere', CPU_BOUND, async () => {
  const [site, ...machines] = await prepareMinorUpgrade();
  const commands = machines.map((machine) => site.start(machine, upgradeMachine));
  await site.scheduler.runUntil(() => site.changes.join().includes('drain'));
  expect(listVersions(machines, 'broker')).toEqual(['1.1.0', '1.1.0', '1.1.0']);
  for (const command of commands) await site.finish(command);
  expect(listVersions(machines, 'proxy')).toEqual(['1.1.0', '1.1.0', '1.1.0']);
});
