// Injects faults and reverts them.

import { nextEpoch } from '@undermoon/cluster-meta';
import { unreachable } from '@undermoon/runtime';
import { type LinkFault, type Machine, type Process, SeededRandom } from '../engine/index.ts';
import { CLUSTER } from '../model/dataset.ts';
import type { ProxyModel } from '../model/proxy.ts';
import type { RedisServer } from '../model/redis-server.ts';
import type { Direction, FaultDetails, Target } from '../scenario.ts';
import type { World } from '../world.ts';

type Revert = () => void;
type TargetedFault = Extract<FaultDetails, { target: Target }>;

/** A target as it is now. */
interface Victim {
  readonly proxy: ProxyModel;
  readonly server: RedisServer;
  /** The hosts of its shard's other servers, that of the master first. */
  readonly peers: readonly Machine[];
  /** The masters of the shards on its proxy. */
  readonly masters: readonly RedisServer[];
}

/** About as long as a transaction is prepared. */
const EVICTION_INTERVAL_MS = 10;
const NOTHING: Revert = () => undefined;

/** Injects a fault, and returns a function that reverts it. */
export function inject(world: World, fault: FaultDetails): Revert {
  if ('target' in fault) {
    const victim = findVictim(world, fault.target);
    if (victim === null) return NOTHING;
    world.trace(() => `the target is ${victim.server.address}`);
    return injectAt(world, victim, fault);
  }
  const { broker, coordinators } = world;
  const { machine } = broker.process;
  const coordinator = coordinators.filter((_, index) => 'index' in fault && index === fault.index);
  switch (fault.kind) {
    case 'partition':
      return partition(world, new SeededRandom(fault.seed), fault.density);
    case 'power-loss':
      return powerOff(world, listHosts(world), true);
    case 'eviction':
      return evictRecords(world, new SeededRandom(fault.seed));
    case 'coordinator-down':
      return restart(coordinator);
    case 'coordinator-frozen':
      return freeze(coordinator.map(({ process }) => process));
    case 'coordinator-stale':
      return impair(
        world,
        coordinator.map(({ process }) => process.machine),
        [machine],
        'both',
        { mode: 'drop' },
      );
    case 'broker-down':
      return restart([broker]);
    case 'control-down':
      return restart([broker, ...coordinators]);
    case 'broker-restored':
      broker.process.kill();
      return () => broker.start(broker.backup);
    case 'epochs-raised':
      broker.run({ kind: 'set-epoch', epoch: nextEpoch(broker.state.globalEpoch) });
      return NOTHING;
    case 'broker-clock':
      machine.wallOffsetMs += fault.byMs;
      return () => void (machine.wallOffsetMs -= fault.byMs);
    case 'balance':
      if (broker.isListening) broker.balance(CLUSTER, false, NOTHING);
      return NOTHING;
    case 'scale':
      if (broker.isListening) broker.scale();
      return NOTHING;
    case 'release':
      if (broker.isListening) broker.releaseSpares();
      return NOTHING;
    case 'reshape':
      if (broker.isListening) broker.changeShape(fault.shape);
      return NOTHING;
    case 'add-host': {
      const proxy = world.addHost(fault.servers);
      retry(world, () => broker.register(proxy));
      return NOTHING;
    }
    case 'configure': {
      const { durability, maxLoss } = world.scenario;
      const initial = fault.field === 'durability' ? durability : `${maxLoss}`;
      if (broker.isListening) broker.configure(fault.field, fault.value);
      return () => retry(world, () => broker.configure(fault.field, initial));
    }
    default:
      return unreachable(fault);
  }
}

function injectAt(world: World, victim: Victim, fault: TargetedFault): Revert {
  const { proxy, server } = victim;
  const { machine } = proxy.process;
  switch (fault.kind) {
    case 'proxy-down':
      return restart([proxy]);
    case 'client-port-closed':
      proxy.clientPortFaults++;
      return () => void proxy.clientPortFaults--;
    case 'redis-down':
      return restartServers([server]);
    case 'masters-down':
      return restartServers(victim.masters);
    case 'host-down':
      return powerOff(world, [machine], fault.keepsDisk);
    case 'host-degraded': {
      const others = (fault.reachesControl ? listHosts(world) : world.machines).filter(
        (each) => each !== machine,
      );
      let revert = impair(world, [machine], others, 'both', fault.fault);
      world.queue.after(fault.degradedMs, () => {
        revert = combine([revert, powerOff(world, [machine], fault.keepsDisk)]);
      });
      return () => revert();
    }
    case 'zone-down':
      return powerOff(
        world,
        world.machines.filter(({ zone }) => zone === machine.zone),
        true,
      );
    case 'proxy-frozen':
      return freeze([proxy.process]);
    case 'redis-frozen':
      return freeze([server.process]);
    case 'host-frozen':
      return freeze(machine.processes);
    case 'link': {
      const inside = world.machines.filter((each) =>
        fault.from === 'zones' ? each.zone === machine.zone : each === machine,
      );
      const outside = {
        all: world.machines,
        zones: world.machines,
        peers: victim.peers,
        partner: victim.peers.slice(0, 1),
        'first-coordinator': world.coordinators.slice(0, 1).map(({ process }) => process.machine),
        control: [world.broker, ...world.coordinators].map(({ process }) => process.machine),
      }[fault.from].filter((each) => !inside.includes(each));
      return impair(world, inside, outside, fault.direction, fault.fault);
    }
    case 'vacate':
      if (world.broker.isListening) world.broker.changeShape({}, [proxy.address]);
      return NOTHING;
    case 'drain':
      if (world.broker.isListening) world.broker.drain(proxy.address);
      return () =>
        retry(world, () => world.broker.run({ kind: 'undrain', address: proxy.address }).ok);
    default:
      return unreachable(fault);
  }
}

