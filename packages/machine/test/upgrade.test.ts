import { expect, it } from 'vitest';

import { rotateMachine, upgradeMachine } from '../src/index.ts';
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
