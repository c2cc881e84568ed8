import type { Host } from './host.ts';
import type { Resources } from './sizing.ts';

/** The cgroups whose limits apply to the services: a container's root, and their slice. Node.js reads only its own cgroup. */
const CGROUPS = ['', 'system.slice/'];

/** Returns the cores and memory that the services can use. */
export async function readResources(host: Host): Promise<Resources> {
  const read = async (file: string): Promise<string> =>
    (await host.read(`/sys/fs/cgroup/${file}`)) ?? '';
  const cores = [host.system.countCores()];
  const bytes = [host.system.getMemoryBytes()];
  for (const group of CGROUPS) {
    const [quota, period] = (await read(`${group}cpu.max`)).split(' ');
    cores.push(Number(quota) / Number(period));
    bytes.push(Number(await read(`${group}memory.max`)));
    // cgroup v1
    const [quotaV1, periodV1] = await Promise.all(
      ['quota', 'period'].map((name) => read(`cpu/${group}cpu.cfs_${name}_us`)),
    );
    cores.push(Number(quotaV1) / Number(periodV1));
    bytes.push(Number(await read(`memory/${group}memory.limit_in_bytes`)));
  }
  return { cores: Math.ceil(findLowestLimit(cores)), memoryBytes: findLowestLimit(bytes) };
}

/** Returns the lowest of some cgroup limits. `max`, `-1` and a missing file all mean unlimited. */
function findLowestLimit(values: readonly number[]): number {
  return Math.min(...values.filter((value) => value > 0));
}
