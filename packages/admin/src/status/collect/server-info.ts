import {
  getReplicaRunId,
  getReplicaState,
  joinHostPort,
  type NodeMeta,
  type ServerState,
  type ServerUsage,
} from '@undermoon/cluster-meta';

import type { Replication } from '../snapshot.ts';

/** A server's state; `null` if its proxy runs undermoon 0.6, `undefined` if the proxy did not report the server. */
export type Reported = ServerState | null | undefined;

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
  { observedRole: role, state, link, fullSync }: ServerState,
  peer: string | null,
): Replication | null {
  if (role === 'master') return { role, masterAddress: null, isLinkUp: false };
  if (fullSync?.phase === 'blocked')
    return { role: 'replica', masterAddress: peer, isLinkUp: false };
  if (role !== 'replica') return null;
  const followsPeer = state === 'ok' || state === 'link-down';
  return {
    role,
    masterAddress: followsPeer ? peer : 'another master',
    isLinkUp: link === 'connected',
  };
}

// A server can reject large values while it is still slightly below `maxmemory`.
const FULL_SHARE = 0.99;

/** Checks for a server that has reached `maxmemory` and does not evict keys. */
export function isMemoryFull(
  usage: Pick<ServerUsage, 'usedBytes' | 'maxBytes' | 'evictionPolicy'>,
): boolean {
  const { usedBytes, maxBytes, evictionPolicy } = usage;
  return maxBytes > 0 && evictionPolicy === 'noeviction' && usedBytes >= maxBytes * FULL_SHARE;
}

/** Checks whether a replica is lagging, and is still the process that the broker would promote. */
export function isLaggingReplica(
  node: Pick<NodeMeta, 'address' | 'sync'>,
  replica: Reported,
): boolean {
  return getReplicaState(node.sync, node.address) === 'lagging' && isRecordedRun(node, replica);
}

/** Checks whether a replica may lack acknowledged writes, given the record of its shard. */
export function isOutOfSync(
  node: Pick<NodeMeta, 'address' | 'sync'>,
  replica: Reported,
  master: Reported,
): boolean {
  if (isUnmanaged(replica) || isUnmanaged(master)) return replica?.hasSynced === false;
  return getReplicaState(node.sync, node.address) !== 'in-sync' || !isRecordedRun(node, replica);
}

function isRecordedRun(
  { address, sync }: Pick<NodeMeta, 'address' | 'sync'>,
  replica: Reported,
): boolean {
  const runId = getReplicaRunId(sync, address);
  return (replica?.runId ?? runId) === runId;
}

/** Checks for a server whose proxy uses no leases. */
export function isUnmanaged(server: Reported): boolean {
  return server === null || server?.mode === 'unmanaged';
}
