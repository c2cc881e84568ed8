// Decides from which servers a subscriber gets messages, and which keyspace notifications are passed on to it.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getDatabaseSlot, toClientDatabase } from '@undermoon/slots/internal';
import { listMovingPrefixes, getKeyPlacement } from '@undermoon/cluster-meta';
import { KeyPlacement } from '@undermoon/slots';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { TopicKind } from '../../session/subscriptions.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { isServedDatabase, type ServedDatabases } from '../../protocol/served-databases.ts';

/** The properties of a subscriber that determine which servers it receives messages from. */
export interface SubscriberScope {
  /** True on the standalone port, where the cluster appears as one Redis server. */
  readonly isStandalone: boolean;
  /** True for another proxy, which gets the messages of other servers from their own proxies. */
  readonly isPeerLink: boolean;
}

/** Checks whether a channel carries keyspace notifications. */
export function isKeyspaceChannel(name: string): boolean {
  return name.startsWith('__keyspace@') || name.startsWith('__keyevent@');
}

/** A keyspace notification as a server publishes it, in latin1 strings. */
export interface KeyEvent {
  readonly channel: string;
  readonly payload: string;
  /** The stored key. */
  readonly key: string;
  /** The database number that clients use, which can differ from the server's number in `channel`. */
  readonly database: number;
}

const EVENT_CHANNEL = /^__key(space|event)@(0|[1-9]\d{0,8})__:/;

/** Parses a keyspace notification. Returns `null` if it is about a server database that clients cannot use. */
export function parseKeyEvent(
  channel: string,
  payload: string,
  options: ServedDatabases,
): KeyEvent | null {
  const [head, type, number] = EVENT_CHANNEL.exec(channel) ?? [];
  if (head === undefined) return null;
  const isUpstream = options.upstream !== null;
  if (isUpstream && !isServedDatabase(options, Number(number))) return null;
  const database = isUpstream ? Number(number) : toClientDatabase(Number(number));
  const key = type === 'space' ? channel.slice(head.length) : payload;
  return database === null ? null : { channel, payload, key, database };
}

/**
 * Checks whether the key of a keyspace notification is one that `server` serves. Servers also emit events for the
 * records of a slot migration, and for keys that are served elsewhere.
 */
export function isServedKey(
  { key, database }: KeyEvent,
  server: NodeAddress,
  { slots, localNodes, config }: Pick<RoutingTable, 'slots' | 'localNodes' | 'config'>,
): boolean {
  // Only database 0 is sharded by key. Every other database lives in one slot.
  const slot =
    database === 0 ? getKeyPlacement(config).getLatin1Slot(key) : getDatabaseSlot(database);
  // The old copies of keys that have moved to the slots of new prefix rules.
  if (database === 0 && config.prefixChange?.phase === 'deleting') {
    const moving = new KeyPlacement(listMovingPrefixes(config));
    if (moving.findPrefix(Buffer.from(key, 'latin1'), 0, key.length) !== null) return false;
  }
  // Migrations and transactions across shards use reserved keys among those of clients.
  return localNodes[slots[slot] ?? -1] === server && !key.startsWith(RESERVED_KEY_PREFIX);
}

/**
 * Checks whether a subscription needs messages from every server in the cluster, rather than only the local ones.
 * As in Redis Cluster, keyspace notifications are node-local, except on the standalone port.
 */
export function isClusterWide(kind: TopicKind, name: string, listener: SubscriberScope): boolean {
  if (kind === 'shard' || listener.isPeerLink) return false;
  return listener.isStandalone || !isKeyspaceChannel(name);
}
