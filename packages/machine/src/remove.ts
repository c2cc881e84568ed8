import { basename } from 'node:path';
import {
  failOverProxy,
  findBlocker,
  getStatus,
  listProxies,
  removeProxy,
  warnOfLastSpare,
  type ProxyStatus,
} from '@undermoon/admin';
import { MAINTENANCE_EXEMPTIONS } from '@undermoon/admin/internal';
import { getErrorMessage } from '@undermoon/runtime';

import { renderConfigs, renderCredentials } from './config-files.ts';
import type { ConfirmOptions } from './control-plane.ts';
import { discardDrain, isDrained } from './drain.ts';
import { refuse } from './errors.ts';
import { isLost } from './growth.ts';
import { LONG_WAIT_MS, succeeds } from './host.ts';
import { listDataDirectories, listRedisUnits, PATHS, PORTS } from './layout.ts';
import { ETCD_PREFIX, openMachine, runOnHost, type Machine } from './machine.ts';
import { planRemoval, requireControlPlaneWithout } from './removal-plan.ts';
import { renderUnits } from './unit-files.ts';

/** Followed by the address of a lost machine that stays registered until another one has taken over its servers. */
const REMOVAL_PREFIX = `${ETCD_PREFIX}removal/`;

/** Options of `removeMachine`. */
export interface RemoveOptions extends ConfirmOptions {
  /** The machine's address, without a port. It may be this machine, or one that is down. */
  readonly address: string;
}

/** Options of `resetMachine`. */
export interface ResetOptions extends ConfirmOptions {
  /** Resets a machine that is still a member, or that cannot reach the cluster to find out. Default: false. */
  readonly force?: boolean | undefined;
}

/**
 * Moves a machine's servers to the other machines, unregisters it and removes its etcd member. The machine keeps its
 * data and its credentials: see `resetMachine` and `rotateMachine`.
 * @returns `false` if it is lost and the others have no room for its servers. The next `joinMachine` then finishes.
 * @throws MachineError REFUSED, before any change, if a shard would lose its only in-sync copy or the control plane would
 * stop, or if the machine is running and its servers cannot be moved
 */
export function removeMachine(options: RemoveOptions): Promise<boolean> {
  return runOnHost(options, ['address', 'confirm'], async (host) => {
    const { address } = options;
    const machine = await openMachine(host);
    const { member, proxy, needsSuccessor } = await planRemoval(machine, address);
    const proxies = proxy ? [proxy.address] : [];
    if (!host.isDryRun)
      await options.confirm?.(...(await warnOfLastSpare({ ...machine.admin, proxies })));
    if (proxy !== undefined && !needsSuccessor) await releaseProxy(machine, proxy);
    else if (proxy !== undefined) {
      await host.step('leave its servers to the next machine that joins', async () => {
        if (proxy.isDrained) await discardDrain(machine, proxy.address);
        await machine.withEtcd((etcd) => etcd.put(REMOVAL_PREFIX + address, address));
      });
    }
    if (member !== undefined) {
      await host.retry('remove the etcd member', async () => {
        if ((await machine.listMembers()).every(({ id }) => id !== member.id)) return null;
        // The replacement may have taken long. A control machine that is restarting by now is worth waiting for.
        const others = await requireControlPlaneWithout(machine, address).catch(getErrorMessage);
        if (typeof others === 'string') return others;
        await machine.withEtcd((etcd) => etcd.removeMember(member.id), others);
        return 'it is still listed';
      });
    }
    const { controlMachines } = machine.state;
    if (await host.tryLock()) await (await openMachine(host)).save({ controlMachines });
    return !needsSuccessor;
  });
}

/** Unregisters the removed machines whose servers have been replaced meanwhile. */
export function finishRemovals(machine: Machine): Promise<void> {
  return machine.host.retry('unregister the machines that this one replaces', async () => {
    const removed = await machine.withEtcd((etcd) => etcd.getPrefix(REMOVAL_PREFIX));
    for (const address of removed.values()) {
      const { proxies } = (await getStatus(machine.admin)).snapshot;
      const proxy = proxies.find((each) => each.address === `${address}:${PORTS.proxy}`);
      if (proxy?.cluster) continue;
      if (proxy !== undefined && isLost(proxy))
        await removeProxy({ ...machine.admin, address: proxy.address });
      await cancelRemoval(machine, address);
    }
    return null;
  });
}

export async function cancelRemoval(machine: Machine, address: string): Promise<void> {
  await machine.withEtcd((etcd) => etcd.delete(REMOVAL_PREFIX + address));
}

