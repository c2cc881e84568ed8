import { expect, it } from 'vitest';

import { initMachine, joinMachine, listMachines, PATHS, type JoinOptions } from '../src/index.ts';
import { PORTS } from '../src/layout.ts';
import type { FakeMachine } from './fake/machine.ts';
import { createFirstMachine, createSite, type Site } from './fake/site.ts';

const GIB = 2 ** 30;

const boot = (site: Site, gib: number): FakeMachine =>
  Object.assign(site.boot(), { memoryBytes: gib * GIB });
const join = (site: Site, machine: FakeMachine, own: JoinOptions) =>
  site.start(machine, (options) => joinMachine({ ...options, ...own }));
const readConfig = async (site: Site) => (await site.cluster.broker.client.cluster('demo'))!.config;

it.each([
  { replicas: 0, shapes: ['2x1', '4x1', '6x1'], share: 0.66, scaled: '8x1' },
  { replicas: 1, shapes: ['2x1', '2x2', '3x2'], share: 0.33, scaled: '4x2' },
  { replicas: 2, shapes: ['3x1', '3x2', '3x3'], share: 0.22, scaled: '4x3' },
])('grows to three machines with $replicas replicas, and to four on request', async (expected) => {
  const [site, first, token] = await createFirstMachine({ replicas: expected.replicas });
  const shapes = [site.cluster.shape];
  while (shapes.length < 3) {
    await site.join(token);
    shapes.push(site.cluster.shape);
  }
  expect(shapes).toEqual(expected.shapes);
  const { cluster, risk } = await site.run(first, listMachines);
  expect([cluster!.scaleCommand, risk === null]).toEqual([null, expected.replicas > 0]);
  const capacity = cluster!.shards * Number((await readConfig(site)).redis?.['maxmemory']);
  expect(capacity / (3 * first.memoryBytes)).toBeGreaterThan(expected.share);

  const fourth = await site.join(token);
  expect(site.cluster.listNodes(fourth.address)).toEqual([]);
  await site.follow((await site.run(fourth, listMachines)).cluster?.scaleCommand);
  expect(site.cluster.shape).toBe(expected.scaled);
});

it('uses the cores of large machines that join at once', async () => {
  const resources = { cores: 32, memoryBytes: 96 * GIB };
  const [site, first, token] = await createFirstMachine({}, resources);
  const others = [site.boot(), site.boot()].map((machine) => Object.assign(machine, resources));
  for (const command of others.map((machine) => join(site, machine, { token })))
    await site.finish(command);
  expect(site.cluster.shape).toBe('24x2');
  for (const { files, services } of [first, ...others]) {
    expect(files.get(`${PATHS.config}/proxy.conf`)).toContain("THREAD_NUMBER='16'");
    expect(services.has('redis@7016')).toBe(true);
  }
});

it.each([
  {
    'cpu.max': '800000 100000\n',
    'memory.max': 'max\n',
    'system.slice/memory.max': `${12 * GIB}\n`,
  },
  {
    'cpu/cpu.cfs_quota_us': '800000\n',
    'cpu/cpu.cfs_period_us': '100000\n',
    'cpu/system.slice/cpu.cfs_quota_us': '-1\n',
    'cpu/system.slice/cpu.cfs_period_us': '100000\n',
    'memory/memory.limit_in_bytes': `${12 * GIB}\n`,
  },
])('respects cgroup limits (%#)', async (files) => {
  const site = await createSite();
  const machine = Object.assign(boot(site, 512), { cores: 64 });
  for (const [name, text] of Object.entries(files)) machine.write(`/sys/fs/cgroup/${name}`, text);
  await site.run(machine, (options) => initMachine({ ...options, cluster: 'demo' }));
  expect(machine.state?.size).toEqual({ servers: 4, threads: 4, maxMemoryBytes: 2 * GIB });
});

