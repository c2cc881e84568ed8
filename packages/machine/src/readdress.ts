// A machine with a new address restarts with its data, and etcd and the broker rename it in place.
// An etcd member takes part as long as it can connect to the others, even if they cannot connect to it. So it restores
// the quorum that the change of its own URL needs.
import { listProxies } from '@undermoon/admin';
import { toAddress } from '@undermoon/admin/internal';

import { getPeerUrl } from './config-files.ts';
import { startControlPlane } from './control-plane.ts';
import { endOwnDrain } from './drain.ts';
import { refuse } from './errors.ts';
import { findClusterProblem } from './growth.ts';
import { LONG_WAIT_MS, succeeds, type MachineOptions } from './host.ts';
import { findOwnProblem, register } from './join.ts';
import { CONTROL_SERVICES, listDataUnits, PATHS, PORTS } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';
import { findNetworkProblems } from './network-check.ts';
import { checkAddress, throwRequirements } from './requirements.ts';

const START_OVER = 'Run "undermoon machine reset --force", and set it up again';

/** Options of `readdressMachine`. */
export interface ReaddressOptions extends MachineOptions {
  /** The new IPv4 address. Required if the machine has several. */
  readonly address?: string | undefined;
  /** Continues even if the machines cannot connect to each other. Default: false. */
  readonly skipCheck?: boolean | undefined;
}

/**
 * Brings this machine back after its address has changed, with its data and its roles, and waits until it is healthy.
 * It does nothing if the address is unchanged. An operator's drain stays.
 * @throws MachineError REQUIREMENTS, or REFUSED if either address is in use, or etcd would have no quorum
 */
export function readdressMachine(options: ReaddressOptions = {}): Promise<void> {
  return runOnHost(options, ['address', 'skipCheck'], async (host) => {
    const machine = await openMachine(host, { lock: true, checksAddress: false });
    const { address: old, formerAddresses = [], etcdPeers, size } = machine.state;
    if (!host.system.listAddresses().includes(old)) {
      const address = await planChange(machine, options);
      const control = etcdPeers ? CONTROL_SERVICES.map((name) => `undermoon-${name}`) : [];
      // Stop the services before saving the new address, so that a repeated command never stops those that already use
      // it.
      await host.systemctl('stop', ...listDataUnits(size.servers), ...control);
      const rename = (each: string): string => (each === old ? address : each);
      await machine.save({
        address,
        formerAddresses: [...formerAddresses, old].filter((each) => each !== address),
        controlMachines: machine.state.controlMachines.map(rename),
        etcdPeers: etcdPeers?.map(rename),
      });
    } else if ((options.address ?? old) !== old) {
      refuse(
        `this machine still has the address ${old}. Remove that from its network configuration first`,
      );
    }
    if (machine.state.formerAddresses !== undefined) await finishChange(machine);
  });
}

/** Checks that the address can be changed, and returns the new one. It changes nothing. */
async function planChange(machine: Machine, options: ReaddressOptions): Promise<string> {
  const { host } = machine;
  const { address: old, formerAddresses = [], size, joining } = machine.state;
  const own = new Set([old, ...formerAddresses]);
  if (joining !== undefined && !host.exists(`/var/lib/undermoon-redis-${PORTS.firstRedis}`))
    refuse(`this machine has not finished joining, and has no data. ${START_OVER}`);
  const { address, problems } = await checkAddress(host, options.address, size.servers);
  if (problems.length > 0) throwRequirements(problems);
  const [hasQuorum, ...probes] = await Promise.all([
    succeeds(machine.listMembers()),
    ...[PORTS.proxyControl, PORTS.etcdPeer].map((port) => host.system.tryConnect(`${old}:${port}`)),
  ]);
  if (probes.includes(null))
    refuse(
      `another machine runs undermoon at ${old}. Turn it off, unless this one is merely a copy of it. In that case, run "undermoon machine reset --force" here`,
    );
  const { controlMachines } = machine.state;
  const members = hasQuorum ? await machine.listAddresses() : controlMachines;
  if (members.includes(address) && !own.has(address))
    refuse(
      `the cluster has another machine with the address ${address}. Give this one an unused address`,
    );
  if (!hasQuorum) await requireQuorumWithSelf(machine);
  else if (!members.some((each) => own.has(each)))
    refuse(`this machine is not a member of the cluster. ${START_OVER}`);
  else if (options.skipCheck !== true) {
    const seats = host.exists(PATHS.etcdData) ? Infinity : 0;
    const newcomer = { address, servers: size.servers, seats, controlMachines };
    const blocked = await findNetworkProblems(host.system, machine.admin, newcomer);
    if (blocked.length > 0) throwRequirements(blocked);
  }
  return address;
}

async function requireQuorumWithSelf(machine: Machine): Promise<void> {
  const { address, controlMachines } = machine.state;
  const others = controlMachines.filter((each) => each !== address);
  const running = await Promise.all(others.map((each) => machine.isEtcdRunning(each)));
  const down = others.filter((_, index) => !running[index]);
  if (machine.host.exists(PATHS.etcdData) && 2 * down.length <= others.length) return;
  refuse(
    `etcd would have no quorum, because too few of the control machines (${others.join(', ')}) respond. Start them, and check the firewalls. If their addresses have changed too, restore those, and change one machine at a time. If they are lost for good, restore the address ${address}, and run "undermoon machine recover" first`,
  );
}

async function finishChange(machine: Machine): Promise<void> {
  const { host } = machine;
  const { size, backup, standby } = machine.state;
  const isControl = host.exists(PATHS.etcdData);
  await machine.configure();
  if (isControl) {
    await host.systemctl('start', 'undermoon-etcd');
    await host.retry('change the address in etcd', () => updateMember(machine));
    await host.systemctl('start', 'undermoon-broker');
  }
  await host.systemctl('start', ...listDataUnits(size.servers));
  await host.retry('change the address in the broker', () => updateProxy(machine), LONG_WAIT_MS);
  if (isControl) await startControlPlane(machine);
  await host.retry('register the proxy', () => register(machine, false));
  // The boot hook does not run without the machine's address.
  await endOwnDrain(machine);
  if (backup !== undefined) await host.systemctl('try-restart', 'undermoon-backup');
  if (standby !== undefined) await host.systemctl('try-restart', 'undermoon-standby');
  const findProblem = async (): Promise<string | null> =>
    (await findOwnProblem(machine)) ?? findClusterProblem(machine);
  await host.retry('wait until the cluster is in sync', findProblem, LONG_WAIT_MS);
  await machine.save({ formerAddresses: undefined });
}

async function updateMember(machine: Machine): Promise<string | null> {
  const { state } = machine;
  const members = await machine.listMembers();
  const stale = members.find(({ address }) => state.formerAddresses?.includes(address));
  if (stale === undefined) return null;
  // Restore the saved state, because listing the members has brought back the old address as an endpoint.
  machine.state = state;
  await machine.withEtcd((etcd) => etcd.updateMember(stale.id, getPeerUrl(state.address)));
  return 'the old address is still listed';
}

async function updateProxy(machine: Machine): Promise<string | null> {
  // Wait for the services before telling the broker, because a proxy that does not listen yet would be failed over.
  const problem = await machine.checkDataServices();
  if (problem !== null) return problem;
  const proxies = await listProxies(machine.admin);
  const stale = proxies.find(({ host }) => machine.state.formerAddresses?.includes(host));
  if (stale === undefined) return null;
  const body = { proxyAddress: toAddress(machine.proxyAddress) };
  await machine.withBroker((broker) =>
    broker.call('readdressProxy', { params: { address: stale.address }, body }),
  );
  return null;
}
