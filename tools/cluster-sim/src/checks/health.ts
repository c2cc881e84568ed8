// The liveness rules.

import { BROKER_LEASE_MS, type NodeAddress } from '@undermoon/cluster-meta';
import { KEYS } from '../model/dataset.ts';
import type { Shard } from '../model/broker.ts';
import type { World } from '../world.ts';

/** Time to detect a failure, promote the replica and get a confirmed mark-out-of-sync request, in addition to two leases. */
const FAILOVER_MS = 8000;
/** A Redis that accepts connections but does not reply is given this much longer. */
const UNRESPONSIVE_MS = 10_000;
/** Maximum time that a replica tries to catch up with an old master that is alive. */
const CATCH_UP_MS = 30_000;

/** Returns the first reason why a shard is not served, in sync and done migrating, or `null` if there is none. */
export function findHealthProblem(world: World): string | null {
  const { broker } = world;
  const { cluster } = broker;
  if (cluster === null || !broker.isListening || broker.isBehind) return 'the broker is not ready';
  for (const { master, masterProxy, replica, replicaProxy, sync } of broker.listShards()) {
    const stale = [masterProxy, replicaProxy].find(
      (proxy) => world.getProxy(proxy).epoch !== cluster.epoch,
    );
    if (stale !== undefined) return `${stale} has stale metadata`;
    if (!isServing(world, masterProxy, master)) return `${master} is not serving`;
    const { link, runId } = world.getServer(replica);
    const isInSync =
      sync.state === 'in-sync' && sync.replicaRunId === runId && link === 'connected';
    if (!isInSync) return `${replica} is not in sync`;
  }
  if (cluster.nodes.some(({ slots }) => slots.some(({ tag }) => tag.kind !== 'none')))
    return 'a migration is running';
  const unserved = KEYS.find((key) =>
    world.proxies.every((proxy) => proxy.findMaster(key) === null),
  );
  return unserved === undefined ? null : `key ${unserved} is not served`;
}

/** Checks that no shard stays down while it could be failed over. */
export class FailoverWatch {
  longestOutageMs = 0;
  readonly #world: World;
  /** When each shard was last seen to be served. */
  readonly #servedAt = new Map<number, number>();
  /** For each shard that could be failed over, the time by which it must be served. */
  readonly #outages = new Map<
    number,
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
    for (const [index, shard] of world.broker.listShards().entries()) {
      const { master, masterProxy, replica, replicaProxy } = shard;
      const isServed =
        isServing(world, masterProxy, master) || isServing(world, replicaProxy, replica);
      if (isServed) this.#servedAt.set(index, now);
      this.longestOutageMs = Math.max(
        this.longestOutageMs,
        now - (this.#servedAt.get(index) ?? now),
      );
      if (isServed || !canFailOver(world, shard)) {
        this.#outages.delete(index);
        continue;
      }
      const outage = this.#outages.get(index) ?? { since: now, extraMs: 0, fenceMs: 0 };
      this.#outages.set(index, outage);
      const takeover = world.getProxy(masterProxy).nodes.get(master)?.shard?.state.takeover;
      if (takeover?.phase === 'catching-up') outage.extraMs = CATCH_UP_MS;
      if (world.getServer(master).process.isFrozen) outage.extraMs ||= UNRESPONSIVE_MS;
      if (shard.sync.wasLagging === true) outage.fenceMs = BROKER_LEASE_MS;
      const limitMs = FAILOVER_MS + 2 * world.scenario.leaseMs + outage.extraMs + outage.fenceMs;
      if (now - outage.since > limitMs) {
        world.fail(
          'failover',
          `${master} has not served for ${limitMs} ms, although ${replica} can be promoted`,
        );
      }
    }
  }
}

function isServing(world: World, proxyAddress: NodeAddress, address: NodeAddress): boolean {
  const proxy = world.getProxy(proxyAddress);
  const node = proxy.nodes.get(address);
  if (node === undefined || !proxy.process.isActive || !proxy.hasPermit(node)) return false;
  return node.isTrusted && node.server.isWritable && node.server.process.isActive;
}

function canFailOver(world: World, { sync, replica, replicaProxy, hasSlots }: Shard): boolean {
  const { broker, network } = world;
  const server = world.getServer(replica);
  const { process } = world.getProxy(replicaProxy);
  const isReplicaReady = process.isActive && server.process.isActive && !server.isLoading;
  if (!hasSlots || !isReplicaReady || sync.replicaRunId !== server.runId) return false;
  const coordinators = world.coordinators
    .map((each) => each.process)
    .filter(({ isActive }) => isActive);
  const parties = [broker.process, process, ...coordinators].map(({ machine }) => machine);
  const isConnected = parties.every((left) =>
    parties.every((right) => network.isClear(left, right)),
  );
  return broker.isListening && !broker.isBehind && coordinators.length > 0 && isConnected;
}