it('leaves a shape alone that the operator has chosen', async () => {
  const [site, first, token] = await createFirstMachine();
  await site.join(token);
  await site.follow('undermoon cluster scale demo --shards 1');
  await site.join(token);
  expect(site.cluster.shape).toBe('1x2');
  // It stays the operator's choice even if it is one that a join has requested before.
  await site.follow('undermoon cluster scale demo --shards 2');
  await site.run(first, joinMachine);
  expect(site.cluster.shape).toBe('2x2');
});

it('uses a joining machine that is briefly reported as failed', async () => {
  const [site, , token] = await createFirstMachine();
  await site.join(token);
  const { client } = site.cluster.broker;
  const third = site.boot();
  const proxy = `${third.address}:${PORTS.proxy}`;
  const reports: Promise<void>[] = [];
  const onProgress: JoinOptions['onProgress'] = (event) => {
    if (event.type === 'step' && event.text === 'wait until the machine is healthy')
      reports.push(client.reportFailure(proxy, 'coordinator'));
  };
  const command = join(site, third, { token, onProgress });
  await site.scheduler.runUntil(() => reports.length > 0);
  await Promise.all(reports);
  await site.scheduler.runFor(20_000);
  await client.withdrawReport(proxy, 'coordinator');
  await site.finish(command);
  expect(site.cluster.shape).toBe('3x2');
});

it('makes the durability strict once there is a replica, and only once', async () => {
  const [site, first, token] = await createFirstMachine({ durability: 'replicated_strict' });
  await site.run(first, joinMachine);
  expect((await readConfig(site)).durability).toBe('replicated');
  await site.join(token);
  expect((await readConfig(site)).durability).toBe('replicated_strict');
  await site.cluster.broker.client.changeClusterConfig('demo', { durability: 'replicated' });
  await site.join(token);
  expect((await readConfig(site)).durability).toBe('replicated');
});

it('adds only replicas and spares to a cluster without sharding', async () => {
  const [site, , token] = await createFirstMachine({ sharding: false });
  expect([site.cluster.shape, (await readConfig(site)).sharding]).toEqual(['1x1', false]);
  await site.join(token);
  await site.join(token);
  expect(site.cluster.shape).toBe('1x2');
});

it('lowers maxmemory for a smaller machine', async () => {
  const [site, , token] = await createFirstMachine();
  await site.join(token, boot(site, 3));
  expect([site.cluster.shape, (await readConfig(site)).redis?.['maxmemory']]).toEqual([
    '2x2',
    String(GIB),
  ]);
  // The token is older than that change.
  await site.join(token);
  expect(site.cluster.shape).toBe('4x2');
});

it('lowers the number of shards for a smaller machine', async () => {
  const [site, , token] = await createFirstMachine({ servers: 4 });
  await site.join(token, boot(site, 3));
  expect([site.cluster.shape, (await readConfig(site)).redis?.['maxmemory']]).toEqual([
    '2x2',
    String(GIB),
  ]);
});

it('refuses a machine that is too small, with fixes that work', async () => {
  const [site, , token] = await createFirstMachine();
  site.cluster.usedBytes = 1.5 * GIB;
  const second = boot(site, 3);
  await expect(site.join(token, second)).rejects.toThrow('pass "--servers 1" to join now');
  expect(second.list('/etc')).toEqual([]);
  await site.finish(join(site, second, { token, servers: 1 }));
  expect(site.cluster.shape).toBe('2x1');
  await site.join(token, boot(site, 3));
  expect(site.cluster.shape).toBe('2x2');

  const tiny = boot(site, 1.5);
  await expect(site.join(token, tiny)).rejects.toThrow('the servers cannot be smaller');
  site.cluster.usedBytes = 2 ** 20;
  await expect(site.join(token, tiny)).rejects.toThrow('config set demo maxmemory 512mb"');
  await site.cluster.broker.client.changeClusterConfig('demo', {
    'redis.maxmemory': String(GIB / 2),
  });
  await site.join(token, tiny);
  expect(tiny.state?.size.servers).toBe(2);
});
