import { drainProxy } from '@undermoon/admin';
import { isShardMaster } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { removeMachine, upgradeMachine } from '../src/index.ts';
import { runRebootStep } from '../src/reboot.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createCluster, createFirstMachine, type Site } from './fake/site.ts';
import { CPU_BOUND } from './scenarios.ts';

function runStep(site: Site, machine: FakeMachine, step: string): Promise<void> {
  return site.run(machine, (options) => runRebootStep({ ...options, step }));
}

it('takes its masters back after a reboot, unless an operator drained it', CPU_BOUND, async () => {
  const [site, first] = await createCluster();
  const { client } = site.cluster.broker;
  const countMasters = () => site.cluster.listNodes(first.address).filter(isShardMaster).length;
  const reboot = async (): Promise<void> => {
    await runStep(site, first, 'handover');
    expect(countMasters()).toBe(0);
    for (const name of ['proxy', 'redis@7001', 'redis@7002']) first.stop(name);
    await runStep(site, first, 'detach');
    first.startEnabledServices();
    await runStep(site, first, 'resume');
  };
  await reboot();
  expect([countMasters(), await client.drainedProxies()]).toEqual([1, []]);
  await site.cluster.advance();
  await client.drainProxy('10.0.0.1:6001');
  await reboot();
  expect([countMasters(), await client.drainedProxies()]).toEqual([0, ['10.0.0.1:6001']]);
});

it.each(['drain', 'upgrade', 'reboot'] as const)(
  'the %s waits until the former masters are replicas',
  CPU_BOUND,
  async (kind) => {
    const [site, first] = await createCluster();
    const { cluster } = site;
    cluster.demotingChecks = 2;
    if (kind === 'reboot') await runStep(site, first, 'handover');
    else if (kind === 'upgrade') {
      first.version = '1.1.0';
      await site.run(first, upgradeMachine);
    } else {
      const { client } = cluster.broker;
      await client.drainProxy('10.0.0.1:6001');
      await cluster.advance();
      await drainProxy({ broker: client, address: '10.0.0.1:6001' });
    }
    expect(cluster.demotingChecks).toBe(0);
  },
);

it('does not hold up a shutdown without a partner or a quorum', CPU_BOUND, async () => {
  const [site, first, ...others] = await createCluster();
  const startedAt = site.scheduler.nowMs;
  for (const other of others) other.crash('proxy');
  await expect(runStep(site, first, 'handover')).rejects.toThrow('another machine is down');
  for (const other of others) other.powerOff();
  await expect(runStep(site, first, 'handover')).rejects.toMatchObject({ code: 'REFUSED' });
  expect(site.scheduler.nowMs - startedAt).toBeLessThan(10_000);
});

it('leaves masters without replicas in place', CPU_BOUND, async () => {
  const [site, first] = await createFirstMachine();
  const changeCount = site.changes.length;
  for (const step of ['handover', 'detach', 'resume']) await runStep(site, first, step);
  expect(site.changes.slice(changeCount)).toEqual([]);
});

it('counts as rebooting until its AOFs are complete', CPU_BOUND, async () => {
  const [site, first] = await createCluster();
  await runStep(site, first, 'handover');
  const removal = site.run(first, (options) => removeMachine({ ...options, address: '10.0.0.2' }));
  await expect(removal).rejects.toThrow('10.0.0.1 is rebooting');
  site.cluster.lacksAofUntilMs = site.scheduler.nowMs + 3000;
  site.cluster.rewritesUntilMs = site.scheduler.nowMs + 30_000;
  await runStep(site, first, 'resume');
  expect(site.scheduler.nowMs).toBeGreaterThanOrEqual(site.cluster.rewritesUntilMs);
});

it('resumes although an operator has disabled the AOFs', CPU_BOUND, async () => {
  const [site, first] = await createCluster();
  await runStep(site, first, 'handover');
  site.cluster.lacksAofUntilMs = Infinity;
  await expect(runStep(site, first, 'resume')).resolves.toBeUndefined();
});

it('keeps the quorum of two machines while a master needs the broker', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine({ durability: 'async' });
  await site.join(token);
  await runStep(site, first, 'handover');
  site.cluster.lagsUntilMs = site.scheduler.nowMs + 30_000;
  for (const name of ['proxy', 'redis@7001', 'redis@7002']) first.stop(name);
  await runStep(site, first, 'detach');
  expect(site.scheduler.nowMs).toBeGreaterThanOrEqual(site.cluster.lagsUntilMs);
});