async function releaseProxy(
  machine: Machine,
  { address, cluster, epoch, nodes }: ProxyStatus,
): Promise<void> {
  const { host, admin } = machine;
  const options = { ...admin, address };
  if (cluster !== null) {
    const vacate = async (): Promise<string | null> => {
      const current = (await listProxies(admin)).find((each) => each.address === address);
      if (!current?.cluster) return null;
      if (await isDrained(machine, address)) await discardDrain(machine, address);
      if (epoch === null && current.state !== 'failed') await failOverProxy(options);
      await machine.withBroker((broker) => broker.changeShape(cluster, { vacate: [address] }));
      return 'they are being moved. See "undermoon status"';
    };
    await host.retry('move its servers to the other machines', vacate, LONG_WAIT_MS);
  }
  // An interrupted command may have replaced it already, and a running machine has the only other copy until then.
  const syncing =
    cluster ?? (epoch === null ? null : await findUnfinishedReplacement(machine, nodes));
  if (syncing !== null) {
    const findProblem = async (): Promise<string | null> => {
      const status = await getStatus(admin);
      // Another lost machine keeps the cluster degraded, and may have to wait for this removal.
      if (
        epoch === null &&
        status.snapshot.proxies.some((each) => each.cluster === syncing && isLost(each))
      )
        return null;
      return findBlocker(status, syncing, MAINTENANCE_EXEMPTIONS);
    };
    await host.retry('wait until their successors are in sync', findProblem, LONG_WAIT_MS);
  }
  await host.step('unregister the proxy', () => removeProxy(options));
}

/** Returns the cluster in which the successor of one of these servers has not synced yet, or `null`. */
async function findUnfinishedReplacement(
  machine: Machine,
  nodes: ProxyStatus['nodes'],
): Promise<ProxyStatus['cluster']> {
  const { clusters } = await machine.withBroker((broker) => broker.topology());
  const unfinished = [...clusters.values()].find(({ shards }) =>
    shards.some(({ formerReplica }) => nodes.some(({ address }) => address === formerReplica)),
  );
  return unfinished?.name ?? null;
}

/**
 * Stops this machine's services, and deletes their data and credentials. It keeps the programs, the `*.local.conf` files,
 * systemd drop-ins and backup archives.
 * @throws MachineError REFUSED while the machine may be a member, unless `force` is set
 */
export function resetMachine(options: ResetOptions = {}): Promise<void> {
  return runOnHost(options, ['force', 'confirm'], async (host) => {
    const machine = await openMachine(host, { checksAddress: options.force !== true });
    const force = 'To delete its data regardless, pass --force';
    const members =
      options.force === true
        ? []
        : await machine
            .listAddresses()
            .catch((error: unknown) =>
              refuse(
                `cannot check whether this machine is still a member: ${getErrorMessage(error)}. ${force}`,
              ),
            );
    const { address, rotation } = machine.state;
    if (members.join() === address) refuse(`this is the cluster's only machine. ${force}`);
    if (members.includes(address)) {
      const removed = await machine.withEtcd((etcd) => etcd.getPrefix(REMOVAL_PREFIX));
      refuse(
        removed.has(REMOVAL_PREFIX + address)
          ? `this machine was removed while it was down, but no other has taken over its servers. Run "undermoon join" to make it a full member again. ${force}`
          : `this machine is a member. Run "undermoon machine remove ${address}" first. ${force}`,
      );
    }
    if (!host.isDryRun) await options.confirm?.();
    // The pattern also matches if the unit is gone. A rotation may hold the lock.
    if (rotation !== undefined) await host.systemctl('stop', 'undermoon-rotate.*');
    const { state } = await openMachine(host, { lock: true, checksAddress: false });
    const units = renderUnits(state).filter(({ path }) => host.exists(path));
    const names = units.flatMap(({ path }) =>
      path.includes('@') ? listRedisUnits(state.size.servers) : basename(path),
    );
    if (names.length > 0) await host.systemctl('disable', '--now', ...names);
    const deletePaths = (what: string, paths: readonly string[]): Promise<void> =>
      host.step(`delete ${host.isDryRun ? paths.join(' ') : what}`, async () => {
        for (const path of paths) await host.delete(path);
      });
    const generated = [...units, ...renderConfigs(state)].map(({ path }) => path);
    await deletePaths('the data and units', [
      ...listDataDirectories(state.size.servers),
      ...generated,
    ]);
    await host.step('run systemctl daemon-reload', async () => {
      await host.run('systemctl', 'daemon-reload');
      await succeeds(host.run('systemctl', 'reset-failed', 'undermoon-*'));
    });
    // A repeated command needs the state, and the credentials to check the membership.
    await deletePaths('the credentials and the state', [
      PATHS.backupKey,
      PATHS.certificate,
      ...renderCredentials(state).map(({ path }) => path),
      PATHS.etcdCertificate,
      PATHS.state,
    ]);
  });
}
