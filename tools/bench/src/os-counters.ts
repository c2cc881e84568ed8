import { readdirSync, readFileSync } from 'node:fs';
import {
  parseKilobytes,
  parseProcessCpu,
  parseSchedstat,
  parseSystemCpu,
  type SystemCpu,
} from './proc-text.ts';

/** CPU time of all cores. */
export function systemCpu(): SystemCpu {
  return parseSystemCpu(readFileSync('/proc/stat', 'utf8'));
}

/** CPU time of a process, all threads, in µs. */
export function processCpuUs(pid: number): number {
  const { ownUs } = parseProcessCpu(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  // `stat` is rounded down to clock ticks, but includes threads that have exited. stunnel has one per connection.
  return Math.max(threadsCpuUs(pid) ?? 0, ownUs);
}

/** CPU time of each live thread of a process in µs, by thread ID. */
export function cpuUsByThread(pid: number): Map<string, number> {
  return new Map(
    readdirSync(`/proc/${pid}/task`).map((thread) => [
      thread,
      parseSchedstat(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8')),
    ]),
  );
}

/** Counts the open file descriptors of a process. */
export function countDescriptors(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/** CPU time of several processes together, in µs. */
export function sumCpuUs(pids: readonly number[]): number {
  return pids.reduce((sumUs, pid) => sumUs + processCpuUs(pid), 0);
}

/** CPU time of this process and its exited children, in µs. */
export function ownCpuUs(): number {
  const { ownUs, endedChildrenUs } = parseProcessCpu(readFileSync('/proc/self/stat', 'utf8'));
  return ownUs + endedChildrenUs;
}

/** CPU time of the children that a process has reaped, in µs. */
export function endedChildrenCpuUs(pid: number): number {
  return parseProcessCpu(readFileSync(`/proc/${pid}/stat`, 'utf8')).endedChildrenUs;
}

/** Resident memory of a process, in bytes. */
export function residentBytes(pid: number): number {
  // The counter in `status` lags by a few pages per core.
  const exact = parseKilobytes(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'), 'Rss');
  const bytes = exact ?? parseKilobytes(readFileSync(`/proc/${pid}/status`, 'utf8'), 'VmRSS');
  if (bytes === null) throw new Error(`cannot read the resident memory of process ${pid}`);
  return bytes;
}

/** The most resident memory that a process has had, in bytes. */
export function peakResidentBytes(pid: number): number {
  const bytes = parseKilobytes(readFileSync(`/proc/${pid}/status`, 'utf8'), 'VmHWM');
  if (bytes === null) throw new Error(`cannot read the peak memory of process ${pid}`);
  return bytes;
}

/**
 * Sums the CPU time of all live threads, or returns `null` if the kernel has no schedstat. Exited threads are not
 * counted.
 */
function threadsCpuUs(pid: number): number | null {
  let sumUs = 0;
  try {
    for (const us of cpuUsByThread(pid).values()) sumUs += us;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
    throw error;
  }
  return sumUs;
}
