// Parsers for Redis INFO replies and for the replica status in `UMCTL INFOREPL`.

import {
  type BackendInfo,
  type BackendStatus,
  joinHostPort,
  type ShardSync,
} from '@undermoon/cluster-meta';

import type { Replication } from './snapshot.ts';

type Fields = ReadonlyMap<string, string>;

/** Parses `INFO replication`. Returns `null` if the server did not reply. */
export function parseReplication(info: Fields | null): Replication | null {
  const role = info?.get('role');
  if (info === null || role === undefined) return null;
  if (role === 'master') return { role, masterAddress: null, isLinkUp: false };
  return {
    role: 'replica',
    masterAddress: joinHostPort(info.get('master_host') ?? '', info.get('master_port') ?? ''),
    isLinkUp: info.get('master_link_status') === 'up',
  };
}

/** Derives a server's replication state from its proxy's report. `peer` is the other server of its shard. */
export function toReplication(
  { observedRole: role, state, link }: BackendStatus,
  peer: string | null,
): Replication | null {
  if (role === 'master') return { role, masterAddress: null, isLinkUp: false };
  if (role !== 'replica') return null;
  const followsPeer = state === 'ok' || state === 'link-down';
  return {
    role,
    masterAddress: followsPeer ? peer : 'another master',
    isLinkUp: link === 'connected',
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

/**
 * Checks whether the broker would reject the promotion of a replica. The arguments are the record of its shard and
 * what the two proxies report, or `null` for a proxy that did not reply.
 */
export function isOutOfSync(
  sync: ShardSync | undefined,
  replica: BackendInfo | null,
  master: BackendInfo | null,
): boolean {
  if (isUnmanaged(replica) || isUnmanaged(master)) return replica?.status?.hasSynced === false;
  const runId = replica?.status?.runId ?? sync?.replicaRunId;
  return sync?.state !== 'in-sync' || runId !== sync.replicaRunId;
}

/** Checks for a proxy that uses no leases. Those of undermoon 0.6 report no status at all. */
export function isUnmanaged(info: BackendInfo | null): boolean {
  return info !== null && (info.status === null || info.status.mode === 'unmanaged');
}
