// A slot is blocked while its commands have to wait for a new routing table, for example during a handover.

import type { KeyPlacement } from '@undermoon/slots';
import type { Compression } from '../protocol/compressed-arguments.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';

/** The routing state of a port. All fields are updated together, between two reads. */
export interface Routes {
  /**
   * True if clients see a single Redis server rather than a cluster: they are never redirected, and keys may span
   * slots.
   */
  readonly isStandalone: boolean;
  /** Assigns each slot to a backend, or to another proxy that clients are redirected to. */
  table: RoutingTable;
  /** Gives the slot of each key, by the table's prefix rules. */
  placement: KeyPlacement;
  /** The routing table's slot array, or a copy of it in which some slots are marked as blocked. */
  slots: Int16Array;
  /** `null` if values are not compressed. */
  compression: Compression | null;
  /** The connections to each backend, indexed as in the routing table. Such an index is a target. */
  groups: readonly BackendGroup[];
  /** The routing table without replicas, for commands that need a master. Same as `table` except in READONLY mode. */
  owners: RoutingTable;
  /** The servers for keyless commands: the masters, or the replicas if there are no masters. */
  servers: readonly BackendGroup[];
  /** For each slot, the proxies that serve the reader port from a replica. Empty without such routes. */
  readerGroups: readonly (readonly BackendGroup[] | undefined)[];
  /** The port whose clients see only part of this proxy as their node, or `null` if the node is the entire proxy. */
  ownPort: PortKind | null;
}

/** Checks whether the cluster has one of the replicated modes of durability. */
export function isReplicated({ table }: Routes): boolean {
  return table.config.durability !== 'async';
}

/** Checks whether the setting `local_reads` applies. */
export function usesLocalReads(routes: Routes): boolean {
  return routes.table.config.localReads && isReplicated(routes);
}

/** Checks whether reads have backend connections of their own. See `dispatch/admit-command.ts`. */
export function hasReadQueue(routes: Routes): boolean {
  return isReplicated(routes);
}

/** Checks whether all servers of this node replicate other proxies' masters. */
export function isReplicaNode({ isStandalone, owners, servers }: Routes): boolean {
  return !isStandalone && owners.localNodes.length === 0 && servers.length > 0;
}

/** Checks whether clients see this node as a replica of the slot. */
export function isReplicatedHere(routes: Routes, slot: number): boolean {
  return isReplicaNode(routes) && (routes.table.replicas?.slots[slot] ?? -1) >= 0;
}

/**
 * Checks whether a client sees this proxy as one of a cluster's nodes. With active redirection, the proxy forwards commands instead of
 * replying MOVED, so the cluster port has standalone routes. Its clients still count as cluster clients, because both
 * kinds share that address.
 */
export function isInCluster(client: {
  readonly context: Routes;
  readonly session: { readonly port: PortKind };
}): boolean {
  return !client.context.isStandalone || client.session.port !== 'standalone';
}

/** Checks whether a client is told that cluster mode is on, and may therefore use CLUSTER, READONLY and ASKING. */
export function seesClusterMode(client: {
  readonly context: Routes;
  readonly session: { readonly port: PortKind; readonly listener: PortKind };
}): boolean {
  return isInCluster(client) || client.session.listener === 'single-node';
}
