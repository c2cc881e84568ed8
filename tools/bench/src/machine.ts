import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { cpus, release, totalmem } from 'node:os';
import { parseCpuList } from './proc-text.ts';
import type { Placement } from './workloads.ts';

/** The hardware and operating system of a run. */
export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryBytes: number;
  readonly system: string;
  readonly kernel: string;
}

/** Core lists in `taskset -c` syntax. */
export interface Cores {
  readonly proxy: string;
  readonly rest: string;
}

export function describeMachine(): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: allowedCores().length,
    memoryBytes: totalmem(),
    system: /^PRETTY_NAME="(.*)"$/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1] ?? 'Linux',
    kernel: release(),
  };
}

/**
 * Assigns cores. When pinned, Redis and the load generator share one core even on larger machines, as the goals
 * assume.
 */
export function assignCores(placement: Placement): Cores {
  const allowed = allowedCores();
  if (placement === 'free') return { proxy: allowed.join(','), rest: allowed.join(',') };
  const [proxy, rest] = allowed;
  if (proxy === undefined || rest === undefined) {
    throw new Error('a pinned run needs two cores, and this process may use only one');
  }
  return { proxy: `${proxy}`, rest: `${rest}` };
}

/** Moves all threads of a running process to these cores. */
export function pinProcess(pid: number, cores: string): void {
  execFileSync('taskset', ['-a', '-cp', cores, `${pid}`]);
}

function allowedCores(): readonly number[] {
  const list = /^Cpus_allowed_list:\s*(\S+)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
  return parseCpuList(list ?? '0');
}
