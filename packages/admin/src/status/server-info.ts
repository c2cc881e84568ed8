// Parsers for Redis INFO replies and for the replica status in `UMCTL INFOREPL`.

import type { BackendInfo } from '@undermoon/cluster-meta';

import type { NodeStatus, Replication } from './snapshot.ts';

type Fields = ReadonlyMap<string, string>;

/** Parses `INFO replication`. Returns `null` if the server did not reply. */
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

/** Checks `INFO persistence` for a failed AOF write or RDB save. */
export function hasSaveError(info: Fields | null): boolean {
  return ['aof_last_write_status', 'rdb_last_bgsave_status'].some(
    (name) => info?.get(name) === 'err',
  );
}

// A server can reject large values while it is still slightly below `maxmemory`.
const FULL_SHARE = 0.99;

/** Checks `INFO memory` for a server that has reached `maxmemory` and does not evict keys. */
export function isMemoryFull(info: Fields | null): boolean {
  const readNumber = (name: string): number => Number(info?.get(name) ?? 0);
  const limit = readNumber('maxmemory');
  // Redis does not count replica and AOF buffers against `maxmemory`.
  const used = readNumber('used_memory') - readNumber('mem_not_counted_for_evict');
  return limit > 0 && info?.get('maxmemory_policy') === 'noeviction' && used >= limit * FULL_SHARE;
}

/** The sync state and lag of a replica. */
export type ReplicaSyncStatus = Pick<NodeStatus, 'isSyncUnconfirmed' | 'behindMs'>;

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
    isSyncUnconfirmed: replica?.role === 'replica' && replica.status?.lastInSyncAgoMs === null,
    // A master that is down accepts no writes, so the replica falls no further behind.
    behindMs: Math.max(0, (status?.lastInSyncAgoMs ?? 0) - (status?.downForMs ?? 0)),
  };
}
