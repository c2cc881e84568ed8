// The gate interrupts some machines, and the long tier all of them. `only` is that of `Site.interruptEverywhere`.
import { statSync } from 'node:fs';
import { expect } from 'vitest';

import {
  initMachine,
  inviteMachine,
  listMachines,
  PATHS,
  readdressMachine,
  removeMachine,
  rotateMachine,
  syncMachine,
  upgradeMachine,
} from '../src/index.ts';
import type { Credentials } from '../src/state.ts';
import { listCertificates } from './fake/credentials.ts';
import { AUTHORITIES, getProgressKey, SECRETS } from './fake/invariants.ts';
import type { FakeMachine } from './fake/machine.ts';
import {
  createCluster,
  createFirstMachine,
  createSite,
  type Operation,
  type Site,
} from './fake/site.ts';

/** These scenarios compute for up to 15 seconds, which a busy machine multiplies. */
export const CPU_BOUND = { timeout: 300_000 };

/** Units that are active without a process, and so need no restart. */
const IDLE = ['handover', 'sync.timer'];
const DATA = ['proxy', 'redis@7001', 'redis@7002', ...IDLE].toSorted();
const CONTROL = ['broker', 'coordinator', 'etcd', ...DATA];

/** Runs `init` on one machine, and `join` on three. */
export async function interruptSetup(only?: readonly string[]): Promise<void> {
  const site = await createSite();
  site.interruptEverywhere(only);
  const first = site.boot();
  await site.run(first, (options) => initMachine({ ...options, cluster: 'demo' }));
  const { token } = await site.run(first, inviteMachine);
  expect(site.cluster.shape).toBe('2x1');
  await site.join(token);
  expect(site.cluster.shape).toBe('2x2');
  expect((await site.run(first, listMachines)).controlAdvice).toMatch(/Join another machine$/);
  await site.join(token);
  expect(site.cluster.shape).toBe('3x2');
  const last = await site.join(token);
  const targeted = site.changes.filter(
    (each) =>
      only === undefined || (only.includes(each.split(':')[0]!) && !each.includes('install')),
  );
  expect(site.interruptions).toEqual(expect.arrayContaining(targeted));

  const { machines, risk } = await site.run(last, listMachines);
  expect(risk).toBeNull();
  expect(machines).toMatchObject([
    { isControl: true, cluster: 'demo', version: '1.0.0', problem: null },
    { isControl: true, cluster: 'demo', version: '1.0.0', problem: null },
    { isControl: true, cluster: 'demo', version: '1.0.0', problem: null },
    { isControl: false, cluster: null, version: '1.0.0', problem: null },
  ]);
  expect([...site.etcd.members.keys()]).toEqual(['10.0.0.1', '10.0.0.2', '10.0.0.3']);
  expect((await site.cluster.broker.client.cluster('demo'))?.config).toMatchObject({
    durability: 'replicated',
    redis: { maxmemory: String(2 * 2 ** 30), 'maxmemory-policy': 'noeviction' },
  });
  for (const machine of site.machines.values()) {
    const replicaAddress = `${machine.address}:6005`;
    const registered = await site.cluster.broker.client.proxy(`${machine.address}:6001`);
    expect(registered).toMatchObject({ replicaAddress });
    expect(machine.files.get(`${PATHS.config}/proxy.conf`)).toContain(
      `REPLICA_ADDRESS='${replicaAddress}'`,
    );
    const services = machine === last ? DATA : CONTROL;
    expect([...machine.services.keys()].toSorted()).toEqual(services);
    expect(machine.enabled).toEqual(new Set([...services, 'sync']));
    expect(machine.state).not.toHaveProperty('joining');
    expect(machine.list(PATHS.releases)).toHaveLength(2);
  }
  expect(first.files.get(`${PATHS.config}/etcd.conf`)).toContain("CLUSTER_STATE='existing'");
  const modes = [PATHS.state, PATHS.backupKey, PATHS.certificate, PATHS.ca].map(
    (path) => statSync(first.root + path).mode & 0o777,
  );
  expect(modes).toEqual([0o600, 0o600, 0o640, 0o644]);
}

