// What a Redis server says of itself in INFO, and what proxies say of its copy in INFOREPL.

import type { BackendInfo } from '@undermoon/cluster-meta';

import type { NodeStatus, Replication } from './snapshot.ts';

type Fields = ReadonlyMap<string, string>;

/** From the section `replication`; null when the server does not answer. */
export function parseReplication(info: Fields | null): Replication | null {
  const role = info?.get('role');
  if (info === null || role === undefined) return null;
  if (role === 'master') return { role, masterAddress: null, isLinkUp: false };
  return {
    role: 'replica',
    masterAddress: `${info.get('master_host')}:${info.get('master_port')}`,
    isLinkUp: info.get('master_link_status') === 'up',
  };
}

/** From the section `persistence`: whether the last attempt to write to the disk failed. */
export function hasSaveError(info: Fields | null): boolean {
  return ['aof_last_write_status', 'rdb_last_bgsave_status'].some(
    (name) => info?.get(name) === 'err',
  );
}

// A server that refuses a large value may be this little below its limit.
const FULL_SHARE = 0.99;

/** From the section `memory`: whether no room is left for writes, and none is made by evicting keys. */
export function isMemoryFull(info: Fields | null): boolean {
  const numberOf = (name: string): number => Number(info?.get(name) ?? 0);
  const limit = numberOf('maxmemory');
  // Redis leaves out the buffers of replicas and of its log.
  const used = numberOf('used_memory') - numberOf('mem_not_counted_for_evict');
  return limit > 0 && info?.get('maxmemory_policy') === 'noeviction' && used >= limit * FULL_SHARE;
}

/** How complete a replica is. */
export type ReplicaSyncStatus = Pick<NodeStatus, 'isUnsure' | 'behindMs'>;

/**
 * Combines what the proxies of a replica and of its master report. Only the master's proxy always sees what the
 * replica has acknowledged. Proxies of undermoon 0.6 report no status.
 */
export function getReplicaSync(
  replica: BackendInfo | null,
  master: BackendInfo | null,
): ReplicaSyncStatus {
  const status = master?.role === 'master' ? master.status : null;
  return {
    isUnsure: replica?.role === 'replica' && replica.status?.lastInSyncAgoMs === null,
    // A master that is down accepts no writes, so the replica falls no further behind.
    behindMs: Math.max(0, (status?.lastInSyncAgoMs ?? 0) - (status?.downForMs ?? 0)),
  };
}
