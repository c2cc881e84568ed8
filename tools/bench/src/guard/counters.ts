// Reads the counters of a process that runs under callgrind.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Instruments the process, which then runs several times slower, or ends that. */
export function setCounting(pid: number, isOn: boolean): void {
  callMonitor(pid, `instrumentation ${isOn ? 'on' : 'off'}`);
}

/** Returns the number of instructions that its threads have run while they were counted. */
export function countInstructions(pid: number): number {
  const status = callMonitor(pid, 'status internal');
  const counts = Array.from(status.matchAll(/^events-\d+: (\d+)/gm), ([, count]) => Number(count));
  if (counts.length === 0) throw new Error(`callgrind has reported no counts:\n${status}`);
  return counts.reduce((sum, count) => sum + count);
}

/** Returns the number of its system calls that read or write. They include those of `countInstructions`. */
export function countSystemCalls(pid: number): number {
  const counts = readFileSync(`/proc/${pid}/io`, 'latin1').matchAll(/^sysc[rw]: (\d+)/gm);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

function callMonitor(pid: number, command: string): string {
  const args = [`--pid=${pid}`, '--max-invoke-ms=1', ...command.split(' ')];
  return execFileSync('vgdb', args, { encoding: 'latin1', stdio: 'pipe', timeout: 60_000 });
}
