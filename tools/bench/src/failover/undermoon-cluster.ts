import { balanceMasters, drainProxy, undrainProxy } from '@undermoon/admin';
import { CLUSTER_DEFAULTS, type Durability } from '@undermoon/cluster-meta';
import { ChaosCluster } from '@undermoon/e2e/chaos/chaos-cluster';
import { crashAll, freezeAll } from '@undermoon/e2e/chaos/data-host';
import type { Network } from '@undermoon/e2e/chaos/network';
import { createShards } from '@undermoon/e2e/chaos/shapes';
import { until } from '@undermoon/testkit';
import type { FailoverSubject, FaultKind, Inject } from './subject.ts';

const READY_MS = 120_000;

/**
 * Starts two shards on two hosts, a spare, two coordinators and a broker, all with default settings. With `hasEtcd`, there are three
 * hosts that also run the control plane, and each fault hits the host with the leading broker and the leader of etcd.
 */
export async function startUndermoon(
  network: Network,
  prefix: string,
  {
    hasEtcd = false,
    durability = CLUSTER_DEFAULTS.durability,
  }: { hasEtcd?: boolean; durability?: Durability } = {},
): Promise<FailoverSubject> {
  const cluster = new ChaosCluster(network, {
    ...(hasEtcd ? createShards(3, 0) : createShards(2, 1)),
    hasEtcd,
    durability,
    prefix,
  });
  await cluster.start();
  const untilHealthy = async (): Promise<void> => {
    await cluster.repair(READY_MS);
    // Otherwise the coordinators would move a master back during the next round.
    const balance = (): Promise<boolean> =>
      balanceMasters({ ...cluster.admin(), cluster: cluster.name }).then(() => true);
    await until('the masters are balanced', balance, { timeoutMs: READY_MS });
    await cluster.repair(READY_MS);
  };
  return {
    nodes: cluster.proxyAddresses,
    untilHealthy,
    async prepareFault(kind, key) {
      const {
        master,
        masterServer,
        replicas: [replica],
      } = await cluster.locate(key);
      if (replica === undefined) throw new Error(`${key} has no replica`);
      if (hasEtcd) await cluster.moveLeaders(master).then(() => cluster.untilHealthy(READY_MS));
      const faults: Record<FaultKind, Inject> = {
        'host-killed': () => crashAll(cluster.listProcesses(master)),
        'host-frozen': () => freezeAll(cluster.listProcesses(master)),
        'host-partitioned': () => network.isolate([master.host]),
        'host-cut-off': () => network.isolate([master.host], [network.client]),
        'redis-killed': () => masterServer.crash(),
        'replica-lost': () => replica.powerOff(),
      };
      return faults[kind];
    },
    async switchOver(key) {
      const address = (await cluster.locate(key)).master.proxyAddress;
      await drainProxy({ ...cluster.admin(READY_MS), address, waitMs: READY_MS });
      await cluster.repair(READY_MS);
      await undrainProxy({ ...cluster.admin(), address });
      await untilHealthy();
    },
    killControlPlane: () => crashAll([...cluster.brokers, ...cluster.coordinators]),
    stop: () => cluster.stop(),
  };
}
