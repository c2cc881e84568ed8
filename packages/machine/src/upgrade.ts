import {
  findAvailabilityProblems,
  getStatus,
  listProxies,
  upgradeCluster,
  type UpgradeEvent,
} from '@undermoon/admin';
import { getErrorMessage } from '@undermoon/runtime';

import { refuse } from './errors.ts';
import { LONG_WAIT_MS, succeeds } from './host.ts';
import { CONTROL_SERVICES, DATA_UNITS } from './layout.ts';
import { ETCD_PREFIX, openMachine, runOnHost, type Machine } from './machine.ts';
import { deleteReleases, installRelease } from './release.ts';
import { requirePrograms, type ProgramOptions } from './requirements.ts';
import type { MachineState, Programs } from './state.ts';

const LOCK_KEY = `${ETCD_PREFIX}restart`;
const LOCK_TTL_SECONDS = 30;
const LOCK_RENEWAL_MS = 5000;

const PROXY_STEPS: Partial<Record<UpgradeEvent['step'], string>> = {
  sync: 'wait until the replicas are in sync',
  undrain: 'undrain the proxy',
};

/**
 * Restarts every service of this machine with the installed versions of undermoon, Node.js, Redis and etcd, while the
 * cluster keeps serving. It can be started on all machines at once: they take turns, and wait if one fails. To roll
 * back, run it with the previous versions installed.
 * @throws MachineError REQUIREMENTS, or FAILED, which may leave the proxy drained
 */
export function upgradeMachine(options: ProgramOptions = {}): Promise<void> {
  return runOnHost(options, ['engine', 'etcd'], async (host) => {
    const machine = await openMachine(host, { lock: true });
    const previous = machine.state;
    if (previous.joining !== undefined)
      refuse('this machine has not finished joining. Run "undermoon join"');
    const { engine = previous.engine.file, etcd = previous.etcd } = options;
    const { programs, release } = await requirePrograms(host, { engine, etcd });
    await installRelease(host, release);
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

/** Restarts the control plane or all services, while no other machine does and the cluster can spare this one. */
export async function restartMachine(
  machine: Machine,
  scope: 'control' | 'all',
  programs?: Programs & Pick<MachineState, 'previousRelease'>,
): Promise<void> {
  const { host } = machine;
  if (scope === 'control' && machine.state.etcdPeers === undefined) return;
  const lock = new RestartLock(machine);
  try {
    await host.retry(
      'wait until the cluster can spare this machine',
      () => lock.acquire(),
      // A rotation gives up sooner and is restarted, because a repair may need this machine's lock.
      programs === undefined ? undefined : LONG_WAIT_MS,
    );
    await machine.configure({ ...programs, isRestarting: true });
    const { address, controlMachines, backup } = machine.state;
    for (const service of controlMachines.includes(address) ? CONTROL_SERVICES : []) {
      await lock.confirm();
      await machine.startService(service, 'restart');
    }
    if (scope === 'all') {
      await lock.confirm();
      await host.step('drain and restart the proxy and its Redis servers', () =>
        restartProxy(machine),
      );
      if (backup !== undefined) await host.systemctl('try-restart', 'undermoon-backup');
    }
    await machine.save({ isRestarting: undefined });
  } finally {
    await lock.release();
  }
}

async function restartProxy(machine: Machine): Promise<void> {
  const { admin, host, state, proxyAddress } = machine;
  const own = (await listProxies(admin)).find(({ address }) => address === proxyAddress);
  await upgradeCluster({
    ...admin,
    cluster: own?.cluster ?? state.bundle.cluster,
    only: [proxyAddress],
    restart: async () => {
      await host.systemctl('restart', ...DATA_UNITS);
      await host.retry('wait for the proxy and its Redis servers', () =>
        machine.checkDataServices(),
      );
    },
    onProgress: ({ step }) => {
      const text = PROXY_STEPS[step];
      if (text !== undefined) host.report({ type: 'step', text });
    },
  });
}

/** A machine whose restart has failed stays drained or has a dead service, which stops the others here. */
async function findRestartBlocker(machine: Machine): Promise<string | null> {
  const { address, controlMachines, isRestarting } = machine.state;
  const { snapshot, clusters } = await getStatus(machine.admin);
  const drained = snapshot.proxies.find(
    (each) => each.isDrained && each.address !== machine.proxyAddress,
  );
  if (drained !== undefined) {
    return `proxy ${drained.address} is drained. Finish the command that drained it, or run "undermoon proxy undrain ${drained.address}"`;
  }
  if (clusters.some(({ migrations }) => migrations.length > 0))
    return 'a slot migration is running';
  const [problem] = snapshot.clusters.flatMap((name) => findAvailabilityProblems(snapshot, name));
  if (problem !== undefined && isRestarting !== true) return problem.message;
  return machine.checkControl(controlMachines.filter((each) => each !== address));
}

/** A key in etcd with a lease. Its value is the holder's address, so a repeated command takes it over at once. */
class RestartLock {
  readonly #machine: Machine;
  #lease: string | null = null;
  #stopRenewing: (() => void) | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Returns what it has to wait for. It does not hold the lock meanwhile, since the repair may need it. */
  async acquire(): Promise<string | null> {
    const machine = this.#machine;
    const { address } = machine.state;
    await this.release();
    await machine.listMembers();
    const lease = await machine.withEtcd((etcd) => etcd.grantLease(LOCK_TTL_SECONDS));
    this.#lease = lease;
    this.#stopRenewing = machine.host.system.repeat(LOCK_RENEWAL_MS, () => void this.#renew());
    const holder = await machine.withEtcd((etcd) => etcd.claim(LOCK_KEY, address, lease));
    const blocker =
      holder === address
        ? await findRestartBlocker(machine).catch(getErrorMessage)
        : `${holder} is restarting`;
    if (blocker !== null) await this.release();
    return blocker;
  }

  /** The lease expires if the command is suspended or cut off. Another machine may then have gone ahead. */
  async confirm(): Promise<void> {
    const { host } = this.#machine;
    if (host.isDryRun || (await this.#renew()) > 0) return;
    await host.retry('take the restart lock again', () => this.acquire(), LONG_WAIT_MS);
  }

  async release(): Promise<void> {
    const lease = this.#lease;
    this.#lease = null;
    this.#stopRenewing?.();
    if (lease !== null) await succeeds(this.#machine.withEtcd((etcd) => etcd.revokeLease(lease)));
  }

  #renew(): Promise<number> {
    return this.#machine.withEtcd((etcd) => etcd.keepAlive(this.#lease ?? '0')).catch(() => 0);
  }
}
