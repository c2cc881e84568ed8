import { setTimeout as wait } from 'node:timers/promises';
import { drainProxy, scaleCluster, undrainProxy } from '@undermoon/admin';
import { until } from '@undermoon/testkit';
import { requestCluster } from '../migration/scaling-faults.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import { type DataHost, freezeAll, type LabRedis } from './data-host.ts';
import { degradeHost } from './degrade.ts';
import { logEvent } from './enter-lab.ts';
import type { Fault, FaultType } from './fault-plan.ts';
import type { Heal, Link } from './network.ts';
import type { Counts } from './shapes.ts';

const REFRESH_INTERVAL_MS = 1000;
const DRAIN_WAIT_MS = 3000;
/** Scaling needs spares and the broker, which other faults often take away for a moment. */
const SCALE = { timeoutMs: 8000, intervalMs: 500 };
const RETRY = { timeoutMs: 120_000, intervalMs: 200 };

/**
 * Executes a plan, and resolves when all its faults have ended.
 * @param onApplied Called for each fault that took effect. The broker may reject a drain or a scaling request.
 */
export async function injectFaults(
  cluster: ChaosCluster,
  plan: readonly Fault[],
  onApplied: (type: FaultType) => void,
): Promise<void> {
  let shards = await cluster.fetchShards();
  const stopped = new AbortController();
  const followRoles = async (): Promise<void> => {
    while (!stopped.signal.aborted) {
      await wait(REFRESH_INTERVAL_MS);
      // This fails while the broker is down.
      shards = await cluster.fetchShards().catch(() => shards);
    }
  };
  // A wipe is safe only if all replicas are in sync at that moment.
  await cluster.untilHealthy(RETRY.timeoutMs);
  const following = followRoles();
  const outcomes = await Promise.allSettled(
    plan.map(async (fault) => {
      await wait(fault.atMs);
      logEvent(`FAULT ${fault.type} for ${fault.durationMs} ms`);
      if (await runFault(cluster, shards, fault)) onApplied(fault.type);
    }),
  );
  stopped.abort();
  await following;
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
}

async function runFault(
  cluster: ChaosCluster,
  shards: readonly (readonly LabRedis[])[],
  fault: Fault,
): Promise<boolean> {
  if (fault.type === 'scale') return scale(cluster, fault.target);
  if (fault.type === 'drain')
    return drain(cluster, getItem(cluster.listHostsByRole(shards), fault.host), fault);
  const heal = await breakSomething(cluster, shards, fault.type, fault);
  await wait(fault.durationMs);
  heal?.();
  return true;
}

async function breakSomething(
  cluster: ChaosCluster,
  shards: readonly (readonly LabRedis[])[],
  type: Exclude<FaultType, 'scale' | 'drain'>,
  fault: Fault,
): Promise<Heal | void> {
  const { network, broker } = cluster;
  const hosts = cluster.listHostsByRole(shards);
  const host = getItem(hosts, fault.host);
  const used = host.servers.filter((each) => shards.flat().includes(each));
  const servers = used.length > 0 ? used : host.servers;
  const server = getItem(servers, fault.instance % servers.length);
  const coordinator = getItem(cluster.coordinators, fault.instance % cluster.coordinators.length);
  const ends = [...hosts.map((one) => one.host), ...cluster.controlHosts];
  const links = fault.links.map(([from, to]): Link => [getItem(ends, from), getItem(ends, to)]);
  const actions: Record<typeof type, () => Heal | Promise<Heal | void>> = {
    'partition-drop': () => network.block(links, 'drop'),
    'partition-drop-replies': () => network.block(links, 'drop-replies'),
    'partition-reject': () => network.block(links, 'reject'),
    'delay-replication': () => host.delayReplication(fault.delayMs),
    'packet-loss': () => degradeHost(network, host, 'packet-loss', fault),
    'delay-host': () => degradeHost(network, host, 'delay-host', fault),
    'pause-host': () => degradeHost(network, host, 'pause-host', fault),
    'fill-disk': () => degradeHost(network, host, 'fill-disk', fault),
    'crash-redis': () => server.crash(),
    'crash-proxy': () => host.proxy.crash(),
    'crash-host': () => host.powerOff(),
    'crash-broker': () => broker.crash(),
    'crash-coordinator': () => coordinator.crash(),
    'freeze-redis': () => server.freeze(),
    'freeze-proxy': () => host.proxy.freeze(),
    'freeze-host': () => freezeAll(host.processes),
    'freeze-broker': () => broker.freeze(),
    'freeze-coordinator': () => coordinator.freeze(),
    'wipe-redis': () => server.crash().finally(() => server.wipe()),
    'wipe-host': () => host.destroy(),
    'lose-redis': () => cluster.lose(server),
    'lose-host': () => cluster.lose(host),
    'lose-coordinator': () => cluster.lose(coordinator),
  };
  return actions[type]();
}

async function drain(
  cluster: ChaosCluster,
  { proxyAddress: address }: DataHost,
  fault: Fault,
): Promise<boolean> {
  const request = drainProxy({ ...cluster.admin(), address, waitMs: DRAIN_WAIT_MS });
  const isDrained = await logOutcome(`drain ${address}`, request);
  if (isDrained) await wait(fault.durationMs);
  // A request that failed may still have been applied.
  const undrain = (): Promise<boolean> =>
    undrainProxy({ ...cluster.admin(), address }).then(() => true);
  await until(`${address} is undrained`, undrain, RETRY);
  logEvent(`undrain ${address}`);
  return isDrained;
}

/** Requests other numbers of shards and replicas. The change continues during the following faults. */
function scale(cluster: ChaosCluster, target: Counts): Promise<boolean> {
  const request = async (): Promise<boolean> => {
    const shards = await cluster.fetchShards();
    const isCurrent =
      shards.length === target.shards &&
      shards.every(({ length }) => length === target.replicas + 1);
    if (isCurrent) throw new Error('the cluster has this shape');
    if (cluster.options.layout === 'chunks')
      await requestCluster(cluster, 'POST', `migrations/auto/${cluster.name}/${2 * target.shards}`);
    else await scaleCluster({ ...cluster.admin(), cluster: cluster.name, ...target, detach: true });
    return true;
  };
  return logOutcome(
    `scale to ${JSON.stringify(target)}`,
    until('the broker accepts', request, SCALE),
  );
}

async function logOutcome(action: string, request: Promise<unknown>): Promise<boolean> {
  const error = await request.then(() => null, String);
  logEvent(`${action}: ${error ?? 'accepted'}`);
  return error === null;
}

function getItem<T>(list: readonly T[], index: number): T {
  const item = list[index];
  if (item === undefined)
    throw new RangeError(`the plan refers to item ${index} of ${list.length}`);
  return item;
}
