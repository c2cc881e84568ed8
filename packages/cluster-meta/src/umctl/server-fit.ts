// Whether the servers of one proxy can be replicas of those of another. A full sync sends the master's snapshot as it
// is, so a replica that cannot load it tries again for ever.

import type { ServerUsage } from './proxy-report.ts';

/** What placement needs to know about a Redis server. */
export type ServerProfile = Pick<
  ServerUsage,
  'engine' | 'version' | 'usedBytes' | 'maxBytes' | 'systemBytes'
> & {
  /** Why a free server supports only `async` durability. Absent if no reason is known. */
  readonly asyncOnlyReason?: string | undefined;
};

/** Valkey was forked from this release of Redis, and cannot load the snapshots of later ones. */
const FORK_RELEASE = 7002;

/**
 * Returns the reason why a server cannot replicate a master, or `null` if it can.
 * @param setsMaxmemory True if the cluster's settings will replace the servers' own `maxmemory`.
 */
export function findServerMisfit(
  replica: ServerProfile,
  master: ServerProfile,
  setsMaxmemory: boolean,
): string | null {
  const getLimit = ({ maxBytes, systemBytes }: ServerProfile): number =>
    Math.min((!setsMaxmemory && maxBytes) || Infinity, systemBytes || Infinity);
  const isSameFamily =
    replica.engine === master.engine ||
    (replica.engine === 'valkey' && master.engine === 'redis' && toRelease(master) <= FORK_RELEASE);
  if (!isSameFamily || toRelease(replica) < toRelease(master))
    return `${replica.engine} ${replica.version} cannot load the data of ${master.engine} ${master.version}`;
  // A full cache can be slightly above its limit, and still fits on an equal server.
  if (getLimit(replica) < Math.min(master.usedBytes, getLimit(master)))
    return `${getLimit(replica)} bytes of memory cannot hold ${master.usedBytes} bytes of data`;
  return null;
}

/** Like `findServerMisfit`, for the two proxies of a chunk. The first server of each is paired with the second of the other. */
export function findMisfit(
  replicas: readonly ServerProfile[],
  masters: readonly ServerProfile[],
  setsMaxmemory: boolean,
): string | null {
  for (const [index, replica] of replicas.entries()) {
    const master = masters[1 - index];
    const misfit = master && findServerMisfit(replica, master, setsMaxmemory);
    if (misfit) return misfit;
  }
  return null;
}

/** Names the products and minor versions of a proxy's servers. Only equal ones can replicate in both directions. */
export function getReleaseKey(servers: readonly ServerProfile[]): string {
  return [...new Set(servers.map((each) => `${each.engine} ${toRelease(each)}`))].toSorted().join();
}

function toRelease({ version }: ServerProfile): number {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major * 1000 + minor;
}
