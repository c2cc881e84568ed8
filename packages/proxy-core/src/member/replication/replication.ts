// The assigned and the observed role of a local Redis server, and how they compare. Terms used in this folder:
//
// - Free: the server is in no cluster.
// - Managed: the roles came with a lease duration. Those from a coordinator of undermoon 0.6.2 are unmanaged.
// - Record: the broker's `ShardSync`, which names the master's process and the replicas that may be promoted.
// - Term: the time from one promotion or reset of a shard to the next, identified by the epoch at which it began.
// - Process, or run: one lifetime of a Redis server, identified by its `run_id`.
// - Partner: the proxy of another server of the same shard.
// - Permit: until when the data path may use a server as a master. See `Permit`.
// - Yield: a master stops serving at the request of its successor. See takeover.ts.

import {
  type BackendStatus,
  type Durability,
  getAddressHost,
  getAddressPort,
  getReplicaState,
  getSyncState,
  type NodeAddress,
  type ReplEntry,
  type ReplPeer,
  type ServerHealth,
  type ServerState,
  type SyncState,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { ObservedRole, ReplicaLink, ObservedReplica } from '../../stats/observed-role.ts';
import type { LocalServer } from '../../stats/proxy-role.ts';

export type { ObservedRole, ReplicaLink };

/** What the metadata says about a local server. */
export interface NodeAssignment extends ReplEntry {
  /** The lease duration, or `null` if the roles are unmanaged. */
  readonly leaseMs: number | null;
  /** `null` until the first routing metadata has arrived. */
  readonly durability: Durability | null;
  /**
   * The cluster's `failover_max_loss`: the span of writes that a failover may lose. 0 until routing metadata arrives.
   */
  readonly maxLossMs: number;
  /** The longest lease that this proxy has granted as a witness, that is, to a master that has no replicas. */
  readonly witnessLeaseMs?: number | undefined;
}

/** The cached figures about a server that only monitoring needs. */
export type ServerLoad = Pick<
  ServerState,
  'lagMs' | 'usage' | 'reason' | 'existingData' | 'failedSyncCount' | 'fullSync' | 'directChanges'
>;

/** A local server with its desired role and its last observed role. */
export interface ReplicationStatus
  extends BackendStatus, LocalServer, Pick<ServerHealth, 'problem'> {}

/** The command needed to bring a server into its desired role. */
export type RoleChange =
  | { readonly kind: 'promote' }
  | { readonly kind: 'follow'; readonly host: string; readonly port: number };

/** The result of comparing a server's observed role with its desired role. */
export type ReplicationHealth =
  | 'ok'
  | 'unreachable'
  | 'unknown'
  | 'wrong-role'
  | 'wrong-master'
  /** The replica follows the right master, but is disconnected or still syncing. */
  | 'link-down'
  /** The metadata makes the server a replica without naming its master. */
  | 'no-master-named'
  /**
   * The master restarted without its replica's data. `getHealth` never returns this, because ROLE does not reveal
   * it.
   */
  | 'data-loss'
  /** The server may still have the data of an earlier use. `getHealth` never returns this either. */
  | 'not-reset'
  /** The replica could skip writes of its master. See `KvrocksGuard`; `getHealth` never returns this. */
  | 'unsafe-replication';

export const NOT_OBSERVED: ObservedRole = { kind: 'unknown', reason: 'not checked yet' };

export function parseRoleReply(reply: RespValue): ObservedRole {
  const items = getReplyItems(reply);
  const [kind, second, third, link, offset] = items;
  const kindText = getReplyText(kind);
  if (kindText === 'master') {
    const followers = third?.type === 'array' ? third.items.map(parseReplica) : [];
    // A slot transfer also replicates from the server. It reports no listening port and is not a replica.
    const replicas = followers.filter(({ port }) => port > 0);
    return { kind: 'master', offset: numberAt(second), replicas };
  }
  if (kindText === 'slave' || kindText === 'replica') {
    return {
      kind: 'replica',
      masterHost: getReplyText(second) ?? '',
      masterPort: numberAt(third),
      link: parseLink(getReplyText(link)),
      offset: numberAt(offset),
    };
  }
  return { kind: 'unknown', reason: 'ROLE named neither a master nor a replica' };
}

function parseReplica(reply: RespValue): ObservedReplica {
  const [host, port, offset] = getReplyItems(reply);
  return { host: getReplyText(host) ?? '', port: numberAt(port), offset: numberAt(offset) };
}

/** Returns -1 if the value is missing or not an integer. */
function numberAt(value: RespValue | undefined): number {
  const number = Number(getReplyText(value) ?? -1);
  return Number.isSafeInteger(number) ? number : -1;
}

const LINKS: readonly ReplicaLink[] = ['connected', 'connect', 'connecting', 'sync', 'handshake'];

/** An unknown state from a future Redis version counts as not connected. */
function parseLink(text: string | null): ReplicaLink {
  return LINKS.find((link) => link === text) ?? 'none';
}

/** Checks whether a server belongs to a shard. Roles of undermoon 0.6.2 have no shard IDs, but always name a peer. */
export function isInShard({ shard, peers }: ReplEntry): boolean {
  return shard !== undefined || peers.length > 0;
}

/** Lists the addresses of the servers that an entry names. For a master, these are its replicas. */
export function listPeerServers({ peers }: ReplEntry): readonly NodeAddress[] {
  return peers.map(({ nodeAddress }) => nodeAddress);
}

/**
 * Checks whether a server has gone straight from one shard to another, because the push that freed it was skipped. A
 * new ID alone proves nothing: a restored broker may number the same shards differently.
 */
export function hasChangedShard(from: ReplEntry, to: ReplEntry): boolean {
  if (from.shard === undefined || to.shard === undefined || from.shard === to.shard) return false;
  const before = listPeerServers(from);
  return !listPeerServers(to).some((peer) => before.includes(peer));
}

/** Returns what the shard's record says about a server: the shard's state for a master, and its own for a replica. */
export function getServerState({ role, nodeAddress, sync }: ReplEntry): SyncState {
  return role === 'master' ? getSyncState(sync) : getReplicaState(sync, nodeAddress);
}

/** Returns the master that a replica must follow. As in undermoon 0.6, that is its first peer. */
export function getMaster(desired: ReplEntry): ReplPeer | null {
  return desired.role === 'replica' ? (desired.peers[0] ?? null) : null;
}

/**
 * Returns the change that brings a server into its desired role, or `null` if it needs none. If the server does not
 * report its role, the command is sent every time; it is idempotent.
 */
export function getRoleChange(desired: ReplEntry, observed: ObservedRole): RoleChange | null {
  const health = getHealth(desired, observed);
  if (health !== 'unknown' && health !== 'wrong-role' && health !== 'wrong-master') return null;
  if (desired.role === 'master') return { kind: 'promote' };
  const master = getMaster(desired);
  if (master === null) return null;
  return {
    kind: 'follow',
    host: getAddressHost(master.nodeAddress),
    port: getAddressPort(master.nodeAddress),
  };
}

/** Lists the proxies of these servers' peers. */
export function listPartners(entries: readonly ReplEntry[]): readonly NodeAddress[] {
  const proxies = entries.flatMap(({ peers }) => peers.map(({ proxyAddress }) => proxyAddress));
  return [...new Set(proxies)];
}

export function getHealth(desired: ReplEntry, observed: ObservedRole): ReplicationHealth {
  if (observed.kind === 'unreachable') return 'unreachable';
  const master = getMaster(desired);
  if (desired.role === 'replica' && master === null) return 'no-master-named';
  if (observed.kind === 'unknown') return 'unknown';
  if (observed.kind !== desired.role) return 'wrong-role';
  if (observed.kind === 'master' || master === null) return 'ok';
  if (!isFollowing(observed, master.nodeAddress)) return 'wrong-master';
  return observed.link === 'connected' ? 'ok' : 'link-down';
}

function isFollowing(
  observed: Extract<ObservedRole, { kind: 'replica' }>,
  address: NodeAddress,
): boolean {
  return (
    observed.masterHost === getAddressHost(address) &&
    observed.masterPort === getAddressPort(address)
  );
}

/** Builds the command for a role change. Servers without REPLICAOF get SLAVEOF. */
export function buildRoleCommand(
  change: RoleChange,
  command: 'REPLICAOF' | 'SLAVEOF',
): readonly string[] {
  return change.kind === 'promote'
    ? [command, 'NO', 'ONE']
    : [command, change.host, String(change.port)];
}
