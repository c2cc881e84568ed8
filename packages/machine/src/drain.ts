// Who ends a drain. The broker stores its owner, and compares it when a procedure undrains, so no interruption can
// separate the two. An operator's drain has no owner, and replaces that of a procedure.
import { areReplicasInSync } from '@undermoon/admin/internal';
import type { StoredProxy, StoredShard } from '@undermoon/broker-api/client';
import { getReplicaState } from '@undermoon/cluster-meta';

import { LONG_WAIT_MS, succeeds } from './host.ts';
import type { Machine } from './machine.ts';

/** Owns the drain of a shutdown. It has a deadline, so that a machine that stays off is replaced. */
export const REBOOT_OWNER = 'machine-reboot';
/** Owns the drain of an upgrade or a rotation. It has no deadline, so that a failure holds back the other machines. */
export const RESTART_OWNER = 'machine-restart';

/** What the broker knows about this machine. */
export interface Membership {
  readonly proxy: StoredProxy | undefined;
  readonly isStrict: boolean;
  /** The shards in which it has a server, unless the cluster has no replicas or is a standby. */
  readonly shards: readonly (StoredShard & { readonly own: StoredShard['master'] })[];
}

/** Ends a drain that a reboot or a restart of this machine has left, once the machine is healthy. Any other drain stays. */
export async function endOwnDrain(machine: Machine): Promise<void> {
  const { host } = machine;
  const checkAofs = machine.createAofCheck();
  const takeBack = async (): Promise<string | null> => {
    const { proxy, shards } = await fetchMembership(machine);
    if (proxy?.isDrained !== true) return null;
    const { proxyAddress, cluster, drainOwner: owner } = proxy;
    if (owner !== REBOOT_OWNER && owner !== RESTART_OWNER) {
      const text = `the proxy stays drained, because an operator drained it. To end that, run "undermoon proxy undrain ${proxyAddress}"`;
      host.report({ type: 'warning', text });
      return null;
    }
    const behind = shards.find(
      ({ master, sync, own }) => master !== own && getReplicaState(sync, own) !== 'in-sync',
    );
    if (behind !== undefined) return `${behind.own} is not in sync`;
    return (
      (await machine.checkDataServices()) ??
      (await checkAofs()) ??
      machine.withBroker(async (broker) => {
        // Stay drained while the proxy is reported as down, because it would be replaced as soon as the drain ends.
        if ((await broker.failures()).includes(proxyAddress))
          return 'the coordinators still report the proxy as down';
        const meta = cluster === null ? null : await broker.cluster(cluster);
        // A restart holds the machine's lock for as long as it needs its drain.
        if (owner === RESTART_OWNER && !(await host.tryLock()))
          return 'another undermoon command is running on this machine';
        await broker.undrainProxy(proxyAddress, { owner });
        // During a repair, or if this fails, the coordinators move the masters back later.
        if (meta !== null && areReplicasInSync(meta.nodes))
          await succeeds(broker.balanceCluster(meta.name, { skipDamped: true }));
        return null;
      })
    );
  };
  await host.retry('put the proxy back in service', takeBack, LONG_WAIT_MS);
}

/** Checks whether a proxy is drained. The state in `listProxies` does not show that for one that is down. */
export async function isDrained(
  machine: Machine,
  proxyAddress: string = machine.proxyAddress,
): Promise<boolean> {
  const drained = await machine.withBroker((broker) => broker.drainedProxies());
  return drained.some((address) => address === proxyAddress);
}

/**
 * Ends any drain, even an operator's. It is only for a machine that is being removed or has been replaced, because the
 * broker expects a drained proxy to return, and never replaces its servers.
 */
export function discardDrain(machine: Machine, proxyAddress: string): Promise<void> {
  return machine.withBroker((broker) => broker.undrainProxy(proxyAddress));
}

export async function fetchMembership(machine: Machine): Promise<Membership> {
  const { proxies, clusters } = await machine.withBroker((broker) => broker.topology());
  const proxy = [...proxies.values()].find((each) => each.proxyAddress === machine.proxyAddress);
  const shards = [...clusters.values()]
    .flatMap((cluster) =>
      cluster.replicas === 0 || cluster.config.role === 'standby' ? [] : cluster.shards,
    )
    .flatMap((shard) => {
      const own = shard.servers.find((each) => each.proxy === machine.proxyAddress);
      return own === undefined ? [] : { ...shard, own: own.address };
    });
  const cluster = proxy?.cluster ? clusters.get(proxy.cluster) : undefined;
  return { proxy, isStrict: cluster?.config.durability === 'replicated_strict', shards };
}
