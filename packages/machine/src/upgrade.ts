import { getStatus, listProxies, upgradeCluster } from '@undermoon/admin';

import { upgradeBrokersFirst } from './brokers-first.ts';
import type { ConfirmOptions } from './control-plane.ts';
import { endOwnDrain, RESTART_OWNER } from './drain.ts';
import { refuse } from './errors.ts';
import { findShortage, readCluster } from './growth.ts';
import { LONG_WAIT_MS } from './host.ts';
import { CONTROL_SERVICES, listDataUnits } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';
import { deleteReleases, installRelease, linkCommand } from './release.ts';
import { requirePrograms, type ProgramOptions } from './requirements.ts';
import { withRestartLock } from './restart-lock.ts';
import type { MachineState, Programs } from './state.ts';

/** Options of `upgradeMachine`. It asks for confirmation only if the restart interrupts shards that have no replica. */
export interface UpgradeOptions extends ProgramOptions, ConfirmOptions {}

/**
 * Restarts every service of this machine with a release of undermoon and the installed Redis and etcd, while the
 * cluster keeps serving. It can be started on all machines at once: they take turns, and wait if one fails. To roll
 * back, run it with the previous release. An operator's drain stays. For a later minor release, it restarts only the
 * broker until those of all machines are upgraded.
 * @throws MachineError REQUIREMENTS, UNFINISHED if another machine's broker has to be upgraded first, or FAILED, which may leave the proxy drained until the next attempt or boot
 */
export function upgradeMachine(options: UpgradeOptions = {}): Promise<void> {
  return runOnHost(options, ['release', 'engine', 'etcd', 'confirm'], async (host) => {
    const machine = await openMachine(host, { lock: true });
    const previous = machine.state;
    if (previous.joining !== undefined)
      refuse('this machine has not finished joining. Run "undermoon join"');
    const { engine = previous.engine.file, etcd = previous.etcd } = options;
    const { programs, release } = await requirePrograms(host, { ...options, engine, etcd });
    await confirmOutage(machine, options);
    await installRelease(host, release);
    await upgradeBrokersFirst(machine, programs);
    // Stored with the new release, so that a repeated command still knows it.
    const previousRelease =
      previous.release === programs.release ? previous.previousRelease : previous.release;
    await restartMachine(machine, 'all', { ...programs, previousRelease });
    if (previous.rotation !== undefined) await host.systemctl('try-restart', 'undermoon-rotate');
    if (previousRelease === undefined) return;
    await host.step('delete all but the last two releases', () =>
      deleteReleases(host, [previousRelease, programs.release]),
    );
  });
}

/** Asks for confirmation if a restart of this machine interrupts the cluster. */
export async function confirmOutage(machine: Machine, { confirm }: ConfirmOptions): Promise<void> {
  if (machine.host.isDryRun || confirm === undefined) return;
  // An interrupted command was confirmed before, and must be repeatable while the only broker is down.
  if (machine.state.isRestarting === true) return;
  const { snapshot } = await getStatus(machine.admin);
  const own = snapshot.proxies.find(({ address }) => address === machine.proxyAddress);
  if (!own?.cluster) return;
  const cluster = await readCluster(machine.admin, machine.state.bundle, snapshot, own.cluster);
  if (cluster?.replicas !== 0) return;
  if ((await findShortage(machine, own)) === null) return;
  await confirm(
    'The shards have no replica and no free servers to move to, so they are unavailable while their machine restarts.',
  );
}

/** Restarts the control plane or all services, while no other machine does and the cluster can spare this one. */
export async function restartMachine(
  machine: Machine,
  scope: 'control' | 'all',
  programs?: Programs & Pick<MachineState, 'previousRelease'>,
): Promise<void> {
  const { host } = machine;
  if (scope === 'control' && machine.state.etcdPeers === undefined) return;
  // A rotation gives up sooner and is restarted, because a repair may need this machine's lock.
  await withRestartLock(machine, programs && LONG_WAIT_MS, async (lock) => {
    await machine.configure({ ...programs, isRestarting: true });
    if (programs !== undefined) await linkCommand(host, programs.release);
    const { address, controlMachines, backup, standby } = machine.state;
    for (const service of controlMachines.includes(address) ? CONTROL_SERVICES : []) {
      await lock.confirm();
      await machine.startService(service, 'restart');
    }
    if (scope === 'all') {
      await lock.confirm();
      await host.step('drain and restart the proxy and its Redis servers', () =>
        restartProxy(machine),
      );
      // A restart in place does not undrain, but an earlier attempt may have drained.
      await endOwnDrain(machine);
      if (backup !== undefined) await host.systemctl('try-restart', 'undermoon-backup');
      if (standby !== undefined) await host.systemctl('try-restart', 'undermoon-standby');
    }
    await machine.save({ isRestarting: undefined });
  });
}

async function restartProxy(machine: Machine): Promise<void> {
  const { admin, host, state, proxyAddress } = machine;
  const own = (await listProxies(admin)).find(({ address }) => address === proxyAddress);
  await upgradeCluster({
    ...admin,
    cluster: own?.cluster ?? state.bundle.cluster,
    only: [proxyAddress],
    // The operator has confirmed it, and the servers load their data from their append-only files.
    allowDowntime: true,
    drainOwner: RESTART_OWNER,
    restart: async () => {
      await host.systemctl('restart', ...listDataUnits(state.size.servers));
      await host.retry('wait for the proxy and its Redis servers', () =>
        machine.checkDataServices(),
      );
      await host.retry('wait for their AOFs', machine.createAofCheck(), LONG_WAIT_MS);
    },
    onProgress: ({ step }) => {
      if (step === 'sync') host.report({ type: 'step', text: 'wait until the cluster is in sync' });
    },
  });
}
