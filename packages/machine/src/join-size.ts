import { getStatus, type AdminOptions } from '@undermoon/admin';
import { formatBytes } from '@undermoon/runtime';

import { EARLY_MACHINES, readCluster } from './growth.ts';
import { PORTS } from './layout.ts';
import { canLowerMaxMemory, countServers, sizeEarlyMachine, sizeFirstMachine } from './sizing.ts';
import { sum, type Resources, type Size } from './sizing.ts';
import type { Bundle } from './state.ts';

interface JoinSize extends Size {
  readonly lowersMaxMemory: boolean;
  /** Why the machine cannot join, with the fix. */
  readonly problems: readonly string[];
}

/** Sizes a machine for the cluster as it is now, not as it was when the token was created. It changes nothing. */
export async function sizeJoiningMachine(
  admin: AdminOptions,
  bundle: Bundle,
  resources: Resources,
  own: { readonly address: string; readonly servers: number | undefined },
): Promise<JoinSize> {
  const { snapshot } = await getStatus(admin);
  const cluster = await readCluster(admin, bundle, snapshot);
  const { maxMemoryBytes } = cluster ?? bundle.reference;
  const keep = (servers: number, ...problems: string[]): JoinSize => {
    return { servers, maxMemoryBytes, lowersMaxMemory: false, problems };
  };
  const previous = snapshot.proxies.find(
    ({ address }) => address === `${own.address}:${PORTS.proxy}`,
  );
  const chosen = previous?.nodes.length ?? own.servers;
  if (chosen !== undefined) {
    if (chosen === (own.servers ?? chosen)) return keep(chosen);
    const problem = `an earlier machine with this address is registered with ${chosen} servers. Omit --servers, or use another address`;
    return keep(chosen, problem);
  }
  const servers = countServers(resources, bundle.reference, maxMemoryBytes);
  if (cluster !== null && snapshot.proxies.length < EARLY_MACHINES) {
    const size = sizeEarlyMachine(resources, bundle.reference, cluster, bundle.replicas);
    if (size !== null)
      return { ...size, lowersMaxMemory: size.maxMemoryBytes < maxMemoryBytes, problems: [] };
  } else if (servers > 0) return keep(servers);

  const memory = formatBytes(resources.memoryBytes);
  const used = formatBytes(sum(cluster?.usedBytes ?? []));
  if (servers > 0) {
    const problem = `${memory} of memory cannot hold a replica of the cluster's ${used} of data. Use a larger machine, or pass "--servers ${servers}" to join now and get the replicas with the next machine`;
    return keep(servers, problem);
  }
  const lowered = sizeFirstMachine(resources, 0, { servers: 2 }).maxMemoryBytes;
  const fix =
    cluster !== null && canLowerMaxMemory(cluster, lowered)
      ? `, or shrink all servers with "undermoon cluster config set ${bundle.cluster} maxmemory ${lowered / 2 ** 20}mb" on a machine of the cluster`
      : `: with ${used} of data, the servers cannot be smaller`;
  return keep(
    0,
    `a Redis server of ${formatBytes(maxMemoryBytes)} does not fit into ${memory} of memory. Use a larger machine${fix}`,
  );
}
