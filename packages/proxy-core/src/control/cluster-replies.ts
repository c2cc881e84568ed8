import type { Buffer } from 'node:buffer';
import type { ListedReplica, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import {
  renderClusterInfo,
  renderMetadata,
  renderNodes,
  renderShards,
  renderSlots,
  type RespProtocol,
} from './cluster-rendering.ts';
import {
  clusterViewOf,
  isFollowing,
  replicaLinksOf,
  slotOwnersOf,
  type ClusterView,
  nodeIdOf,
  shardIdOf,
  type Sha1Hex,
} from './cluster-view.ts';
import type { RoutingTable } from '../routing/routing-table.ts';

/**
 * Replies, or parts of them, that depend only on the metadata and the protocol. REPLICA NODES is CLUSTER NODES at the
 * replica port.
 */
export type RenderedReply = 'METADATA' | 'NODES' | 'REPLICA NODES' | 'SHARDS' | 'SLOTS';

export interface OwnAddresses {
  readonly address: NodeAddress;
  /** The address where clients find the proxy as a replica; null: it has none. */
  readonly replicaAddress: NodeAddress | null;
  readonly clientHost?: string | null | undefined;
}

/** The replies that were made from one version of the metadata so far. */
interface DrawnReplies {
  readonly table: RoutingTable;
  readonly links: readonly ListedReplica[];
  readonly rendered: Map<string, Buffer>;
  view: ClusterView | null;
}

/** The CLUSTER replies of one proxy. Each is made once for each version of the metadata and each protocol. */
export class ClusterReplies {
  readonly #self: NodeAddress;
  readonly #sha1Hex: Sha1Hex;
  readonly #clientHost: string | null | undefined;
  readonly #replicaAddress: NodeAddress | null;
  /** Which servers beside this proxy replicate whom. The metadata does not tell. */
  #links: readonly ListedReplica[] = [];
  #drawn: DrawnReplies | null = null;

  constructor({ address, replicaAddress, clientHost }: OwnAddresses, sha1Hex: Sha1Hex) {
    this.#self = address;
    this.#replicaAddress = replicaAddress;
    this.#clientHost = clientHost;
    this.#sha1Hex = sha1Hex;
  }

  /** Sets the roles of the servers beside this proxy. They tell which proxies hold copies. */
  setRoles(entries: readonly ReplEntry[]): void {
    this.#links = replicaLinksOf(entries, this.#self);
  }

  /** Returns a reply, which is made when it is first asked for. Its bytes are shared, so they must never be changed. */
  bytesOf(table: RoutingTable, kind: RenderedReply, protocol: RespProtocol): Buffer {
    const { rendered } = this.#drawnOf(table);
    const name = `${kind} ${protocol}`;
    const bytes = rendered.get(name) ?? this.#render(table, kind, protocol);
    rendered.set(name, bytes);
    return bytes;
  }

  viewOf(table: RoutingTable): ClusterView {
    const drawn = this.#drawnOf(table);
    const idOf = (address: NodeAddress): string => nodeIdOf(address, this.#sha1Hex);
    const [self, clientHost] = [this.#self, this.#clientHost];
    drawn.view ??= clusterViewOf({ table, links: drawn.links, self, clientHost, idOf });
    return drawn.view;
  }

  /** `downCount`: how many slots have an owner that is dead. */
  clusterInfo(table: RoutingTable, protocol: RespProtocol, downCount: number): Buffer {
    const links = this.#linksOf(table);
    return renderClusterInfo({ table, self: this.#self, links, downCount }, protocol);
  }

  coveredCount(table: RoutingTable): number {
    return slotOwnersOf(table, this.#self).coveredCount;
  }

  /**
   * The id of the node that a client has reached. The replica port is a node of its own while CLUSTER NODES lists it.
   */
  selfIdIn(table: RoutingTable, isReplicaPort = false): string {
    // Looking through the whole table is only needed for replies that list nodes.
    const self = isReplicaPort ? this.#reachedIn(table, true).self : this.#self;
    return nodeIdOf(self, this.#sha1Hex);
  }

  shardIdIn(table: RoutingTable, isReplicaPort = false): string {
    const { self, master } = this.#reachedIn(table, isReplicaPort);
    return shardIdOf(master ?? self, this.#sha1Hex);
  }

  /** The replies that were made from this table and the present roles. */
  #drawnOf(table: RoutingTable): DrawnReplies {
    const links = this.#linksOf(table);
    if (this.#drawn?.table !== table || this.#drawn.links !== links) {
      this.#drawn = { table, links, rendered: new Map(), view: null };
    }
    return this.#drawn;
  }

  #linksOf(table: RoutingTable): readonly ListedReplica[] {
    return table.listed ?? this.#links;
  }

  #reachedIn(
    table: RoutingTable,
    isReplicaPort: boolean,
  ): { readonly self: NodeAddress; readonly master: NodeAddress | null } {
    const owners = slotOwnersOf(table, this.#self);
    const links = this.#linksOf(table);
    const masterOf = (replica: NodeAddress): NodeAddress | null =>
      links.find((link) => link.address === replica && isFollowing(link, owners))?.master ?? null;
    const replica = this.#replicaAddress;
    if (isReplicaPort && replica !== null) {
      const master = masterOf(replica);
      if (master !== null) return { self: replica, master };
    }
    return { self: this.#self, master: masterOf(this.#self) };
  }

  #render(table: RoutingTable, kind: RenderedReply, protocol: RespProtocol): Buffer {
    switch (kind) {
      case 'METADATA':
        return renderMetadata(table);
      case 'NODES':
      case 'REPLICA NODES':
        return renderNodes(
          this.viewOf(table),
          protocol,
          this.selfIdIn(table, kind === 'REPLICA NODES'),
        );
      case 'SHARDS':
        return renderShards(this.viewOf(table), protocol);
      case 'SLOTS':
        return renderSlots(this.viewOf(table), protocol);
    }
  }
}
