// Derives the shards from the proxies' reports, newest first. The first report that names a server decides its shard.
// An older report can confirm that shard, and so add the slots and migrations that only its proxy knows. One that
// contradicts a newer report is from a proxy that was replaced or removed while it was down, and is ignored.

import {
  EPOCH_ZERO,
  type ClusterName,
  type Epoch,
  type MigrationTask,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import { findProxyCluster, type StoreState } from '../state/model.ts';
import type { ReportedRoles, ReportedServer, RoleReport } from '../state/reported-roles.ts';

/** A Redis server and its proxy, which may be unreachable or not registered. */
export interface NamedServer {
  readonly address: NodeAddress;
  readonly proxy: NodeAddress;
}

/** A shard according to the newest metadata of its proxies. */
export interface ReportedShard {
  readonly cluster: ClusterName;
  /** The epoch and the server of the report that it is based on. */
  readonly epoch: Epoch;
  readonly reporter: NamedServer;
  readonly master: NamedServer;
  /** `undefined` if none of its proxies has received the ID. */
  id: number | undefined;
  /** The master comes first. */
  readonly servers: NamedServer[];
  /** The slots that the master serves, or `null` if its proxy has not reported them. */
  slots: SlotRanges | null;
  /** The migrations that its proxies know of, including those of their other shards. */
  readonly moves: Set<readonly MigrationTask[]>;
}

/** What the proxies report about all clusters. */
export interface ReportedLayout {
  readonly shards: readonly ReportedShard[];
  /** The cluster of each proxy that has a server in a shard, or that is a member with only free servers. */
  readonly members: ReadonlyMap<NodeAddress, ClusterName>;
}

/** Checks whether a proxy has newer metadata than the broker, which means that the broker's is stale or lost. */
export function isAhead(state: StoreState, { proxy, metadata, isNew }: RoleReport): boolean {
  if (metadata === null || metadata.epoch === EPOCH_ZERO) return false;
  const brokerEpoch = findProxyCluster(state, proxy)?.epoch ?? state.globalEpoch;
  if (metadata.epoch > brokerEpoch) return true;
  if (metadata.cluster === null) return false;
  const claimed = state.clusters.get(metadata.cluster)?.epoch ?? null;
  return claimed === null ? isNew : metadata.epoch > claimed;
}

/** Merges the reports. Each server is in at most one shard, and each proxy in at most one cluster. */
export function findReportedLayout(
  state: StoreState,
  reports: readonly RoleReport[],
): ReportedLayout {
  const merger = new ReportMerger(state);
  const newestFirst = reports
    .flatMap(({ proxy, metadata }) =>
      metadata && metadata.epoch > EPOCH_ZERO ? [{ proxy, metadata }] : [],
    )
    .toSorted((left, right) => right.metadata.epoch - left.metadata.epoch);
  for (const { proxy, metadata } of newestFirst) merger.add(proxy, metadata);
  return { shards: merger.shards, members: merger.members };
}

export function getServerKey({ address, proxy }: NamedServer): string {
  return `${address}@${proxy}`;
}

class ReportMerger {
  readonly shards: ReportedShard[] = [];
  readonly members = new Map<NodeAddress, ClusterName>();
  readonly #state: StoreState;
  readonly #shardByServer = new Map<string, ReportedShard>();
  /** The proxies whose reports have been merged. They have said which shard each of their servers is in. */
  readonly #merged = new Map<NodeAddress, ReportedRoles>();

  constructor(state: StoreState) {
    this.#state = state;
  }

  add(proxy: NodeAddress, metadata: ReportedRoles): void {
    const { cluster, servers } = metadata;
    if (cluster !== null && (this.members.get(proxy) ?? cluster) === cluster) {
      if (servers.every(isUnused)) this.members.set(proxy, cluster);
      for (const server of servers) {
        if (!isUnused(server)) this.#addServer(proxy, server, { ...metadata, cluster });
      }
    }
    this.#merged.set(proxy, metadata);
  }

  #addServer(
    proxy: NodeAddress,
    { node, role, peers, shard: id, slots }: ReportedServer,
    { cluster, epoch, moves }: ReportedRoles & { readonly cluster: ClusterName },
  ): void {
    const own = { address: node, proxy };
    const others = peers.map((peer) => ({ address: peer.nodeAddress, proxy: peer.proxyAddress }));
    const named = role === 'master' ? [own, ...others] : [...others.slice(0, 1), own];
    const [master = own] = named;
    const [known] = [own, ...others].flatMap(
      (each) => this.#shardByServer.get(getServerKey(each)) ?? [],
    );
    const shard = known ?? {
      cluster,
      epoch,
      reporter: own,
      master,
      id,
      servers: [],
      slots: null,
      moves: new Set(),
    };
    if (known === undefined) {
      const kept = named.filter((each) => each === master || !this.#isFree(each, cluster));
      if (!kept.every((each) => this.#isAvailable(each, cluster))) return;
      this.shards.push(shard);
      for (const each of kept) this.#join(shard, each);
    } else if (!this.#confirm(known, own, named, { cluster, epoch, id })) return;
    shard.id ??= id;
    shard.moves.add(moves);
    if (getServerKey(shard.master) !== getServerKey(own)) return;
    shard.slots = slots;
    // Only a master knows the order of its replicas.
    const getRank = (server: NamedServer): number => {
      const index = named.findIndex((each) => each.proxy === server.proxy);
      return index === -1 ? named.length : index;
    };
    if (role === 'master') shard.servers.sort((left, right) => getRank(left) - getRank(right));
  }

  /** Checks whether a report describes a known shard. If so, it may add replicas, since a replica names only its master. */
  #confirm(
    shard: ReportedShard,
    own: NamedServer,
    named: readonly NamedServer[],
    { cluster, epoch, id }: Pick<ReportedShard, 'cluster' | 'epoch' | 'id'>,
  ): boolean {
    const isIn = (server: NamedServer): boolean =>
      this.#shardByServer.get(getServerKey(server)) === shard;
    const isSame =
      id !== undefined && shard.id !== undefined
        ? id === shard.id
        : named.filter(isIn).length > 1 || !isIn(own);
    if (shard.cluster !== cluster || !isSame) return false;
    // An older report may name a replica that has been replaced since. A chunk has no place for it.
    const mayGrow =
      shard.reporter !== shard.master &&
      !this.#merged.has(shard.master.proxy) &&
      (epoch === shard.epoch || this.#state.clusters.get(cluster)?.layout === 'shards');
    for (const server of mayGrow ? named : []) {
      const isNewProxy = shard.servers.every(({ proxy }) => proxy !== server.proxy);
      if (isNewProxy && this.#isAvailable(server, cluster)) this.#join(shard, server);
    }
    return isIn(own);
  }

  /** Checks whether a newer report has a server as a free one of the cluster, which means that it has left its shard. */
  #isFree({ address, proxy }: NamedServer, cluster: ClusterName): boolean {
    const newer = this.#merged.get(proxy);
    return (
      newer?.cluster === cluster &&
      newer.servers.some((each) => each.node === address && isUnused(each))
    );
  }

  #isAvailable(server: NamedServer, cluster: ClusterName): boolean {
    return (
      !this.#merged.has(server.proxy) &&
      !this.#shardByServer.has(getServerKey(server)) &&
      (this.members.get(server.proxy) ?? cluster) === cluster
    );
  }

  #join(shard: ReportedShard, server: NamedServer): void {
    shard.servers.push(server);
    this.#shardByServer.set(getServerKey(server), shard);
    this.members.set(server.proxy, shard.cluster);
  }
}

function isUnused({ shard, peers, slots }: ReportedServer): boolean {
  return shard === undefined && peers.length === 0 && (slots ?? []).length === 0;
}
