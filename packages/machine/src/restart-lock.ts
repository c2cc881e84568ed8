// The machines take turns at restarting, and each waits until the cluster can spare it.
import { findBlocker, getStatus } from '@undermoon/admin';
import { MAINTENANCE_EXEMPTIONS } from '@undermoon/admin/internal';

import { ClusterLock } from './cluster-lock.ts';
import { readCluster } from './growth.ts';
import { ETCD_PREFIX, type Machine } from './machine.ts';

const LOCK_NAME = 'restart';

/** Runs `restart` while no other machine restarts, and the cluster can spare this one. */
export async function withRestartLock(
  machine: Machine,
  timeoutMs: number | undefined,
  restart: (lock: ClusterLock) => Promise<void>,
): Promise<void> {
  const lock = new ClusterLock(machine, LOCK_NAME, 'restarting', () => findRestartBlocker(machine));
  try {
    const acquire = (): Promise<string | null> => lock.acquire();
    await machine.host.retry('wait until the cluster can spare this machine', acquire, timeoutMs);
    await restart(lock);
  } finally {
    await lock.release();
  }
}

/** Returns the address of the machine that has the lock. */
export async function findRestartingMachine(machine: Machine): Promise<string | undefined> {
  const key = ETCD_PREFIX + LOCK_NAME;
  return (await machine.withEtcd((etcd) => etcd.getPrefix(key))).get(key);
}

/** A machine whose restart has failed stays drained or has a dead service, which stops the others here. */
async function findRestartBlocker(machine: Machine): Promise<string | null> {
  const { address, bundle, controlMachines, isRestarting } = machine.state;
  const status = await getStatus(machine.admin);
  const { snapshot, clusters } = status;
  const drained = snapshot.proxies.find(
    (each) => each.isDrained && each.address !== machine.proxyAddress,
  );
  if (drained?.drainedUntil !== undefined) return `${drained.host} is rebooting`;
  if (drained !== undefined) {
    return `proxy ${drained.address} is drained. Finish the command that drained it, or run "undermoon proxy undrain ${drained.address}"`;
  }
  if (clusters.some(({ migrations }) => migrations.length > 0))
    return 'a slot migration is running';
  if (isRestarting !== true) {
    const [problem] = snapshot.clusters.flatMap(
      (name) => findBlocker(status, name, MAINTENANCE_EXEMPTIONS) ?? [],
    );
    if (problem !== undefined) return problem;
    for (const name of snapshot.clusters) {
      const cluster = await readCluster(machine.admin, bundle, snapshot, name);
      if (cluster !== null && cluster.status.phase !== 'complete')
        return `cluster ${name} is being scaled`;
    }
  }
  return machine.checkControl(controlMachines.filter((each) => each !== address));
}
