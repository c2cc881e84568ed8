import { expect, it } from 'vitest';

import { initMachine, inviteMachine, joinMachine, listMachines, PATHS } from '../src/index.ts';
import { rotateMachine, upgradeMachine, type InitOptions } from '../src/index.ts';
import type { System } from '../src/system.ts';
import { getProgressKey } from './fake/invariants.ts';
import { createFirstMachine, createSite, type Operation } from './fake/site.ts';
import { CPU_BOUND, interruptSetup } from './scenarios.ts';

/** @param changes How the machine differs from one that meets all requirements. */
const init =
  (own: Partial<InitOptions> = {}, changes: Partial<System> = {}): Operation<void> =>
  (options) =>
    initMachine({ ...options, system: { ...options.system, ...changes }, cluster: 'demo', ...own });

// oxlint-disable-next-line vitest/expect-expect -- the scenario has the assertions
it('sets up a cluster although init and join are killed at every step', CPU_BOUND, () =>
  interruptSetup(['10.0.0.1', '10.0.0.2']),
);

it('admits three control machines when several join at once, and a successor at a used address', async () => {
  const site = await createSite();
  const first = site.boot();
  await site.run(first, init());
  const { token } = await site.run(first, inviteMachine);
  const slow = site.boot();
  // The first learner takes a while to start.
  site.shouldInterrupt = (machine, change) => {
    if (machine === slow && change.endsWith('--now undermoon-etcd')) slow.powerOff();
    return false;
  };
  await expect(site.join(token, slow)).rejects.toThrow('killed');
  site.shouldInterrupt = () => false;
  for (const operation of [upgradeMachine, rotateMachine])
    await expect(site.run<unknown>(slow, operation)).rejects.toThrow('has not finished joining');
  const others = [site.boot(), site.boot()].map((machine) =>
    site.start(machine, (options) => joinMachine({ ...options, token })),
  );
  await site.scheduler.runFor(7000);
  expect(others[0]!.events.at(-1)).toEqual({
    type: 'waiting',
    text: '10.0.0.2 is joining. If it has given up, run "undermoon machine remove 10.0.0.2"',
  });
  await site.powerOn(slow);
  await site.run(slow, joinMachine);
  for (const command of others) await site.finish(command);
  expect(site.etcd.voters).toEqual(['10.0.0.1', '10.0.0.2', '10.0.0.3']);
  expect(site.etcd.members.size).toBe(3);
  expect(site.cluster.registered).toHaveLength(4);
  expect(site.cluster.shape).toBe('3x2');

  // A new machine inherits nothing from an earlier one with its address, and keeps the cluster's settings.
  const { client } = site.cluster.broker;
  const { address } = await site.join(token);
  site.machines.get(address)!.powerOff();
  await client.drainProxy(`${address}:6001`);
  site.etcd.put(getProgressKey(address), 'proof 3');
  await client.changeClusterConfig('demo', { 'redis.maxmemory-policy': 'allkeys-lru' });
  await site.join(token, Object.assign(site.boot(address), { memoryBytes: 2 ** 35 }));
  expect(await client.drainedProxies()).toEqual([]);
  expect(site.etcd.get(getProgressKey(address))).toBeUndefined();
  expect((await client.cluster('demo'))?.config.redis?.['maxmemory-policy']).toBe('allkeys-lru');
});

it('refuses servers with data, a changed setup and a machine that does not fit', async () => {
  const site = await createSite();
  const first = site.boot();
  site.cluster.keyCounts.set(first.address, 1);
  const starting = site.start(first, init());
  await site.scheduler.runFor(7000);
  expect(starting.events.at(-1)).toHaveProperty('text', expect.stringMatching(/may have data/));
  expect(site.cluster.broker.state().clusters.size).toBe(0);
  site.cluster.keyCounts.clear();
  await site.finish(starting);
  const { token } = await site.run(first, inviteMachine);

  for (const own of [
    { cluster: 'other' },
    { address: '10.0.0.9' },
    { maxMemoryBytes: 2 ** 30 },
    { replicas: 2 },
    { servers: 3 },
  ])
    await expect(site.run(first, init(own))).rejects.toMatchObject({ code: 'REFUSED' });

  // All problems are reported at once.
  const machine = site.boot();
  machine.write('/var/lib/private/undermoon-redis-7001/dump.rdb', '');
  const unready = site.run(machine, ({ system }) => {
    const fetchJoinPayload: System['fetchJoinPayload'] = async () => {
      return { ...(await system.fetchJoinPayload(token)), clockOffsetMs: -31_000 };
    };
    const findEngine = engine('Redis 7.2.4');
    return joinMachine({ token, system: { ...system, fetchJoinPayload, findEngine } });
  });
  await expect(unready).rejects.toThrow(/cluster runs Redis 7.0\b.*has left files.*clock differs/s);
  expect(machine.list('/etc')).toEqual([]);
});

it('fails unless the cluster returns what was written', async () => {
  const site = await createSite();
  await expect(site.run(site.boot(), init({}, { sendCommand: async () => null }))).rejects.toThrow(
    'cannot write and read a key',
  );
});

