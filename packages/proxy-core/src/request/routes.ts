import type { Compression } from '../protocol/compressed-arguments.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';

/** Where commands go. All of these fields change together, between two chunks of input. */
export interface Routes {
  /**
   * Whether clients see one Redis server, not a cluster. They are not redirected, and their keys may be in any slots.
   */
  readonly isPlain: boolean;
  table: RoutingTable;
  /** The slots of the routing table, or a copy in which some are held: see `SLOT_HELD`. */
  slots: Int16Array;
  /** Null: values are not compressed. */
  compression: Compression | null;
  /** The connections to each server, by its index in the routing table. */
  groups: readonly BackendGroup[];
  /**
   * The routing table without copies, for what only masters may do. It is the same as `table` except in READONLY
   * mode.
   */
  owners: RoutingTable;
  /** The servers for commands without keys: the masters, or the copies if there are no masters. */
  servers: readonly BackendGroup[];
  /** The port whose clients see only a part of this proxy as their node; null: the node is the whole proxy. */
  ownPort: PortKind | null;
}

/** Whether clients see a replica, because all servers are copies of other proxies' masters. */
export function isReplicaNode({ isPlain, owners, servers }: Routes): boolean {
  return !isPlain && owners.localNodes.length === 0 && servers.length > 0;
}

/** Whether clients see a replica with a copy of this slot. */
export function isCopiedHere(routes: Routes, slot: number): boolean {
  return isReplicaNode(routes) && (routes.table.replicas?.slots[slot] ?? -1) >= 0;
}

/**
 * Whether a client may ask about the cluster. With active redirection, clients of the cluster port may, although none
 * of their commands is redirected: cluster clients and others share one address.
 */
export function isInCluster(client: {
  readonly context: Routes;
  readonly session: { readonly port: PortKind };
}): boolean {
  return !client.context.isPlain || client.session.port !== 'plain';
}
