import type { NodeAddress } from '@undermoon/cluster-meta';
import { latin1KeySlot } from '@undermoon/slots';
import { WITNESS_PREFIX } from '../../node/migration/task-record.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { TopicKind } from '../../session/subscriptions.ts';

const KEYSPACE = '__keyspace@0__:';
const KEYEVENT = '__keyevent@0__:';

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

/**
 * Checks whether a keyspace notification concerns a client key that `server` serves. Servers also emit events for
 * the proxies' internal keys and, during a slot migration, for keys that are served elsewhere.
 */
export function isAboutServedKey(
  { channel, text }: { readonly channel: string; readonly text: string },
  server: NodeAddress,
  { slots, localNodes }: Pick<RoutingTable, 'slots' | 'localNodes'>,
): boolean {
  const isKeyspace = channel.startsWith(KEYSPACE);
  if (!isKeyspace && !channel.startsWith(KEYEVENT)) return false;
  const key = isKeyspace ? channel.slice(KEYSPACE.length) : text;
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
