import { basename } from 'node:path';
import {
  failOverProxy,
  findAvailabilityProblems,
  getStatus,
  isUnresponsive,
  warnOfLastSpare,
  listProxies,
  removeProxy,
  undrainProxy,
  type ProxyStatus,
  type Snapshot,
} from '@undermoon/admin';
import { getErrorMessage } from '@undermoon/runtime';

import { renderConfigs, renderCredentials } from './config-files.ts';
import type { ConfirmOptions } from './control-plane.ts';
import { refuse } from './errors.ts';
import { findShortage, formatScaleCommand, isLost, readCluster } from './growth.ts';
import { LONG_WAIT_MS, succeeds } from './host.ts';
import { listDataDirectories, listRedisUnits, PATHS, PORTS } from './layout.ts';
import { ETCD_PREFIX, openMachine, runOnHost, type Machine } from './machine.ts';
import { deleteReleases } from './release.ts';
import { findLargestShape } from './sizing.ts';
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
 * @throws MachineError REFUSED if a shard would lose its only in-sync copy or etcd its quorum, or if the machine is
 * running and the others have no room
 */
export function removeMachine(options: RemoveOptions): Promise<boolean> {
  return runOnHost(options, ['address', 'confirm'], async (host) => {
    const { address } = options;
    const machine = await openMachine(host);
    const member = (await machine.listMembers()).find((each) => each.address === address);
    const { snapshot } = await getStatus(machine.admin);
    const proxy = snapshot.proxies.find((each) => each.address === `${address}:${PORTS.proxy}`);
    if (member === undefined && proxy === undefined)
      refuse(`the cluster has no machine ${address}. See "undermoon machine list"`);
    const unsafe = proxy && findOnlyCopy(snapshot, proxy);
    if (unsafe !== undefined)
      refuse(
        `${unsafe} may have the only in-sync copy of its shard. Follow the advice of "undermoon status" first`,
      );
    await requireQuorumWithout(machine, address);
    const shortage = proxy ? await findShortage(machine, proxy) : null;
    if (proxy !== undefined && shortage !== null && proxy.epoch !== null)
      refuse(
        `the other machines have no room for its servers. ${await adviseOnRoom(machine, snapshot, proxy)}`,
      );
    const proxies = proxy ? [proxy.address] : [];
    if (!host.isDryRun)
      await options.confirm?.(...(await warnOfLastSpare({ ...machine.admin, proxies })));
    if (proxy !== undefined && shortage === null) await releaseProxy(machine, proxy);
    else if (proxy !== undefined) {
      await host.step('leave its servers to the next machine that joins', () =>
        machine.withEtcd((etcd) => etcd.put(REMOVAL_PREFIX + address, address)),
      );
    }
    if (member !== undefined) {
      await host.retry('remove the etcd member', async () => {
        if ((await machine.listMembers()).every(({ id }) => id !== member.id)) return null;
        // The replacement may have taken long.
        const others = await requireQuorumWithout(machine, address);
        await machine.withEtcd((etcd) => etcd.removeMember(member.id), others);
        return 'it is still listed';
      });
    }
    const { controlMachines } = machine.state;
    if (await host.tryLock()) await (await openMachine(host)).save({ controlMachines });
    return shortage === null;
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

async function adviseOnRoom(
  { admin, state }: Machine,
  snapshot: Snapshot,
  proxy: ProxyStatus,
): Promise<string> {
  const proxies = snapshot.proxies.filter((each) => each !== proxy);
  const rest = await readCluster(admin, state.bundle, { ...snapshot, proxies });
  const join = 'First add a machine with "undermoon machine invite"';
  if (rest === null || rest.machines.length === 0) return join;
  const shape = findLargestShape(rest.machines, rest.replicas);
  const shards = Math.min(shape.shards, rest.shards);
  return `${join}, or run "${formatScaleCommand(state.bundle.cluster, rest, { ...shape, shards })}"`;
}

/** Returns a server of the proxy whose shard has no other in-sync server, and could not get one from it in time. */
function findOnlyCopy({ proxies, blocked }: Snapshot, proxy: ProxyStatus): string | undefined {
  const servers = proxies.flatMap(({ cluster, nodes }) => (cluster === proxy.cluster ? nodes : []));
  const isBlocked = blocked.some(({ address }) => address === proxy.address);
  return proxy.nodes.find((node) => {
    if (node.shard === null) return false;
    const peers = servers.filter((each) => each !== node && each.shard === node.shard);
    // A running master without replicas is moved.
    if (peers.length === 0) return isUnresponsive(node);
    return (
      isBlocked ||
      peers.every((peer) => isUnresponsive(peer) || peer.hasDataLoss || peer.isOutOfSync)
    );
  })?.address;
}

/** Returns the other voters. */
async function requireQuorumWithout(machine: Machine, address: string): Promise<string[]> {
  const others = machine.state.controlMachines.filter((each) => each !== address);
  const checks = await Promise.all(others.map((each) => machine.checkService('etcd', each)));
  const problems = checks.filter((problem) => problem !== null);
  if (2 * problems.length < others.length) return others;
  return refuse(
    `etcd would have no quorum without ${address}: ${problems[0] ?? 'it is the only member. Join another machine first'}`,
  );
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
      // The broker expects a drained proxy to return, and keeps it in its cluster.
      if (current.state === 'drained') await undrainProxy(options);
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
    const findProblem = async (): Promise<string | null> =>
      findAvailabilityProblems((await getStatus(admin)).snapshot, syncing)[0]?.message ?? null;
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
 * Stops this machine's services, and deletes their data, credentials and programs. It keeps the `*.local.conf` files,
 * systemd drop-ins and backup archives.
 * @throws MachineError REFUSED while the machine may be a member, unless `force` is set
 */
export function resetMachine(options: ResetOptions = {}): Promise<void> {
  return runOnHost(options, ['force', 'confirm'], async (host) => {
    const machine = await openMachine(host);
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
    if (members.includes(address))
      refuse(`this machine is a member. Run "undermoon machine remove ${address}" first. ${force}`);
    if (!host.isDryRun) await options.confirm?.();
    // The pattern also matches if the unit is gone. A rotation may hold the lock.
    if (rotation !== undefined) await host.systemctl('stop', 'undermoon-rotate.*');
    const { state } = await openMachine(host, { lock: true });
    const units = renderUnits(state).filter(({ path }) => host.exists(path));
    const names = units.flatMap(({ path }) =>
      path.includes('@') ? listRedisUnits(state.size.servers) : basename(path),
    );
    if (names.length > 0) await host.systemctl('disable', '--now', ...names);
    await host.step(`delete the releases in ${PATHS.releases}`, () => deleteReleases(host, []));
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