/** Starts `upgrade` on three machines at once. */
export async function interruptUpgrade(only?: readonly string[]): Promise<void> {
  const [site, ...machines] = await createCluster();
  const before = machines.flatMap(({ services }) => [...services]);
  for (const machine of machines) {
    machine.write(`${PATHS.releases}/0.9.0-01234567/node`, '');
    machine.version = '1.1.0';
  }
  site.interruptEverywhere(only);
  for (const command of machines.map((machine) => site.start(machine, upgradeMachine)))
    await site.finish(command);
  for (const machine of machines) {
    expect(listRunning(machine)).toEqual(['1.1.0']);
    expect(machine.state).not.toHaveProperty('isRestarting');
    expect(machine.list(PATHS.releases).filter((path) => path.endsWith('/node'))).toEqual([
      `${PATHS.releases}/1.0.0-01234567/node`,
      `${PATHS.releases}/1.1.0-01234567/node`,
    ]);
  }
  const after = machines.flatMap(({ services }) => [...services.values()]);
  const kept = before.filter(([name, service]) => !IDLE.includes(name) && after.includes(service));
  expect(kept).toEqual([]);
  expect(await site.cluster.broker.client.drainedProxies()).toEqual([]);
  const shards = site.cluster.broker.state().clusters.get('demo')?.shards;
  expect(shards?.map(({ servers, master }) => servers[0]?.address === master)).toEqual([
    true,
    true,
    true,
  ]);
}

/** The versions of undermoon that the services run. */
function listRunning({ services }: FakeMachine): string[] {
  const units = ['proxy', 'broker', 'coordinator'].map((name) => services.get(name)!.unit);
  return [...new Set(units.map((unit) => /\d\.\d\.\d/.exec(unit)![0]))];
}

/** Changes the address of the last of `count` machines to 10.0.1.1. */
export async function interruptReaddress(count: number, only?: readonly string[]): Promise<void> {
  const [site, first, token] = await createFirstMachine();
  let machine = first;
  while (site.machines.size < count) machine = await site.join(token);
  const old = machine.address;
  const describe = async (): Promise<string> => {
    const { machines } = await site.run(machine, listMachines);
    const { shards } = site.cluster.broker.state().clusters.get('demo')!;
    const roles = shards.map(({ servers, master, slots }) => [servers, master, slots]);
    return JSON.stringify([machines, roles, machine.list('/var/lib')]);
  };
  const before = await describe();
  site.changeAddress(machine, '10.0.1.1');
  await site.run(machine, syncMachine);
  site.interruptEverywhere(only);
  await site.run(machine, readdressMachine);
  expect(site.interruptions.join()).toContain('PUT /api/v3/proxies/address');
  expect(await describe()).toBe(before.replaceAll(old, machine.address));
  expect([...machine.files].filter(([, text]) => text.includes(old))).toEqual([]);
  for (const file of [PATHS.certificate, PATHS.etcdCertificate])
    expect(listCertificates(machine.files.get(file))[0]?.subjectAltName).toMatch(machine.address);
}

export const remove =
  ({ address }: Pick<FakeMachine, 'address'>): Operation<boolean> =>
  (options) =>
    removeMachine({ ...options, address });

export const rotate =
  (token?: string): Operation<{ token: string; pending: readonly string[] }> =>
  (options) =>
    rotateMachine({ ...options, token });

/** Waits for the services to end, and checks that nothing accepts the old credentials or has a login with them. */
export async function expectRotated(
  site: Site,
  machines: FakeMachine[],
  old: Credentials,
): Promise<void> {
  await site.scheduler.runUntil(() => machines.every(({ services }) => !services.has('rotate')));
  const { credentials } = machines[0]!.state!.bundle;
  const revoked = [
    ...SECRETS.map((kind) => old[kind]),
    ...AUTHORITIES.map((kind) => listCertificates(old[kind].cert)[0]!.subject),
  ];
  for (const { state, trusts, services, enabled } of machines) {
    expect(state).toMatchObject({ bundle: { credentials } });
    expect([state!.rotation, state!.isRestarting]).toEqual([undefined, undefined]);
    expect(enabled).not.toContain('rotate');
    for (const name of IDLE) services.delete(name);
    const inUse = JSON.stringify([trusts, ...services.values()]);
    expect(revoked.filter((value) => inUse.includes(value))).toEqual([]);
  }
  expect(await site.cluster.broker.client.drainedProxies()).toEqual([]);
}

/** Rotates the credentials of three machines. */
export async function interruptRotation(only?: readonly string[]): Promise<void> {
  const [site, ...machines] = await createCluster();
  const [first, second, third] = machines;
  const old = first.state!.bundle.credentials;
  site.interruptEverywhere(only);
  const { token, pending } = await site.run(first, rotate());
  expect(pending).toEqual([second.address, third.address]);
  expect(await site.cluster.broker.client.tokens()).toEqual([]);
  expect(await site.run(second, rotate(token))).toEqual({ token, pending: [third.address] });
  expect(await site.run(third, rotate(token))).toEqual({ token, pending: [] });
  await expectRotated(site, machines, old);
  for (const address of only ?? site.machines.keys()) {
    // The record of each of the nine phases.
    const record = `${address}: put ${getProgressKey(address)}`;
    expect(site.interruptions.filter((each) => each === record).length).toBeGreaterThanOrEqual(9);
  }

  const changeCount = site.changes.length;
  expect(await site.run(third, rotate(token))).toEqual({ token, pending: [] });
  expect(site.changes).toHaveLength(changeCount);
}