it('changes nothing in a dry run, and shows no secret', async () => {
  const site = await createSite();
  const machine = site.boot();
  const command = site.start(machine, init({ dryRun: true }));
  await site.finish(command);
  expect([site.changes, machine.list('/etc'), machine.list('/opt')]).toEqual([[], [], []]);
  expect(command.events).toContainEqual({ type: 'file', path: PATHS.state, text: null });
  expect(JSON.stringify(command.events)).toContain('ExecStart=');
  expect(JSON.stringify(command.events)).not.toContain('PRIVATE KEY');
});

const engine = (version: string) => async () => ({ file: '/bin/r', argv0: 'r', version });

const UNMET: [string, Partial<System>, Partial<InitOptions>?][] = [
  ['must run as root', { isRoot: () => false }],
  ['need the release archive', { findRelease: () => null }],
  ['no Redis or Valkey server', { findEngine: async () => null }],
  ['version 7 or later', { findEngine: engine('Redis 6.2.14') }],
  ['built without TLS', { runAsService: () => 'etcd Version: 3.4.0' }],
  ['etcd 3.4 or later', { runAsService: () => 'tls-cert-file\netcd Version: 3.3.25' }],
  ['cannot run /usr/bin/etcd', { runAsService: () => null }],
  ['It has: 10.0.0.1, 10.1.0.1', { listAddresses: () => ['10.0.0.1', '10.1.0.1'] }],
  ['port 7799 is in use', { isPortFree: async (_, port) => port !== 7799 }],
  ['do not fit into', {}, { maxMemoryBytes: 4 * 2 ** 30 }],
  ['port 7003 is in use', { isPortFree: async (_, port) => port !== 7003 }, { servers: 3 }],
  ['servers must be from 1 to 64', {}, { servers: 65 }],
  ['replicas must be from 0 to 2', {}, { replicas: 3 }],
  ['needs at least one replica', {}, { replicas: 0, durability: 'replicated_strict' }],
  ['at least 16mb', {}, { maxMemoryBytes: NaN }],
];

it('reports each unmet requirement, and changes nothing', async () => {
  const site = await createSite();
  const machine = site.boot();
  for (const [problem, changes, own] of UNMET)
    await expect(site.run(machine, init(own, changes))).rejects.toThrow(problem);
  await expect(site.run(machine, inviteMachine)).rejects.toThrow('belongs to no cluster');
  expect(site.changes).toEqual([]);
});

it('changes nothing while a port is blocked in either direction, and ignores what is down', async () => {
  const [site, , token] = await createFirstMachine();
  const second = await site.join(token);
  const third = site.boot();
  const { dropped } = site.cluster;
  const changeCount = site.changes.length;
  for (const link of ['1 3:7001', '2 3:16001', '2 3:6002', '1 3:2380', '3 2:7002', '3 1:6001']) {
    const [source, target] = link.split(' ').map((each) => `10.0.0.${each}`);
    dropped.clear();
    dropped.add(`${source} ${target}`);
    await expect(site.join(token, third)).rejects.toThrow(
      `* ${source} cannot connect to ${target} (timeout). Open`,
    );
  }
  // Reading the token's payload changes nothing.
  expect(site.changes.slice(changeCount).filter((each) => !each.endsWith('/api/v3/join'))).toEqual(
    [],
  );
  expect(third.exists(PATHS.state)).toBe(false);
  expect(site.cluster.placeholders.size).toBe(0);
  await site.run(third, (options) => joinMachine({ ...options, token, skipCheck: true }));

  second.powerOff();
  third.crash('redis@7002');
  const join: Operation<void> = (options) => joinMachine({ ...options, token, dryRun: true });
  await expect(site.run(site.boot(), join)).resolves.toBeUndefined();
});

it('checks the links again when it resumes', async () => {
  const [site, , token] = await createFirstMachine();
  const second = site.boot();
  site.shouldInterrupt = (machine, change) => {
    if (change.endsWith('--now undermoon-sync.timer')) machine.powerOff();
    return false;
  };
  await expect(site.join(token, second)).rejects.toThrow('killed');
  site.shouldInterrupt = () => false;
  await site.powerOn(second);
  site.cluster.dropped.add('10.0.0.1 10.0.0.2:7001');
  await expect(site.run(second, joinMachine)).rejects.toThrow(/10.0.0.2:7001.*--skip-check/s);
  expect(site.cluster.registered).toHaveLength(1);
  await site.run(second, (options) => joinMachine({ ...options, skipCheck: true }));
  expect(site.cluster.registered).toHaveLength(2);
});

it('waits for the control plane before it describes a machine that has just joined', async () => {
  const [site, first] = await createFirstMachine();
  const list = (waitsForBroker: boolean) =>
    site.run(first, ({ system }) => {
      const readyAt = system.monotonicMs() + 10_000;
      const connectEtcd: System['connectEtcd'] = (...args) => {
        if (system.monotonicMs() < readyAt) throw new Error('no leader');
        return system.connectEtcd(...args);
      };
      return listMachines({ system: { ...system, connectEtcd }, waitsForBroker });
    });
  await expect(list(false)).rejects.toThrow('no leader');
  await expect(list(true)).resolves.toMatchObject({ self: first.address });
});
