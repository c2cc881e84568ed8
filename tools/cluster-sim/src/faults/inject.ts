// Injects faults and reverts them.

import type { StoreState } from '@undermoon/broker-core/core/state/model';
import type { Machine } from '../engine/index.ts';
import { unreachable } from '@undermoon/runtime';
import type { Fault, HostRole } from '../scenario.ts';
import { CLUSTER, type Host, type World } from '../world.ts';

type FaultOf<K extends Fault['kind']> = Extract<Fault, { kind: K }>;

/** Injects a fault. Returns a function that reverts it, or `null` if its target does not exist. */
export function inject(world: World, fault: Fault, oldState: StoreState): (() => void) | null {
  switch (fault.kind) {
    case 'proxy-down':
    case 'redis-down':
    case 'host-down':
    case 'proxy-frozen':
    case 'redis-frozen':
    case 'host-suspended':
    case 'cut':
    case 'slow': {
      const host = findHost(world, fault.host);
      return host === null ? null : injectHostFault(world, host, fault);
    }
    case 'switch-down':
      return combine(getChunkHosts(world, fault.chunk).map((host) => isolate(world, host.machine)));
    case 'power-cut':
      return combine(getChunkHosts(world, fault.chunk).map((host) => powerOff(world, host, true)));
    default:
      return injectControlFault(world, fault, oldState);
  }
}

type HostFault = Extract<Fault, { host: HostRole }>;

function injectHostFault(world: World, host: Host, fault: HostFault): () => void {
  const { machine, proxy, servers } = host;
  switch (fault.kind) {
    case 'proxy-down':
      proxy.process.kill();
      return () => proxy.start();
    case 'redis-down': {
      const server = servers[fault.server];
      server?.kill();
      if (server !== undefined) proxy.process.handle(() => proxy.onServerDeath(server));
      return () => server?.start();
    }
    case 'host-down':
      return powerOff(world, host, fault.keepsDisk);
    case 'proxy-frozen':
      proxy.process.freeze();
      return () => proxy.process.thaw();
    case 'redis-frozen': {
      const server = servers[fault.server];
      server?.process.freeze();
      return () => server?.process.thaw();
    }
    case 'host-suspended':
      return suspend(machine);
    case 'cut':
      return partition(world, host, fault);
    case 'slow':
      return combine(
        othersThan(world, machine).map((other) => {
          world.network.disturb(machine, other, fault.delayMs, fault.lossRatio);
          world.network.disturb(other, machine, fault.delayMs, fault.lossRatio);
          return () => {
            world.network.disturb(machine, other, 0, 0);
            world.network.disturb(other, machine, 0, 0);
          };
        }),
      );
    default:
      return unreachable(fault);
  }
}

type ControlFault = Exclude<Fault, HostFault | FaultOf<'switch-down' | 'power-cut'>>;

function injectControlFault(
  world: World,
  fault: ControlFault,
  oldState: StoreState,
): (() => void) | null {
  const { broker, coordinators, network } = world;
  const brokerDown = (): (() => void) => {
    broker.process.kill();
    return () => broker.start();
  };
  switch (fault.kind) {
    case 'coordinator-down': {
      const coordinator = coordinators[fault.index];
      coordinator?.process.kill();
      return () => coordinator?.start();
    }
    case 'coordinator-cut': {
      const machine = coordinators[fault.index]?.process.machine;
      if (machine === undefined) return null;
      return combine(
        othersThan(world, machine).flatMap((other) => cutLinks(network, machine, other, fault.way)),
      );
    }
    case 'broker-down':
      return brokerDown();
    case 'control-down':
      for (const coordinator of coordinators) coordinator.process.kill();
      return combine([
        brokerDown(),
        ...coordinators.map((coordinator) => () => coordinator.start()),
      ]);
    case 'broker-restored': {
      const end = brokerDown();
      return () => {
        // The end of an overlapping fault may have restarted the broker.
        broker.process.kill();
        broker.state = oldState;
        end();
      };
    }
    case 'broker-clock':
      broker.process.machine.wallOffsetMs += fault.byMs;
      return () => {
        broker.process.machine.wallOffsetMs = 0;
      };
    case 'balance':
      broker.process.handle(() => broker.balance(CLUSTER, () => undefined));
      return () => undefined;
    default:
      return unreachable(fault);
  }
}

function powerOff(world: World, host: Host, keepsDisk: boolean): () => void {
  const { machine, proxy, servers } = host;
  machine.isUp = false;
  for (const server of servers) {
    server.kill();
    if (!keepsDisk) server.loseDisk();
  }
  proxy.process.kill();
  return () => {
    machine.boot();
    world.startHost(host);
  };
}

function suspend(machine: Machine): () => void {
  const since = machine.queue.now;
  for (const process of machine.processes) process.freeze();
  return () => {
    machine.suspendedMs += machine.queue.now - since;
    for (const process of machine.processes) process.thaw();
  };
}

function partition(world: World, { machine }: Host, { from, way }: FaultOf<'cut'>): () => void {
  const others = from === 'members' ? [] : controlMachines(world);
  const members = world.hosts.map((host) => host.machine).filter((other) => other !== machine);
  if (from !== 'control') others.push(...members);
  if (from === 'all') others.push(...clientMachines(world));
  return combine(others.flatMap((other) => cutLinks(world.network, machine, other, way)));
}

function isolate(world: World, machine: Machine): () => void {
  return combine(
    othersThan(world, machine).flatMap((other) => cutLinks(world.network, machine, other, 'both')),
  );
}

function cutLinks(
  network: World['network'],
  machine: Machine,
  other: Machine,
  way: 'both' | 'in' | 'out',
): (() => void)[] {
  const ends: (() => void)[] = [];
  if (way !== 'in') {
    network.cut(machine, other);
    ends.push(() => network.restore(machine, other));
  }
  if (way !== 'out') {
    network.cut(other, machine);
    ends.push(() => network.restore(other, machine));
  }
  return ends;
}

function othersThan(world: World, machine: Machine): Machine[] {
  const all = [
    ...world.hosts.map((host) => host.machine),
    ...controlMachines(world),
    ...clientMachines(world),
  ];
  return all.filter((other) => other !== machine);
}

function controlMachines({ broker, coordinators }: World): Machine[] {
  return [broker, ...coordinators].map(({ process }) => process.machine);
}

function clientMachines({ clients }: World): Machine[] {
  return clients.map(({ process }) => process.machine);
}

function combine(ends: readonly (() => void)[]): () => void {
  return () => {
    for (const end of ends) end();
  };
}

function findHost(world: World, role: HostRole): Host | null {
  if ('chunk' in role) return getChunkHosts(world, role.chunk)[role.half] ?? null;
  const { proxies } = world.broker.state;
  const spares = world.hosts.filter(
    ({ proxy }) => (proxies.get(proxy.address)?.cluster ?? null) === null,
  );
  return spares[role.spare] ?? null;
}

/** Returns the two hosts of a chunk. */
function getChunkHosts(world: World, chunkIndex: number): Host[] {
  const chunk = world.broker.state.clusters.get(CLUSTER)?.chunks[chunkIndex];
  return (chunk?.proxyAddresses ?? []).flatMap(
    (address) => world.hosts.find(({ proxy }) => proxy.address === address) ?? [],
  );
}
