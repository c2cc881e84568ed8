// The host failures that a healthy shard survives without an operator:
//
// | Failure                        | No replica | 1 replica            | 2 replicas |
// | ------------------------------ | ---------- | -------------------- | ---------- |
// | One host dies                  | no         | yes                  | yes        |
// | One host degrades, then dies   | no         | yes, if it may lag   | yes        |
// | Two hosts die                  | no         | no                   | yes        |
// | One degrades and dies, another | no         | no                   | no         |
//
// A cache also survives the death of one host, without its data.
//
// Unlike the `failover` rule, this does not depend on which replicas the record names after the failure has begun.

import type { Shard } from '../model/broker.ts';
import { containsKey, KEYS } from '../model/dataset.ts';
import type { Fault, Scenario } from '../scenario.ts';
import type { World } from '../world.ts';
import { findHealthProblem, isShardServed } from './health.ts';

/** A stall of the replication that is too short to be noticed. It leaves the replicas of a dying master at different offsets. */
export const STALL_MS_MAX = 150;
/** Time for a write to be acknowledged. */
const WRITE_MS = 1000;
/** The first lease that a master misses was requested up to this long before its host degraded. */
const WINDOW_MARGIN_MS = 2000;

/** Returns the time after the last host has died by which every shard must have been judged. */
export function getToleranceMs({ leaseMs, failureTimeoutMs }: Omit<Scenario, 'incidents'>): number {
  // Detection of two failures in turn, two leases and a broker lease, and then the write.
  return 2 * failureTimeoutMs + 5600 + 5 * leaseMs + 2 * WRITE_MS;
}

/**
 * Call it at the start of an incident, and its result at the start of each fault. The rule is checked if the cluster
 * is healthy, hosts fail, nothing else does, and they stay down for long enough.
 */
export function watchTolerance(world: World, faults: readonly Fault[]): (fault: Fault) => void {
  const { queue, scenario, broker } = world;
  const failures = faults.filter((fault) => !isBriefStall(fault));
  const isChecked = failures.every(({ kind }) => kind === 'host-down' || kind === 'host-degraded');
  if (!isChecked || findHealthProblem(world) !== null) return () => undefined;
  const before = broker.listShards();
  const returnsAt: number[] = [];
  let degradedMs = 0;
  return (fault) => {
    if (isBriefStall(fault)) return;
    if (fault.kind === 'host-degraded') degradedMs = Math.max(degradedMs, fault.degradedMs);
    if (returnsAt.push(queue.now + fault.forMs) < failures.length) return;
    const dueMs = degradedMs + getToleranceMs(scenario);
    if (Math.min(...returnsAt) < queue.now + dueMs - WRITE_MS) return;
    queue.after(dueMs - 2 * WRITE_MS, () => check(world, before, failures.length, degradedMs));
  };
}

function isBriefStall(fault: Fault): boolean {
  return (
    fault.kind === 'link' && fault.fault.isReplicationOnly === true && fault.forMs <= STALL_MS_MAX
  );
}

function check(world: World, before: readonly Shard[], failures: number, degradedMs: number): void {
  const { queue, scenario, broker, ledger } = world;
  const isUp = ({ address }: Shard['servers'][number]): boolean =>
    world.getServer(address).process.machine.isUp;
  const isTolerated = ({ servers, replicas }: Shard): boolean => {
    if (servers.every(isUp)) return true;
    if (!servers.some(isUp)) return scenario.isCache === true && failures === 1 && degradedMs === 0;
    return degradedMs === 0 || (failures === 1 && mayLag(scenario, replicas.length, degradedMs));
  };
  const since = queue.now;
  for (const shard of broker.listShards()) {
    const earlier = before.find(({ label }) => label === shard.label);
    if (earlier === undefined || !shard.hasSlots || !isTolerated(earlier)) continue;
    world.toleratedFailures += earlier.servers.every(isUp) ? 0 : 1;
    if (!isShardServed(world, shard)) world.fail('tolerance', `shard ${shard.label} is not served`);
    const key = KEYS.find((each) => containsKey(shard.clusterName, shard.slots, each));
    const isReadOnly =
      scenario.durability === 'replicated_strict' && earlier.servers.filter(isUp).length === 1;
    if (key === undefined || isReadOnly) continue;
    for (const proxy of world.proxies) proxy.write(key);
    queue.after(WRITE_MS, () => {
      if ((ledger.acknowledgedAt[key] ?? 0) < since)
        world.fail('tolerance', `shard ${shard.label} acknowledges no writes`);
    });
  }
}

/** Checks whether the replicas stay promotable for as long as their master is degraded. */
function mayLag(scenario: Scenario, replicas: number, degradedMs: number): boolean {
  const { durability, maxLoss, failureTimeoutMs } = scenario;
  if (maxLoss === 0) return false;
  // With two replicas, the coordinators fail the master over instead.
  if (durability === 'replicated' && replicas < 2)
    return degradedMs < failureTimeoutMs && degradedMs + WINDOW_MARGIN_MS < maxLoss * 1000;
  return durability !== 'async' || degradedMs + WINDOW_MARGIN_MS < maxLoss * 1000;
}
