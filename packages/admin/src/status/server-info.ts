// What a Redis server says of itself in INFO, and what proxies say of its copy in INFOREPL.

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
 * From the lines of INFOREPL about a replica, said by the proxy beside it, and about its master, said by the master's. Only
 * the latter sees at any time what the replica acknowledges. Proxies of undermoon 0.6 do not tell.
 */
export function parseReplicaSync(
  replica: readonly string[],
  master: readonly string[],
): ReplicaSyncStatus {
  // A master that is away writes nothing that the replica could lack.
  const behindMs = numberIn(master, 'copied_ms') - numberIn(master, 'missed_ms');
  return {
    isUnsure: replica.includes('role:replica') && replica.includes('copied_ms:-1'),
    behindMs: master.includes('role:master') ? Math.max(0, behindMs) : 0,
  };
}

function numberIn(lines: readonly string[], name: string): number {
  const line = lines.find((each) => each.startsWith(`${name}:`));
  return Number(line?.slice(name.length + 1) ?? 0);
}
