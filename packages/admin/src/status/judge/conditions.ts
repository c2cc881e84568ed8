// Judges a single proxy or Redis server.
import { SLOT_COUNT } from '@undermoon/slots';

import { describeFullSync } from '../describe/full-sync.ts';
import {
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type Replication,
} from '../snapshot.ts';

/** A short summary of the health of a proxy. */
export type ProxyHealth =
  | 'ok'
  | 'unreachable'
  | 'failed'
  | 'drained'
  | 'behind'
  | 'unsupported version'
  | 'auth required'
  | 'TLS error'
  | 'out of files'
  | 'accepts no clients'
  | 'not serving'
  | 'Redis down'
  | 'Redis busy'
  | 'Redis loading'
  | 'Redis denies login'
  | 'Redis at maxclients'
  | 'replica port down'
  | 'disk write error'
  | 'memory full'
  | 'replica lagging'
  | 'replica out of sync';

/** Summarizes the health of a proxy and its Redis servers. */
export function getProxyHealth(proxy: ProxyStatus): ProxyHealth {
  const health = getCondition(proxy);
  return health === 'ok' && proxy.isDrained ? 'drained' : health;
}

/** Checks for a proxy that replies, but not with a report that this release can read. */
export function isUnsupported({ epoch, version }: ProxyStatus): boolean {
  return epoch !== null && version === null;
}

/** Checks whether a proxy could replace a failed one. */
export function isSpare(proxy: ProxyStatus): boolean {
  const { cluster, isReported, clientOutage } = proxy;
  return cluster === null && !isReported && !clientOutage && getProxyHealth(proxy) === 'ok';
}

/** Returns why a running server rejects all commands, or `null`. Loading is a normal part of a replica's full sync. */
export function findBlockingCondition(node: NodeStatus): 'busy' | 'loading' | 'denied' | null {
  if (node.condition === 'busy' || node.condition === 'denied') return node.condition;
  return node.condition === 'loading' && node.replication?.role !== 'replica' ? 'loading' : null;
}

function getCondition(proxy: ProxyStatus): ProxyHealth {
  if (proxy.isFailed) return 'failed';
  const outage = proxy.clientOutage?.phase === 'failing' ? proxy.clientOutage : null;
  if (outage !== null && !proxy.isReported)
    return outage.cause === 'files' ? 'out of files' : 'accepts no clients';
  if ([proxy, ...proxy.nodes].some(({ tlsProblem }) => tlsProblem !== null)) return 'TLS error';
  if (proxy.epoch === null) return proxy.requiresAuth ? 'auth required' : 'unreachable';
  if (proxy.cluster === null) return proxy.nodes.some(isUnresponsive) ? 'Redis down' : 'ok';
  if (isUnsupported(proxy)) return 'unsupported version';
  if (proxy.epoch < proxy.desiredEpoch) return 'behind';
  if (proxy.requiresAuth) return 'auth required';
  const nodes = proxy.nodes.filter((node) => !isUnused(node));
  const blocked = nodes.map(findBlockingCondition).find((condition) => condition !== null);
  if (blocked !== undefined)
    return blocked === 'denied' ? 'Redis denies login' : `Redis ${blocked}`;
  if (nodes.some(({ limitedBy }) => limitedBy === 'maxclients')) return 'Redis at maxclients';
  const lacksSlots = !proxy.isStandby && proxy.coveredSlots !== SLOT_COUNT;
  if (lacksSlots || nodes.some(isWaiting)) return 'not serving';
  if (nodes.some(isUnresponsive)) return 'Redis down';
  if (proxy.isReplicaAddressUp === false) return 'replica port down';
  if (nodes.some(({ requiresAuth }) => requiresAuth)) return 'auth required';
  const behind = nodes.filter((node) => !node.isIncoming && findReplicationProblem(node) !== null);
  if (behind.length > 0)
    return behind.every(({ lagging }) => lagging) ? 'replica lagging' : 'replica out of sync';
  if (nodes.some(({ hasSaveError }) => hasSaveError)) return 'disk write error';
  return nodes.some(rejectsWritesForMemory) ? 'memory full' : 'ok';
}

// Replicas ignore `maxmemory` for replicated writes.
function rejectsWritesForMemory({ role, isFull }: NodeStatus): boolean {
  return role === 'master' && isFull;
}

/** Checks for a master with slots that has no lease and may not serve solo. */
export function isWaiting({ mode, replication, slotCount }: NodeStatus): boolean {
  return mode === 'waiting' && replication?.role === 'master' && slotCount > 0;
}

/** Returns why a Redis server is not in its desired role with all keys of its shard, or `null`. */
export function findReplicationProblem(node: NodeStatus): string | null {
  const actual = node.replication;
  if (actual === null) return 'is unreachable';
  if (node.isStandby) return isFollowing(node, actual) ? null : 'does not follow its shard yet';
  const [master = null] = node.peers;
  if (node.fullSync) return describeFullSync(node.fullSync, master);
  if (actual.role !== node.role) return `is still a ${actual.role}, not a ${node.role}`;
  if (node.role === 'master') return null;
  if (actual.masterAddress !== master) {
    return `replicates from ${actual.masterAddress ?? 'no master'}, expected ${master ?? 'no master'}`;
  }
  if (node.lagging) return `is lagging behind ${master}`;
  if (!actual.isLinkUp) return `is not yet in sync with ${master}`;
  return node.isOutOfSync
    ? `is out of sync with ${master} and cannot be promoted until it has caught up`
    : null;
}

/**
 * Any server of a standby's shard can be the one that replicates from the standby's process. Normally it is the future
 * master, which keeps its data while that process is stopped.
 */
function isFollowing({ role }: NodeStatus, actual: Replication): boolean {
  return actual.role === 'replica' && (actual.isLinkUp || role === 'master');
}