function listHosts({ proxies }: World): Machine[] {
  return proxies.map(({ process }) => process.machine);
}

function evictRecords(world: World, random: SeededRandom): Revert {
  let isFull = true;
  const evict = (): void => {
    if (!isFull) return;
    world.queue.after(random.between(0, EVICTION_INTERVAL_MS), evict);
    for (const server of world.proxies.flatMap(({ servers }) => servers)) {
      if (!server.isWritable || !server.process.isActive) continue;
      const deleted = [...server.data.records.keys()].filter(() => random.chance(0.5));
      if (deleted.length > 0) server.execute({ deleted });
      world.transactions.evicted += deleted.length;
    }
  };
  evict();
  return () => void (isFull = false);
}

/** Repeats a request to the broker until it succeeds. */
function retry(world: World, request: () => boolean): void {
  if (!world.broker.isListening || !request()) world.queue.after(500, () => retry(world, request));
}

function restart(components: readonly { readonly process: Process; start(): void }[]): Revert {
  for (const { process } of components) process.kill();
  return combine(components.map((component) => () => component.start()));
}

function restartServers(servers: readonly RedisServer[]): Revert {
  for (const server of servers) server.kill();
  return restart(servers);
}

function freeze(processes: readonly Process[]): Revert {
  for (const process of processes) process.freeze();
  return combine(processes.map((process) => () => process.thaw()));
}

function powerOff(world: World, machines: readonly Machine[], keepsDisk: boolean): Revert {
  const { broker, coordinators, proxies } = world;
  const isAffected = ({ process }: { readonly process: Process }): boolean =>
    machines.includes(process.machine);
  const servers = proxies.filter(isAffected).flatMap((proxy) => proxy.servers);
  for (const machine of machines) machine.isUp = false;
  const startOthers = restart([broker, ...coordinators, ...proxies].filter(isAffected));
  for (const server of servers) server.kill({ keepsDisk });
  return combine([
    ...machines.map((machine) => () => machine.boot()),
    restart(servers),
    startOthers,
  ]);
}

function impair(
  world: World,
  inside: readonly Machine[],
  outside: readonly Machine[],
  direction: Direction,
  fault: LinkFault,
): Revert {
  const reverts: Revert[] = [];
  for (const machine of inside) {
    for (const other of outside) {
      if (direction !== 'in') reverts.push(world.network.impair(machine, other, fault));
      if (direction !== 'out') reverts.push(world.network.impair(other, machine, fault));
    }
  }
  return combine(reverts);
}

function partition(world: World, random: SeededRandom, density: number): Revert {
  return combine(
    world.machines.map((machine) => {
      const others = world.machines.filter((other) => other !== machine && random.chance(density));
      const mode = random.pick(['drop', 'drop', 'reject', 'delay'] as const);
      return impair(world, [machine], others, 'out', { mode, delayMs: 600 });
    }),
  );
}

function combine(reverts: readonly Revert[]): Revert {
  return () => {
    for (const revert of reverts) revert();
  };
}

function findVictim(world: World, target: Target): Victim | null {
  const shards = world.broker.listShards();
  if ('spare' in target) {
    const used = new Set(shards.flatMap(({ servers }) => servers.map(({ address }) => address)));
    const spares = world.proxies.flatMap((proxy) =>
      proxy.servers.flatMap((server) =>
        used.has(server.address) ? [] : [{ proxy, server, peers: [], masters: [] }],
      ),
    );
    return spares[target.spare % spares.length] ?? null;
  }
  const shard = shards[target.shard % shards.length];
  if (shard === undefined) return null;
  const { replicas } = shard;
  const master = { address: shard.master, proxy: shard.masterProxy };
  const victim =
    target.role === 'master' ? master : replicas[(target.replica ?? 0) % replicas.length];
  if (victim === undefined) return null;
  return {
    proxy: world.getProxy(victim.proxy),
    server: world.getServer(victim.address),
    peers: [master, ...replicas]
      .filter((each) => each !== victim)
      .map(({ proxy }) => world.getProxy(proxy).process.machine),
    masters: shards
      .filter(({ servers }) => servers.some(({ proxy }) => proxy === victim.proxy))
      .map((each) => world.getServer(each.master)),
  };
}
