import { execFileSync, spawnSync } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { crashAll, freezeAll } from '../chaos/data-host.ts';
import type { HostProcess } from '../chaos/host-process.ts';
import type { Heal } from '../chaos/network.ts';
import type { RoundPlan, Target } from './plan.ts';
import type { DrillSite, Machine } from './site.ts';

/** Starts the fault of a round. */
export function injectFault(site: DrillSite, plan: RoundPlan): Heal {
  const { target, fault } = plan;
  const machine = site.getMachine(target.host);
  const { host, disk } = machine.data;
  if (fault === 'full disk') return disk.fill();
  if (fault === 'wrong clock') return site.network.shiftClock(host, plan.clockOffsetSeconds);
  if (fault === 'pause') return freezeAll(findProcesses(machine, target));
  if (fault === 'no descriptors') return exhaustDescriptors(findProcesses(machine, target)[0]?.pid);
  return site.network.filter(host, fault, target.ports, target.source);
}

/** Cuts the power of a host: its processes die, and their peers get no reset. */
export async function killHost(site: DrillSite, host: string): Promise<Heal> {
  const { data, processes } = site.getMachine(host);
  const reconnect = site.network.isolate([data.host]);
  const restart = await crashAll(processes);
  return () => {
    reconnect();
    restart();
  };
}

function findProcesses(
  { data, control, processes }: Machine,
  { kind, host, ports }: Target,
): readonly HostProcess[] {
  if (kind === 'host') return processes;
  if (kind === 'proxy') return [data.proxy];
  if (kind === 'server')
    return data.servers.filter(({ address }) => address === `${host}:${ports[0]}`);
  return Object.entries(control).flatMap(([name, process_]) => (name === kind ? process_ : []));
}

/** Lowers a process's limit of open files below what it uses. Its connections stay open. */
function exhaustDescriptors(pid: number | null | undefined): Heal {
  if (typeof pid !== 'number') throw new Error('the target of the fault is not running');
  const prlimit = ['--pid', `${pid}`];
  const query = [...prlimit, '--nofile', '--output=SOFT', '--noheadings'];
  const original = execFileSync('prlimit', query, { encoding: 'utf8' }).trim();
  // libuv keeps /dev/null open, or / after a shortage, to reject connections with that descriptor. As in a real shortage,
  // it must stay usable, unless that would leave others free.
  let limit = 3;
  for (let fd = limit; ; fd++) {
    try {
      if (['/dev/null', '/'].includes(readlinkSync(`/proc/${pid}/fd/${fd}`))) limit = fd + 1;
    } catch {
      break;
    }
  }
  execFileSync('prlimit', [...prlimit, `--nofile=${limit}:`]);
  // The process may have exited by then.
  return () => void spawnSync('prlimit', [...prlimit, `--nofile=${original}:`]);
}
