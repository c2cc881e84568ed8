import { basename } from 'node:path';
import {
  drainProxy,
  failOverProxy,
  findAvailabilityProblems,
  getStatus,
  isSpare,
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
import { LONG_WAIT_MS, succeeds } from './host.ts';
import { DATA_DIRECTORIES, PATHS, PORTS, REDIS_UNITS } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';
import { deleteReleases } from './release.ts';
import { renderUnits } from './unit-files.ts';

const DRAIN_WAIT_MS = 60_000;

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
 * Replaces a machine's proxy with a spare, unregisters it and removes its etcd member. The machine keeps its data and
 * its credentials: see `resetMachine` and `rotateMachine`.
 * @returns `false` if its proxy is still in use for lack of a spare. Join a machine, and repeat the call.
 * @throws MachineError REFUSED if a shard would lose its only in-sync copy, or etcd its quorum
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
    const proxies = proxy ? [proxy.address] : [];
    if (!host.isDryRun)
      await options.confirm?.(...(await warnOfLastSpare({ ...machine.admin, proxies })));
    const isReplaceable = !proxy?.cluster || snapshot.proxies.some(isSpare);
    if (proxy !== undefined && isReplaceable) await releaseProxy(machine, proxy);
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
    return isReplaceable;
  });
}

/** Returns a server of the proxy whose peer could not serve their shard alone. */
function findOnlyCopy({ proxies, blocked }: Snapshot, proxy: ProxyStatus): string | undefined {
  const servers = proxies.flatMap(({ nodes }) => nodes);
  const isBlocked = blocked.some(({ address }) => address === proxy.address);
  return proxy.nodes.find((node) => {
    const peer = servers.find(({ address }) => address === node.peers[0]);
    return (
      peer !== undefined &&
      (isBlocked || isUnresponsive(peer) || peer.hasDataLoss || peer.isOutOfSync)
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
    if (epoch !== null)
      await host.step('drain the proxy', () => drainProxy({ ...options, waitMs: DRAIN_WAIT_MS }));
    await host.retry('replace the proxy with a spare', async () => {
      // A drained proxy is replaced only by force, which would skip the broker's checks for data loss.
      await undrainProxy(options);
      await failOverProxy(options);
      // The broker may not have checked the spares yet, and no coordinator repeats the request for a running proxy.
      const current = (await listProxies(admin)).find((each) => each.address === address);
      return current?.cluster ? 'no spare is suitable. See "undermoon status"' : null;
    });
  }
  // An interrupted command may have replaced it already, and a running machine has the only other copy until then.
  const syncing =
    cluster ?? (epoch === null ? null : await findUnfinishedReplacement(machine, nodes));
  if (syncing !== null) {
    const findProblem = async (): Promise<string | null> =>
      findAvailabilityProblems((await getStatus(admin)).snapshot, syncing)[0]?.message ?? null;
    await host.retry('wait until the spare is in sync', findProblem, LONG_WAIT_MS);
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
    const names = units.flatMap(({ path }) => (path.includes('@') ? REDIS_UNITS : basename(path)));
    if (names.length > 0) await host.systemctl('disable', '--now', ...names);
    await host.step(`delete the releases in ${PATHS.releases}`, () => deleteReleases(host, []));
    const deletePaths = (what: string, paths: readonly string[]): Promise<void> =>
      host.step(`delete ${host.isDryRun ? paths.join(' ') : what}`, async () => {
        for (const path of paths) await host.delete(path);
      });
    const generated = [...units, ...renderConfigs(state)].map(({ path }) => path);
    await deletePaths('the data and units', [...DATA_DIRECTORIES, ...generated]);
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
