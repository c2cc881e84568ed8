import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { getErrorCode } from '@undermoon/runtime';

/**
 * Returns an opaque start time, which distinguishes a process from a later one with the same ID.
 * @returns `null` if the process does not exist or is a zombie.
 */
export function getProcessStartTime(pid: number): string | null {
  return process.platform === 'linux' ? readStartTimeFromProc(pid) : readStartTimeFromPs(pid);
}

/** Returns the total time that a process has been ready to run but had no CPU, or 0 if the system does not tell. */
export function readCpuWaitMs(pid: number): number {
  const [, waitNs = 0] = readProc(`/proc/${pid}/schedstat`)?.split(' ') ?? [];
  return Number(waitNs) / 1e6;
}

function readStartTimeFromProc(pid: number): string | null {
  const stat = readProc(`/proc/${pid}/stat`);
  if (stat === null) return null;
  // The second field is the program name in parentheses, and may itself contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state = 'X'] = fields;
  const startTicks = fields[19];
  if (startTicks === undefined || state === 'X') return null;
  // The main thread of a killed process can be a zombie while other threads still hold its ports.
  if (state === 'Z' && countThreads(pid) <= 1) return null;
  // Start ticks and process IDs are only unique within one boot.
  return `${readProc('/proc/sys/kernel/random/boot_id')?.trim() ?? ''}:${startTicks}`;
}

function countThreads(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/task`).length;
  } catch (error) {
    if (getErrorCode(error) === '') throw error;
    return 0;
  }
}

function readProc(file: string): string | null {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    const code = getErrorCode(error);
    if (code === 'ENOENT' || code === 'ESRCH' || code === 'EACCES') return null;
    throw error;
  }
}

function readStartTimeFromPs(pid: number): string | null {
  const env = { LC_ALL: 'C', TZ: 'UTC' };
  const { stdout } = spawnSync('/bin/ps', ['-o', 'stat=,lstart=', '-p', String(pid)], {
    env,
    encoding: 'utf8',
  });
  const found = /^(?<state>\S+)\s+(?<start>\S.*)$/.exec(stdout?.trim() ?? '')?.groups;
  if (found === undefined || found['state']?.startsWith('Z') === true) return null;
  return found['start'] ?? null;
}
