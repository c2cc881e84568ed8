// etcd's membership changes only on an operator's command, one member at a time, and new members start as learners.
// etcd admits one learner at a time, which serializes concurrent joins.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { listProxies, recoverMetadata } from '@undermoon/admin';
import { getErrorMessage } from '@undermoon/runtime';

import { issueCertificate } from './certificates.ts';
import { getPeerUrl } from './config-files.ts';
import { refuse } from './errors.ts';
import { fetchCluster } from './growth.ts';
import { succeeds, type Host, type MachineOptions } from './host.ts';
import { CONTROL_SERVICES, countControlMachines, PATHS } from './layout.ts';
import {
  adviseOnLostMachine,
  ETCD_TLS,
  Machine,
  openMachine,
  runOnHost,
  type Member,
} from './machine.ts';
import { listAccepted, type Bundle, type MachineState } from './state.ts';

export const REMOVED =
  'this machine was removed from the cluster. Run "undermoon machine reset", then join with a new token';

/** Refuses a new machine that would need a seat in etcd and not get one. It has no files yet, so its certificate is temporary. */
export async function requireAdmission(host: Host, state: MachineState): Promise<void> {
  const { address, bundle } = state;
  const authorities = listAccepted(state, 'authorities');
  const request = { commonName: address, hosts: [address], days: 1 };
  const { cert, key } = await issueCertificate(authorities[0].etcdCa, request);
  const directory = await mkdtemp(host.locate('/run/undermoon-join-'));
  try {
    const file = `${directory}/etcd.pem`;
    await writeFile(file, cert + key);
    const ca = authorities.map(({ etcdCa }) => etcdCa.cert).join('');
    const machine = new Machine(host, state, { ca, certFile: file, keyFile: file });
    refuseUsedMember((await machine.listMembers()).find((each) => each.address === address));
    const voters = machine.state.controlMachines;
    if (voters.length >= countSeats(bundle, (await fetchCluster(machine))?.replicas)) return;
    for (const voter of voters) {
      if (!(await machine.isEtcdRunning(voter)))
        refuse(
          `etcd admits no member while the one on ${voter} is down. ${adviseOnLostMachine(voter)}`,
        );
    }
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Raft is unsafe if a member forgets its log, so a machine without data cannot continue one that has started. */
function refuseUsedMember(member: Member | undefined): void {
  if (member === undefined || member.name === '') return;
  refuse(
    `etcd still has a member at this address. Run "undermoon machine remove ${member.address}" on another machine, then repeat this command`,
  );
}

/** Starts etcd, the broker and the coordinator, unless there are enough control machines without this one. */
export async function startControlPlane(machine: Machine): Promise<void> {
  const { host } = machine;
  if (machine.state.bootstrapsEtcd === true) {
    await machine.startService('etcd', 'enable', '--now');
    await machine.configure({ bootstrapsEtcd: undefined });
  } else {
    // The others may need this member for their quorum.
    if (host.exists(PATHS.etcdData)) await host.systemctl('start', 'undermoon-etcd');
    let seats = countControlMachines(machine.state.bundle.replicas);
    await host.retry('check whether etcd needs another member', async () => {
      const members = await machine.listMembers();
      const { address, controlMachines, bundle } = machine.state;
      // A voter must not wait for a broker, because its own may be the only one.
      if (!controlMachines.includes(address))
        seats = countSeats(bundle, (await fetchCluster(machine))?.replicas);
      return addLearner(machine, members, seats);
    });
    const { address, controlMachines } = machine.state;
    if (!controlMachines.includes(address) && controlMachines.length >= seats) return;
    const etcdPeers = [...new Set([...controlMachines, address])];
    await machine.configure({ etcdPeers });
    await host.systemctl('enable', '--now', 'undermoon-etcd');
    await host.retry('promote the etcd member', () => promoteLearner(machine));
  }
  await machine.startService('broker', 'enable', '--now');
  await machine.startService('coordinator', 'enable', '--now');
}

/** Returns how many control machines a cluster should have, given its current number of replicas. */
export function countSeats(bundle: Bundle, replicas = 0): number {
  return countControlMachines(Math.max(bundle.replicas, replicas));
}

/** Afterwards the machine is a member exactly if there is room for it among the voters. */
async function addLearner(
  machine: Machine,
  members: readonly Member[],
  seats: number,
): Promise<string | null> {
  const { host, admin, proxyAddress } = machine;
  const { address, controlMachines } = machine.state;
  const own = members.find((member) => member.address === address);
  const hasData = host.exists(PATHS.etcdData);
  if (own === undefined && hasData) {
    if ((await listProxies(admin)).every((each) => each.address !== proxyAddress)) refuse(REMOVED);
    // Only its etcd member is gone, as after a recovery on another machine. It keeps its Redis data.
    const units = CONTROL_SERVICES.map((service) => `undermoon-${service}`);
    await host.systemctl('disable', '--now', ...units);
    await host.step('delete the data of the former etcd member', () => host.delete(PATHS.etcdData));
  }
  if (!hasData) refuseUsedMember(own);
  if (controlMachines.length >= seats) {
    // Another machine was promoted just before this one became a learner.
    if (own?.isLearner === true) await machine.withEtcd((etcd) => etcd.removeMember(own.id));
    return null;
  }
  if (own !== undefined) return null;
  const learner = members.find(({ isLearner }) => isLearner)?.address;
  if (learner !== undefined)
    return `${learner} is joining. If it has given up, run "undermoon machine remove ${learner}"`;
  try {
    await machine.withEtcd((etcd) => etcd.addLearner(getPeerUrl(address)));
  } catch (error) {
    if (!getErrorMessage(error).includes('unhealthy cluster')) throw error;
    return 'etcd admits a member once all others have been up for 5 s. See "undermoon machine list"';
  }
  return addLearner(machine, await machine.listMembers(), seats);
}

async function promoteLearner(machine: Machine): Promise<string | null> {
  const own = (await machine.listMembers()).find(
    ({ address }) => address === machine.state.address,
  );
  if (own === undefined)
    refuse('this machine was removed while it was joining. Run "undermoon machine reset"');
  if (!own.isLearner) return null;
  // The name arrives through Raft, which proves that the member runs and can reach the leader.
  if (own.name === '')
    return 'it has not started. See "journalctl -u undermoon-etcd", and check that the firewalls allow port 2380';
  await machine.withEtcd((etcd) => etcd.promoteMember(own.id));
  return promoteLearner(machine);
}

/** Options of the operations that ask before they delete something. */
export interface ConfirmOptions extends MachineOptions {
  /** Called once the checks have passed, except in a dry run. Reject to cancel. */
  readonly confirm?: ((...warnings: string[]) => Promise<void>) | undefined;
}

/**
 * Makes this machine the only control machine after a majority was lost for good, and brings the metadata up to date
 * from the proxies. The lost machines must be reset before they return, or they would form a second control plane.
 * @returns The addresses of the proxies that did not reply.
 * @throws MachineError REFUSED while another etcd member responds
 */
export function recoverMachine(options: ConfirmOptions = {}): Promise<readonly string[]> {
  return runOnHost(options, ['confirm'], async (host) => {
    const machine = await openMachine(host, { lock: true });
    if (!host.exists(PATHS.etcdData))
      refuse('this machine has no etcd data. Run the command on the surviving control machine');
    const hasQuorum = await succeeds(machine.listMembers());
    const { address, controlMachines } = machine.state;
    const members = hasQuorum ? controlMachines : await listKnownMembers(machine);
    for (const other of members.filter((each) => each !== address)) {
      if (!hasQuorum && !(await machine.isEtcdRunning(other))) continue;
      const fix = hasQuorum
        ? 'See "undermoon machine list", and use "undermoon machine remove" for a lost machine'
        : `If a majority is lost for good, run "systemctl disable --now undermoon-etcd" on ${other} and repeat this command. Then run "undermoon join" there`;
      refuse(`another etcd member is running, so a recovery would split the control plane. ${fix}`);
    }
    if (!host.isDryRun) await options.confirm?.();
    // The surviving member may lack the last changes, so no coordinator may act on its metadata yet, even after a reboot.
    await host.systemctl('disable', '--now', 'undermoon-coordinator');
    await host.systemctl('stop', 'undermoon-broker');
    if (!hasQuorum) await host.systemctl('start', 'undermoon-etcd-recovery');
    await machine.startService('etcd', 'start');
    await machine.save({ controlMachines: [address] });
    await machine.startService('broker', 'start');
    let unreachable: readonly string[] = [];
    await host.step('run undermoon recover', async () => {
      ({ unreachable } = await recoverMetadata(machine.admin));
    });
    await machine.startService('coordinator', 'enable', '--now');
    return unreachable;
  });
}

/** The stored list may lack machines that joined minutes ago. Unlike its client port, etcd's peer port needs no quorum. */
function listKnownMembers({ host, state }: Machine): Promise<string[]> {
  return host.system
    .fetchEtcdPeers(getPeerUrl(state.address), ETCD_TLS)
    .catch((error: unknown) =>
      refuse(
        `cannot ask this machine's etcd for the other members: ${getErrorMessage(error)}. Run "systemctl start undermoon-etcd" first`,
      ),
    );
}
