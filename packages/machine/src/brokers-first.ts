// A drain relies on the leading broker, which may run on any control machine. So an upgrade to a later release
// restarts every broker before it touches anything else.
import { listOlderBrokers } from '@undermoon/admin/internal';

import { listBrokers, renderConfigs } from './config-files.ts';
import { MachineError } from './errors.ts';
import { LONG_WAIT_MS, succeeds } from './host.ts';
import { PORTS } from './layout.ts';
import type { Machine } from './machine.ts';
import { findRestartingMachine, withRestartLock } from './restart-lock.ts';
import type { Programs } from './state.ts';
import { renderUnits } from './unit-files.ts';

const MEMBERS_TIMEOUT_MS = 5000;
/** The commands that were started on all machines at once get this long to take their turn. */
const IDLE_MS_MAX = 30_000;

/**
 * Returns once no other machine's broker is older than this program. If one is, it first upgrades this machine's.
 * @throws MachineError UNFINISHED if the other machines are not being upgraded
 */
export async function upgradeBrokersFirst(machine: Machine, programs: Programs): Promise<void> {
  await succeeds(machine.listMembers(MEMBERS_TIMEOUT_MS));
  const { address, controlMachines, isRestarting } = machine.state;
  const older = await listOlderMachines(machine);
  if (older.every((each) => each === address)) return;
  if (older.includes(address) || (isRestarting === true && controlMachines.includes(address)))
    await restartBroker(machine, programs);
  await waitForBrokers(machine);
}

async function listOlderMachines(machine: Machine): Promise<string[]> {
  const { state } = machine;
  const older = await machine.withBroker((broker) => listOlderBrokers(broker, listBrokers(state)));
  return state.controlMachines.filter((each) => older.includes(`${each}:${PORTS.broker}`));
}

/** The state keeps its release, so that a crash or a reboot upgrades no other service. */
function restartBroker(machine: Machine, programs: Programs): Promise<void> {
  const { host } = machine;
  return withRestartLock(machine, LONG_WAIT_MS, async () => {
    await machine.save({ isRestarting: true });
    const next = { ...machine.state, ...programs };
    const files = [...renderConfigs(next), ...renderUnits(next)].filter(({ path }) =>
      /\/(?:broker\.conf|undermoon-broker\.service)$/.test(path),
    );
    await host.write("the broker's unit and its configuration", files);
    await host.systemctl('daemon-reload');
    await machine.startService('broker', 'restart');
    await machine.save({ isRestarting: undefined });
  });
}

/** Commands that run one after the other would wait for each other, so this waits only while another one works. */
function waitForBrokers(machine: Machine): Promise<void> {
  const { host } = machine;
  let activeAt = host.system.monotonicMs();
  const findOlder = async (): Promise<string | null> => {
    const older = await listOlderMachines(machine);
    if (older.length === 0) return machine.checkControl(machine.state.controlMachines);
    const now = host.system.monotonicMs();
    if ((await findRestartingMachine(machine)) !== undefined) activeAt = now;
    const hosts = older.join(' and ');
    if (now - activeAt < IDLE_MS_MAX) return `the broker on ${hosts} runs an earlier release`;
    throw new MachineError(
      'UNFINISHED',
      `This machine's proxy and Redis servers were not restarted, because the broker on ${hosts} runs an earlier release. The cluster keeps serving.\nRun the same command on ${hosts}, and then repeat it here.`,
    );
  };
  return host.retry('wait until every broker is upgraded', findOlder, LONG_WAIT_MS);
}
