import type { NodeAddress } from '@undermoon/cluster-meta';
import { WITNESS_PREFIX } from '@undermoon/migration';
import { latin1KeySlot } from '@undermoon/slots';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { TopicKind } from '../../session/subscriptions.ts';

/** The properties of a subscriber that determine which servers it receives messages from. */
export interface Listener {
  /** True on the standalone port, where the cluster appears as one Redis server. */
  readonly isStandalone: boolean;
  /** True for another proxy, which gets the messages of other servers from their own proxies. */
  readonly isPeerLink: boolean;
}

/** Checks whether a channel carries keyspace notifications. */
export function isKeyspaceChannel(name: string): boolean {
  return name.startsWith('__keyspace@') || name.startsWith('__keyevent@');
}

/** Returns the key of a keyspace notification, or `null` if it is about one of the servers' other databases. */
export function getEventKey(channel: string, payload: string, database = 0): string | null {
  const keyspace = `__keyspace@${database}__:`;
  if (channel.startsWith(keyspace)) return channel.slice(keyspace.length);
  return channel.startsWith(`__keyevent@${database}__:`) ? payload : null;
}

/**
 * Checks whether the key of a keyspace notification is one that `server` serves. Servers also emit events for the
 * records of a slot migration, and for keys that are served elsewhere.
 */
export function isServedKey(
  key: string,
  server: NodeAddress,
  { slots, localNodes }: Pick<RoutingTable, 'slots' | 'localNodes'>,
): boolean {
  return localNodes[slots[latin1KeySlot(key)] ?? -1] === server && !key.startsWith(WITNESS_PREFIX);
}

/**
 * Checks whether a subscription needs messages from every server in the cluster, rather than only the local ones.
 * As in Redis Cluster, keyspace notifications are node-local, except on the standalone port.
 */
export function isClusterWide(kind: TopicKind, name: string, listener: Listener): boolean {
  if (kind === 'shard' || listener.isPeerLink) return false;
  return listener.isStandalone || !isKeyspaceChannel(name);
}
