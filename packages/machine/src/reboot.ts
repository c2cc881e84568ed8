// A reboot is a drain with a grace period. systemd runs these steps, in the order that unit-files.ts gives them.
// Safety depends on none of them: a machine that stops without a handover is failed over like any other.
import { SWITCHOVERS_MS_MAX } from '@undermoon/broker-api/internal';
import { getReplicaState } from '@undermoon/cluster-meta';
import { getErrorMessage } from '@undermoon/runtime';

import { endOwnDrain, fetchMembership, REBOOT_OWNER, type Membership } from './drain.ts';
import { MachineError, refuse } from './errors.ts';
import type { MachineOptions } from './host.ts';
import { REBOOT_GRACE_MINUTES } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';

const HANDOVER_MS = 60_000;
const SETTLE_MS = 15_000;
/** How long shutdown waits for masters to stop needing this broker. Must exceed `failover_max_loss`. */
const LAGGING_MS = 60_000;
/** How long shutdown retries while no broker responds. Must exceed the time to elect a leader. */
const BROKER_WAIT_MS = 5000;

/** Options of `runRebootStep`. */
export interface RebootOptions extends MachineOptions {
  /**
   * - `handover`, before any service stops: drains the proxy.
   * - `detach`, between the proxy and the broker: waits until the masters no longer need this machine's replicas.
   * - `resume`, at boot: ends that drain, or that of an interrupted restart, once the replicas are in sync, and takes the masters back.
   */
  readonly step: string;
  /** How long after `handover` the machine keeps its place, at most a day. Default: 600,000. */
  readonly graceMs?: number | undefined;
}

/**
 * Runs one step of a shutdown or a boot. It leaves a drain by an operator in place.
 * @throws MachineError REFUSED or FAILED if the cluster cannot spare the machine, which must not delay its shutdown
 */
export function runRebootStep(options: RebootOptions): Promise<void> {
  return runOnHost(options, ['step', 'graceMs'], async (host) => {
    const { step, graceMs = REBOOT_GRACE_MINUTES * 60_000 } = options;
    if (step !== 'handover' && step !== 'detach' && step !== 'resume')
      throw new MachineError('INVALID_OPTION', 'expected the step handover, detach or resume');
    if (!(graceMs > 0 && graceMs <= 86_400_000))
      throw new MachineError('INVALID_OPTION', 'expected a grace period of at most a day');
    // This does not take the machine's lock, because a command that the shutdown is about to kill may hold it.
    const machine = await openMachine(host);
    if (step === 'handover') await handOver(machine, graceMs);
    else await (step === 'detach' ? detach(machine) : endOwnDrain(machine));
  });
}

async function handOver(machine: Machine, graceMs: number): Promise<void> {
  const request = {
    params: { address: machine.proxyAddress },
    query: { graceSeconds: Math.ceil(graceMs / 1000), owner: REBOOT_OWNER },
    waitMs: SWITCHOVERS_MS_MAX,
  };
  await waitAtShutdown(machine, 'hand over the masters', HANDOVER_MS, async ({ shards }) => {
    // Without replicas, a drain would copy all data to other machines.
    if (shards.length === 0) return null;
    return machine
      .withBroker((broker) => broker.call('drainProxy', request))
      .then(() => null, getErrorMessage);
  });
  await waitAtShutdown(machine, 'wait for the new masters', SETTLE_MS, async ({ shards }) => {
    if (shards.length === 0) return null;
    return machine
      .withBroker((broker) => broker.call('stopBlocker', { params: request.params }))
      .then(
        ({ blocker }) => (blocker && blocker.reason !== 'blocks-writes' ? blocker.message : null),
        getErrorMessage,
      );
  });
}

/**
 * Waits until no master depends on this machine's replicas. A master needs a broker to continue without a replica, so
 * this must happen before the local broker stops, which can cause an election or the loss of the quorum.
 */
async function detach(machine: Machine): Promise<void> {
  await waitAtShutdown(machine, 'detach the replicas', SETTLE_MS, ({ shards }) => {
    const needed = shards.find(({ sync, own }) => getReplicaState(sync, own) === 'in-sync');
    return needed === undefined ? null : `shard ${needed.id} still waits for ${needed.own}`;
  });
  // The master of a lagging replica holds a lease from the broker. If etcd has only two members, stopping this one
  // ends the quorum and that lease, so wait until the master no longer needs it.
  await waitAtShutdown(machine, 'release the broker', LAGGING_MS, async ({ isStrict, shards }) => {
    const lagging = shards.find(({ sync, own }) => getReplicaState(sync, own) === 'lagging');
    if (isStrict || lagging === undefined || (await machine.listMembers()).length > 2) return null;
    return `shard ${lagging.id} needs it until its master has gone solo`;
  });
}

/**
 * Polls until `findProblem` returns `null`. It fails early if the brokers or the machines that share a shard are gone,
 * as when all of them shut down.
 */
function waitAtShutdown(
  machine: Machine,
  text: string,
  timeoutMs: number,
  findProblem: (membership: Membership) => Promise<string | null> | string | null,
): Promise<void> {
  const { system } = machine.host;
  let heardAt = system.monotonicMs();
  const isAlone = async ({ servers, own }: Membership['shards'][number]): Promise<boolean> => {
    const others = servers.filter(({ address }) => address !== own);
    const errors = await Promise.all(others.map(({ proxy }) => system.tryConnect(proxy)));
    return !errors.includes(null);
  };
  const check = async (): Promise<string | null> => {
    const membership = await fetchMembership(machine).catch(getErrorMessage);
    if (typeof membership === 'string') {
      if (system.monotonicMs() - heardAt < BROKER_WAIT_MS) return membership;
      refuse(`cannot ${text}: ${membership}`);
    }
    heardAt = system.monotonicMs();
    const problem = await findProblem(membership);
    if (problem !== null && (await Promise.all(membership.shards.map(isAlone))).includes(true))
      refuse(`cannot ${text}, because another machine is down: ${problem}`);
    return problem;
  };
  return machine.host.retry(text, check, timeoutMs);
}
