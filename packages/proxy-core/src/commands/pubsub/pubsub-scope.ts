import type { NodeAddress } from '@undermoon/cluster-meta';
import { slotOfName } from '@undermoon/slots';
import { WITNESS_PREFIX } from '../../node/migration/task-record.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { TopicKind } from '../../session/subscriptions.ts';

const KEYSPACE = '__keyspace@0__:';
const KEYEVENT = '__keyevent@0__:';

/** The facts about a subscriber that decide which servers it has to hear. */
export interface Listener {
  /** Whether it sees one Redis server, not a cluster. */
  readonly isPlain: boolean;
  /** Whether it is another proxy. It hears other servers from their own proxies. */
  readonly isPeerLink: boolean;
}

/** Whether these are channels on which a server tells what happens to its keys. */
export function isKeyspaceChannel(name: string): boolean {
  return name.startsWith('__keyspace@') || name.startsWith('__keyevent@');
}

/**
 * Whether a message on such a channel is about a key that clients have at this server. While slots move, servers also write, expire
 * and delete copies of keys that are served elsewhere, and the records of proxies.
 */
export function isAboutServedKey(
  { channel, text }: { readonly channel: string; readonly text: string },
  server: NodeAddress,
  { slots, localNodes }: Pick<RoutingTable, 'slots' | 'localNodes'>,
): boolean {
  const isKeyspace = channel.startsWith(KEYSPACE);
  if (!isKeyspace && !channel.startsWith(KEYEVENT)) return false;
  const key = isKeyspace ? channel.slice(KEYSPACE.length) : text;
  return localNodes[slots[slotOfName(key)] ?? -1] === server && !key.startsWith(WITNESS_PREFIX);
}

/**
 * Whether a subscription needs messages from all servers of the cluster, not only from those of this proxy. As in
 * Redis Cluster, each node only tells about its own keys; but a client that sees one server hears about all keys.
 */
export function isClusterWide(kind: TopicKind, name: string, listener: Listener): boolean {
  if (kind === 'shard' || listener.isPeerLink) return false;
  return listener.isPlain || !isKeyspaceChannel(name);
}
