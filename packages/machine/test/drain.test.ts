import { createBrokerClient } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { joinMachine, readdressMachine, upgradeMachine } from '../src/index.ts';
import { runRebootStep } from '../src/reboot.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createFirstMachine, type Operation, type Site } from './fake/site.ts';
import { CPU_BOUND, remove } from './scenarios.ts';

const PROXY = '10.0.0.1:6001';
const handOver: Operation<void> = (options) => runRebootStep({ ...options, step: 'handover' });
const resume: Operation<void> = (options) => runRebootStep({ ...options, step: 'resume' });

async function createPair(): Promise<[Site, FakeMachine]> {
  const [site, first, token] = await createFirstMachine();
  await site.join(token);
  return [site, first];
}

function listDrained(site: Site): Promise<string[]> {
  return site.cluster.broker.client.drainedProxies();
}

/** Kills an upgrade before a change that contains `text`. */
async function killUpgrade(site: Site, machine: FakeMachine, text: string): Promise<void> {
  const upgrade = site.start(machine, upgradeMachine);
  site.shouldInterrupt = (_, change) => {
    if (change.includes(text)) upgrade.process.kill();
    upgrade.process.throwIfKilled();
    return false;
  };
  await expect(site.finish(upgrade)).rejects.toThrow(/killed|403/);
  site.shouldInterrupt = () => false;
}

it('ends the drain of an upgrade after a reboot or a power cut', CPU_BOUND, async () => {
  const [site, first] = await createPair();
  for (const change of ['restart undermoon-redis', 'DELETE /api/v3/proxies/drain']) {
    for (const isClean of [true, false]) {
      await killUpgrade(site, first, change);
      expect(await listDrained(site)).toEqual([PROXY]);
      if (isClean) await site.run(first, handOver);
      first.powerOff();
      await site.powerOn(first);
      await site.run(first, resume);
      expect(await listDrained(site)).toEqual([]);
      expect(site.cluster.listNodes(first.address).map(({ role }) => role)).toContain('master');
    }
  }
});

it('keeps the drain at boot for as long as a restart is running', CPU_BOUND, async () => {
  const [site, first] = await createPair();
  const upgrade = site.start(first, upgradeMachine);
  await site.scheduler.runUntil(() => !first.services.has('proxy'));
  site.scheduler.suspend(upgrade.process, 60_000);
  first.startEnabledServices();
  const hook = site.start(first, resume);
  await site.scheduler.runFor(20_000);
  expect(await listDrained(site)).toEqual([PROXY]);
  upgrade.process.kill();
  await site.finish(hook);
  expect(await listDrained(site)).toEqual([]);
});

it("keeps an operator's drain from during or before an upgrade", CPU_BOUND, async () => {
  const [site, first] = await createPair();
  const upgrade = site.start(first, upgradeMachine);
  await site.scheduler.runUntil(() => !first.services.has('proxy'));
  await site.cluster.broker.client.drainProxy(PROXY);
  await site.finish(upgrade);
  expect(await listDrained(site)).toEqual([PROXY]);
  expect(JSON.stringify(upgrade.events)).toContain('the proxy stays drained');

  await killUpgrade(site, first, 'restart undermoon-redis');
  for (const operation of [handOver, resume, upgradeMachine]) await site.run(first, operation);
  expect(await listDrained(site)).toEqual([PROXY]);
});

it("ends its own drains at a new address, but not an operator's", CPU_BOUND, async () => {
  const [site, first] = await createPair();
  const rebootAt = async (address: string): Promise<string[]> => {
    await site.run(first, handOver);
    site.changeAddress(first, address);
    await site.run(first, readdressMachine);
    return listDrained(site);
  };
  expect(await rebootAt('10.0.1.1')).toEqual([]);
  await killUpgrade(site, first, 'restart undermoon-redis');
  expect(await rebootAt('10.0.2.1')).toEqual([]);
  await site.cluster.broker.client.drainProxy('10.0.2.1:6001');
  expect(await rebootAt('10.0.3.1')).toEqual(['10.0.3.1:6001']);
});

it("keeps an operator's drain when a join is repeated", CPU_BOUND, async () => {
  const [site, , token] = await createFirstMachine();
  const second = site.boot();
  const join = site.start(second, (options) => joinMachine({ ...options, token }));
  await site.scheduler.runUntil(() => site.cluster.listNodes(second.address).length > 0);
  join.process.kill();
  await site.follow('undermoon cluster scale demo --shards 2 --replicas 1');
  await site.cluster.broker.client.drainProxy('10.0.0.2:6001');
  await site.run(second, joinMachine);
  expect(await listDrained(site)).toEqual(['10.0.0.2:6001']);
});

it('removes a drained machine that is reported as down', CPU_BOUND, async () => {
  const [site, first, token] = await createFirstMachine();
  const lost = await site.join(token);
  while (site.machines.size < 4) await site.join(token);
  const client = createBrokerClient({
    brokers: ['http://10.0.0.1:7799'],
    token: first.state!.bundle.credentials.brokerToken,
    dispatcher: site.cluster.dispatcher,
    reporterId: () => 'coordinator',
  });
  await site.cluster.broker.client.drainProxy('10.0.0.2:6001');
  await site.cluster.advance();
  lost.powerOff();
  await client.reportFailure('10.0.0.2:6001', 'coordinator');
  const removal = site.start(first, remove(lost));
  await site.scheduler.runUntil(() => site.changes.some((each) => each.includes('failover')));
  expect(await listDrained(site)).toEqual([]);
  expect(await site.finish(removal)).toBe(true);
  expect(site.cluster.registered).not.toContain(lost.address);
});
