/** A /proc/stat tick is 10 ms on every Linux system that Node.js supports. */
const TICK_US = 10_000;

/** Time of all cores since boot, in µs. */
export interface SystemCpu {
  /** Sum of user, nice, system, irq and softirq time. */
  readonly busyUs: number;
  /** Taken by the hypervisor. */
  readonly stealUs: number;
}

/** Reads the first line of /proc/stat. */
export function parseSystemCpu(statText: string): SystemCpu {
  const line = /^cpu +(.+)$/m.exec(statText)?.[1];
  if (line === undefined) throw new Error('/proc/stat has no line "cpu"');
  const ticks = line.split(' ').map(Number);
  const [user = 0, nice = 0, system = 0, , , irq = 0, softIrq = 0, steal = 0] = ticks;
  return { busyUs: (user + nice + system + irq + softIrq) * TICK_US, stealUs: steal * TICK_US };
}

/** Parses the CPU time of a process and of its exited children from /proc/<pid>/stat, in µs. */
export function parseProcessCpu(statText: string): { ownUs: number; endedChildrenUs: number } {
  // The process name may contain spaces and parentheses, so the fields start after the last ')'.
  const fields = statText.slice(statText.lastIndexOf(')') + 2).split(' ');
  const at = (field: number): number => Number(fields[field - 3]) * TICK_US;
  return { ownUs: at(14) + at(15), endedChildrenUs: at(16) + at(17) };
}

/** Parses the state from /proc/<pid>/stat, such as R for running, S for sleeping or T for stopped. */
export function parseProcessState(statText: string): string {
  return statText.charAt(statText.lastIndexOf(')') + 2);
}

/** Parses a thread's CPU time from /proc/<pid>/task/<tid>/schedstat, in µs. More precise than the ticks in `stat`. */
export function parseSchedstat(text: string): number {
  return Number(text.split(' ')[0]) / 1000;
}

/** Returns a kB field of /proc/<pid>/status or smaps_rollup in bytes, or `null` if it is missing. */
export function parseKilobytes(text: string, field: string): number | null {
  const digits = new RegExp(`^${field}:\\s*(\\d+) kB`, 'm').exec(text)?.[1];
  return digits === undefined ? null : Number(digits) * 1024;
}

/** Parses a kernel CPU list such as "0-2,5". */
export function parseCpuList(text: string): readonly number[] {
  return text.split(',').flatMap((part) => {
    const [first = Number.NaN, last = first] = part.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });
}
