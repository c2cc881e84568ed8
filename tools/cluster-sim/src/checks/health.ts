// The liveness rules.

import { isAllocatable, isInService } from '@undermoon/broker-core/core/placement/proxy-pool';
import type { ClusterMeta, NodeAddress } from '@undermoon/cluster-meta';
import type { Shard } from '../model/broker.ts';
import { getBrokerLeaseMs } from '../model/shard-driver.ts';
import type { World } from '../world.ts';

/** Time to promote the replica and get a confirmed mark-out-of-sync request, in addition to the failure timeout and two leases. */
const FAILOVER_MS = 6800;

/** Returns the first reason why a shard is not served, in sync, done migrating and in the desired shape, or `null` if there is none. */
export function findHealthProblem(world: World): string | null {
  const { broker } = world;
  if (!broker.isListening || broker.isBehind) return 'the broker is not ready';
  for (const cluster of broker.clusters.values()) {
    const problem = findClusterProblem(world, cluster);
    if (problem !== null) return `${cluster.name}: ${problem}`;
  }
  const unserved = world.keys.find((key) =>
    world.proxies.every((proxy) => proxy.findMaster(key) === null),
  );
  return unserved === undefined ? null : `key ${unserved} is not served`;
}

function findClusterProblem(world: World, cluster: ClusterMeta): string | null {
  const { broker } = world;
  const shards = broker.listShards(cluster.name);
  for (const shard of shards) {
    const { master, masterProxy, servers, replicas } = shard;
    const stale = servers.find(({ proxy }) => world.getProxy(proxy).epoch !== cluster.epoch);
    if (stale !== undefined) return `${stale.proxy} has stale metadata`;
    if (!isServing(world, masterProxy, master)) return `${master} is not serving`;
    if (world.scenario.isCache && !shard.sync.isWitnessed) return `${master} has no witness`;
    const { isLagging, isPromoting } = shard.record;
    const promotable = isLagging || isPromoting ? [] : world.listPromotable(shard);
    const behind = replicas
      .map(({ address }) => world.getServer(address))
      .find((server) => !promotable.includes(server) || server.link !== 'connected');
    if (behind !== undefined) return `${behind.address} is not in sync`;
  }
  if (cluster.nodes.some(({ slots }) => slots.some(({ tag }) => tag.kind !== 'none')))
    return 'a migration is running';
  const desired = broker.desiredShapes.get(cluster.name);
  if (broker.state.clusters.get(cluster.name)?.plannedShards !== undefined)
    return 'the shape is still changing';
  if (desired !== undefined && shards.length !== desired.shards)
    return `there are ${shards.length} shards instead of ${desired.shards}`;
  const misfit = shards.find(({ replicas }) => replicas.length !== (desired?.replicas ?? 1));
  if (misfit !== undefined) return `shard ${misfit.id} has ${misfit.replicas.length} replicas`;
  return null;
}

/** Returns the first reason why a server is neither a member nor a usable spare, or `null` if there is none. */
export function findUnusableServer({ broker: { state, knownTo }, proxies }: World): string | null {
  for (const { address, servers, meta } of proxies) {
    const stored = state.proxies.get(address);
    if (stored === undefined) return `${address} is not registered`;
    const missing = servers.find((server) => !stored.nodeAddresses.includes(server.address));
    if (missing !== undefined) return `${missing.address} is no longer registered`;
    if (!isInService(state, stored)) return `${address} is not in service`;
    if (stored.cluster === null && !isAllocatable(state, stored))
      return `${address} is still reserved`;
    const owner = knownTo.get(address);
    if (owner !== undefined && (stored.cluster ?? stored.assignedTo) !== owner)
      return `${address} no longer belongs to ${owner}`;
    if (meta?.clusterName !== stored.cluster || meta.assignedTo !== stored.assignedTo)
      return `${address} has stale metadata`;
  }
  return null;
}

/** Checks that no shard stays down while it could be failed over. */
export class FailoverWatch {
  longestOutageMs = 0;
  readonly #world: World;
  /** When each shard was last seen to be served. */
  readonly #servedAt = new Map<string, number>();
  /** For each shard that could be failed over, the time by which it must be served. */
  readonly #outages = new Map<
    string,
    { readonly since: number; extraMs: number; fenceMs: number }
  >();

  constructor(world: World) {
    this.#world = world;
  }

  reset(): void {
    this.#outages.clear();
    this.#servedAt.clear();
  }

  check(): void {
    const world = this.#world;
    const { now } = world.queue;
    for (const shard of world.broker.listShards()) {
      const { label, master, masterProxy } = shard;
      const isServed = isShardServed(world, shard);
      if (isServed) this.#servedAt.set(label, now);
      this.longestOutageMs = Math.max(
        this.longestOutageMs,
        now - (this.#servedAt.get(label) ?? now),
      );
      const replica = isServed ? undefined : findSuccessor(world, shard);
      if (replica === undefined) {
        this.#outages.delete(label);
        continue;
      }
      const outage = this.#outages.get(label) ?? { since: now, extraMs: 0, fenceMs: 0 };
      this.#outages.set(label, outage);
      const { silentMs, serverBusyMs } = world.deadlines;
      const driver = world.getProxy(masterProxy).nodes.get(master)?.shard;
      const isBusy = [master, driver?.takeoverSource?.nodeAddress ?? master].some(
        (address) => world.getServer(address).process.isFrozen,
      );
      if (isBusy || driver?.isCatchingUp === true) outage.extraMs = serverBusyMs;
      if (shard.record.mayHaveBrokerLease) outage.fenceMs = getBrokerLeaseMs(world);
      const limitMs =
        silentMs + FAILOVER_MS + 2 * world.scenario.leaseMs + outage.extraMs + outage.fenceMs;
      if (now - outage.since > limitMs) {
        world.fail(
          'failover',
          `${master} has not served for ${limitMs} ms, although ${replica} can be promoted`,
        );
      }
    }
  }
}

export function isShardServed(world: World, { servers }: Shard): boolean {
  return servers.some(({ proxy, address }) => isServing(world, proxy, address));
}

function isServing(world: World, proxyAddress: NodeAddress, address: NodeAddress): boolean {
  const proxy = world.getProxy(proxyAddress);
  const node = proxy.nodes.get(address);
  if (node === undefined || !proxy.process.isActive || !proxy.hasPermit(node)) return false;
  return node.isTrusted && node.server.isWritable && node.server.process.isActive;
}

/** Finds a replica that could be promoted now. */
function findSuccessor(world: World, shard: Shard): NodeAddress | undefined {
  const { broker, network } = world;
  const coordinators = world.coordinators
    .map((each) => each.process)
    .filter(({ isActive }) => isActive);
  if (!shard.hasSlots || !broker.isListening || broker.isBehind || coordinators.length === 0)
    return undefined;
  const promotable = world.listPromotable(shard);
  return shard.replicas.find(({ address, proxy }) => {
    const server = world.getServer(address);
    const { process } = world.getProxy(proxy);
    const isReady = process.isActive && server.process.isActive && !server.isLoading;
    if (!isReady || !promotable.includes(server)) return false;
    const parties = [broker.process, process, ...coordinators].map(({ machine }) => machine);
    return parties.every((left) => parties.every((right) => network.isClear(left, right)));
  })?.address;
}
