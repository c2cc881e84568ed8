// Clients see each proxy as a master node, and its replica port as a separate replica node. "Listed" means advertised
// to clients in these replies, which need not match the roles of the Redis servers behind a proxy.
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
  buildClusterView,
  findListedMasters,
  deriveReplicaLinks,
  findSlotOwners,
  type ClusterView,
  computeNodeId,
  computeShardId,
} from './cluster-view.ts';
import type { ReplicaSlots, RoutingTable } from '../routing/routing-table.ts';

/**
 * Replies, or parts of replies, that depend only on the metadata and the RESP version. REPLICA NODES is CLUSTER
 * NODES on the replica port.
 */
export type RenderedReply = 'METADATA' | 'NODES' | 'REPLICA NODES' | 'SHARDS' | 'SLOTS';

export interface OwnAddresses {
  /** The announced address of the cluster port. */
  readonly address: NodeAddress;
  /** The announced address of the replica port, or `null` if it is disabled. */
  readonly replicaAddress: NodeAddress | null;
  /** If set, the host that clients are given for every node, in place of the one in its address. */
  readonly clientHost?: string | null | undefined;
}

/** The replies rendered so far for one version of the metadata. */
interface ReplyCache {
  readonly table: RoutingTable;
  /** Which address is advertised as a replica of which proxy, and for which slots. */
  readonly links: readonly ListedReplica[];
  /** Maps the address of each replica in CLUSTER NODES to the proxy that is shown as its master. */
  readonly masters: ReadonlyMap<NodeAddress, NodeAddress>;
  /** The encoded replies by kind and RESP version, such as `SLOTS 2`. */
  readonly rendered: Map<string, Buffer>;
  /** The nodes and slot ranges that the replies describe. `null` until a reply needs them. */
  view: ClusterView | null;
}

/** Renders the CLUSTER replies of a proxy and caches them per metadata version and RESP version. */
export class ClusterReplies {
  readonly #self: NodeAddress;
  readonly #clientHost: string | null | undefined;
  readonly #replicaAddress: NodeAddress | null;
  /**
   * The roles of the local servers and the slots of the replicas among them, for routing tables that list no replicas.
   */
  #roles: readonly ReplEntry[] = [];
  #replicas: ReplicaSlots | null = null;
  /** `null` until the first reply, and after the roles or the replica slots have changed. */
  #cache: ReplyCache | null = null;

  constructor({ address, replicaAddress, clientHost }: OwnAddresses) {
    this.#self = address;
    this.#replicaAddress = replicaAddress;
    this.#clientHost = clientHost;
  }

  /** Sets the roles of the local servers, which determine the proxies that are listed as replicas. */
  setRoles(entries: readonly ReplEntry[]): void {
    this.#roles = entries;
    this.#cache = null;
  }

  setReplicaSlots(replicas: ReplicaSlots | null): void {
    if (replicas !== this.#replicas) this.#cache = null;
    this.#replicas = replicas;
  }

  /** Returns a reply, rendering it on first use. The buffer is shared and must not be modified. */
  getReply(table: RoutingTable, kind: RenderedReply, protocol: RespProtocol): Buffer {
    const { rendered } = this.#getCache(table);
    const name = `${kind} ${protocol}`;
    const bytes = rendered.get(name) ?? this.#render(table, kind, protocol);
    rendered.set(name, bytes);
    return bytes;
  }

  getView(table: RoutingTable): ClusterView {
    const cache = this.#getCache(table);
    const source = { table, links: cache.links, self: this.#self, clientHost: this.#clientHost };
    cache.view ??= buildClusterView({ ...source, idOf: computeNodeId });
    return cache.view;
  }

  /** Renders CLUSTER INFO. `downCount` is the number of slots whose owner is down. */
  clusterInfo(table: RoutingTable, protocol: RespProtocol, downCount: number): Buffer {
    const { links } = this.#getCache(table);
    return renderClusterInfo({ table, self: this.#self, links, downCount }, protocol);
  }

  /** Counts the slots that have an owner. */
  coveredCount(table: RoutingTable): number {
    return findSlotOwners(table, this.#self).coveredCount;
  }

  /**
   * Returns the ID of the node that a client is connected to. The replica port counts as a separate node while
   * CLUSTER NODES lists it.
   */
  getSelfId(table: RoutingTable, isReplicaPort = false): string {
    return computeNodeId(this.#resolveSelf(table, isReplicaPort).self);
  }

  getShardId(table: RoutingTable, isReplicaPort = false): string {
    const { self, master } = this.#resolveSelf(table, isReplicaPort);
    return computeShardId(master ?? self);
  }

  /**
   * Returns the proxy that CLUSTER NODES lists as the master of a client's node, or `null` if that node is a master.
   */
  getMaster(table: RoutingTable, isReplicaPort: boolean): NodeAddress | null {
    return this.#resolveSelf(table, isReplicaPort).master;
  }

  /** Returns the cache for this table and the current roles, discarding a stale one. */
  #getCache(table: RoutingTable): ReplyCache {
    if (this.#cache?.table !== table) {
      // `listed` is `null` if the metadata advertises no replicas.
      const links =
        table.listed ??
        deriveReplicaLinks(this.#roles, { ...table, replicas: this.#replicas }, this.#self);
      const masters = findListedMasters(table.listed ?? [], findSlotOwners(table, this.#self));
      this.#cache = { table, links, masters, rendered: new Map(), view: null };
    }
    return this.#cache;
  }

  /**
   * Returns the node that a client on this port sees itself connected to, and that node's master if it is a replica.
   */
  #resolveSelf(
    table: RoutingTable,
    isReplicaPort: boolean,
  ): { readonly self: NodeAddress; readonly master: NodeAddress | null } {
    const { masters } = this.#getCache(table);
    const replica = this.#replicaAddress;
    const self = isReplicaPort && replica !== null && masters.has(replica) ? replica : this.#self;
    return { self, master: masters.get(self) ?? null };
  }

  #render(table: RoutingTable, kind: RenderedReply, protocol: RespProtocol): Buffer {
    switch (kind) {
      case 'METADATA':
        return renderMetadata(table);
      case 'NODES':
      case 'REPLICA NODES':
        return renderNodes(
          this.getView(table),
          protocol,
          this.getSelfId(table, kind === 'REPLICA NODES'),
        );
      case 'SHARDS':
        return renderShards(this.getView(table), protocol);
      case 'SLOTS':
        return renderSlots(this.getView(table), protocol);
    }
  }
}
