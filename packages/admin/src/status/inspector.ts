import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import {
  findBackendInfo,
  getAddressHost,
  parseRedisSettingProblems,
  type BackendInfo,
  type NodeAddress,
  type NodeMeta,
  type ProxyMeta,
} from '@undermoon/cluster-meta';

import { createClusterAccess, type ClusterAccess } from '../cluster-access.ts';
import { hasMigrations } from '../migrations/slot-ownership.ts';
import { fetchMigrationProgress } from '../migrations/migration-progress.ts';
import { NodeProbe, type NodeAccess } from '../node-probe.ts';
import { withBrokerRelay } from './broker-relay.ts';
import { numberShards } from './shards.ts';
import { getOwnedSlots, countTaggedSlots, getNodeMigrations, formatSlots } from '../slot-ranges.ts';
import {
  hasSaveError,
  isMemoryFull,
  isOutOfSync,
  isUnmanaged,
  parseReplication,
  toReplication,
} from './server-info.ts';
import type { NodeStatus, ProxyStatus, Snapshot } from './snapshot.ts';

/** Takes repeated snapshots over persistent connections. Call `close` when done. */
export class Inspector {
  readonly #broker: BrokerClient;
  readonly #access: ClusterAccess;
  readonly #allowsIndirect: boolean;
  readonly #probes = new Map<NodeAddress, NodeProbe>();

  /** With `allowsIndirect`, a Redis server for which there is no password is described by its proxy's report. */
  constructor(
    broker: BrokerClient,
    access: ClusterAccess = createClusterAccess(),
    options: { readonly allowsIndirect?: boolean } = {},
  ) {
    this.#allowsIndirect = options.allowsIndirect === true && access.servers.credentials === null;
    this.#broker = broker;
    this.#access = access;
  }

  /**
   * A server that does not reply is reported in the snapshot.
   * @throws BrokerClientError if the broker cannot be queried
   */
  async snapshot(): Promise<Snapshot> {
    const broker = this.#broker;
    const [clusters, addresses, failed, reported, drained, failovers, unreadiness] =
      await Promise.all([
        broker.clusterNames(),
        broker.proxyAddresses(),
        broker.failedProxies(),
        broker.failures(),
        orElse([], broker.drainedProxies()),
        orElse({ blocked: [], massFailures: [], differences: [] }, broker.failovers()),
        orElse(null, broker.unreadiness()),
      ]);
    const marks = {
      failed: new Set(failed),
      reported: new Set(reported),
      drained: new Set(drained),
    };
    const metas = await Promise.all(
      addresses.toSorted(byText).map((address) => broker.proxy(address)),
    );
    const known = metas.filter((meta) => meta !== null);
    const shards = numberAllShards(known);
    const proxies = await Promise.all(known.map((meta) => this.#inspectProxy(meta, marks, shards)));
    // Fetched last, so that a concurrent change cannot make a proxy appear to be ahead of the broker.
    const epoch = await broker.epoch();
    return { epoch, unreadiness, clusters: clusters.toSorted(byText), proxies, ...failovers };
  }

  /** Closes all connections to proxies and Redis servers. */
  close(): void {
    for (const probe of this.#probes.values()) probe.close();
    this.#probes.clear();
  }

  async #inspectProxy(meta: ProxyMeta, marks: Marks, shards: Shards): Promise<ProxyStatus> {
    const { replicaAddress } = meta;
    const probe = this.#getProbe(meta.address, this.#access.proxies);
    const isMoving = hasMigrations(meta.nodes);
    const [epoch, info, own, server, isReplicaAddressUp, nodes, progress] = await Promise.all([
      probe.queryInteger('UMCTL', 'GETEPOCH'),
      probe.queryFields('CLUSTER', 'INFO'),
      probe.queryFields('INFO', 'undermoon'),
      probe.queryFields('INFO', 'server'),
      replicaAddress === null
        ? null
        : this.#getProbe(replicaAddress, {
            ...this.#access.proxies,
            credentials: null,
          }).isReachable(),
      Promise.all(meta.nodes.map((node) => this.#inspectNode(node, shards))),
      isMoving ? fetchMigrationProgress(probe) : [],
    ]);
    const seenMs = Number(own?.get('coordinator_seen_ms') ?? -1);
    const settingProblems = own === null ? [] : parseRedisSettingProblems(own);
    return {
      address: meta.address,
      host: getAddressHost(meta.address),
      zone: null,
      version: null,
      clientCount: null,
      replicaAddress,
      isReplicaAddressUp,
      cluster: meta.clusterName,
      desiredEpoch: meta.epoch,
      epoch,
      coveredSlots: info === null ? null : Number(info.get('cluster_slots_assigned') ?? 0),
      coordinatorSeenMs: seenMs < 0 ? null : seenMs,
      requiresAuth: probe.requiresAuth,
      tlsProblem: probe.tlsProblem,
      certificateExpiresAt: Number(server?.get('tls_certificate_expires_at') ?? 0) || null,
      isFailed: marks.failed.has(meta.address),
      isReported: marks.reported.has(meta.address),
      isDrained: marks.drained.has(meta.address),
      nodes,
      progress,
      ...(settingProblems.length === 0 ? {} : { settingProblems }),
    };
  }

  async #inspectNode(node: NodeMeta, shards: Shards): Promise<NodeStatus> {
    const probe = this.#getProbe(node.address, this.#access.servers);
    const [replication, saving, memory, { own, ...shard }] = await Promise.all([
      probe.queryFields('INFO', 'replication'),
      probe.queryFields('INFO', 'persistence'),
      probe.queryFields('INFO', 'memory'),
      this.#inspectShard(node),
    ]);
    const owned = getOwnedSlots(node.slots);
    // In a cluster with passwords, a firewall or the server's TLS settings often keep us out before any login.
    const isShutOut =
      replication === null &&
      own?.status?.downForMs === 0 &&
      this.#getProbe(node.proxyAddress, this.#access.proxies).isProtected;
    const isIndirect = this.#allowsIndirect && (probe.requiresAuth || isShutOut);
    const report = isIndirect ? (own?.status ?? null) : null;
    const peer = node.peers[0]?.nodeAddress ?? null;
    return {
      address: node.address,
      role: node.role,
      peer,
      shard: shards.get(node.address) ?? null,
      slots: formatSlots(owned),
      slotCount: countTaggedSlots(owned),
      migrations: getNodeMigrations(node.slots),
      requiresAuth: probe.requiresAuth && report === null,
      isIndirect: report !== null,
      tlsProblem: report === null ? probe.tlsProblem : null,
      hasSaveError: hasSaveError(saving),
      isFull: isMemoryFull(memory),
      replication: report === null ? parseReplication(replication) : toReplication(report, peer),
      memoryBytes: null,
      maxMemoryBytes: null,
      keyCount: null,
      lagBytes: null,
      ...shard,
    };
  }

  async #inspectShard(
    node: NodeMeta,
  ): Promise<
    Pick<NodeStatus, 'isOutOfSync' | 'hasDataLoss' | 'mode'> & { readonly own: BackendInfo | null }
  > {
    const [peer] = node.peers;
    if (peer === undefined)
      return { own: null, isOutOfSync: false, hasDataLoss: false, mode: null };
    const isReplica = node.role === 'replica';
    const [own, master] = await Promise.all([
      this.#fetchBackend(node.address, node.proxyAddress),
      isReplica ? this.#fetchBackend(peer.nodeAddress, peer.proxyAddress) : null,
    ]);
    return {
      own,
      isOutOfSync: isReplica && isOutOfSync(node.sync, own, master),
      hasDataLoss: own?.status?.hasDataLoss ?? false,
      mode: isUnmanaged(own) ? 'unmanaged' : (own?.status?.mode ?? null),
    };
  }

  /** Returns `null` if the proxy does not respond or does not know the server. */
  async #fetchBackend(server: NodeAddress, proxy: NodeAddress): Promise<BackendInfo | null> {
    const probe = this.#getProbe(proxy, this.#access.proxies);
    return findBackendInfo(await probe.queryRaw('UMCTL', 'INFOREPL'), server);
  }

  #getProbe(address: NodeAddress, access: NodeAccess): NodeProbe {
    const cached = this.#probes.get(address);
    if (cached !== undefined) return cached;
    const probe = new NodeProbe(address, access);
    this.#probes.set(address, probe);
    return probe;
  }
}

/** Takes a single snapshot, with the help of the broker and the proxies if passwords are missing. */
export async function takeSnapshot(broker: BrokerClient, access: ClusterAccess): Promise<Snapshot> {
  const proxies = withBrokerRelay(access.proxies, broker);
  const inspector = new Inspector(broker, { ...access, proxies }, { allowsIndirect: true });
  try {
    return await inspector.snapshot();
  } finally {
    inspector.close();
  }
}

type Shards = ReadonlyMap<NodeAddress, number>;

function numberAllShards(metas: readonly ProxyMeta[]): Shards {
  const clusters = new Map<string, NodeMeta[]>();
  for (const { clusterName, nodes } of metas) {
    if (clusterName === null) continue;
    clusters.set(clusterName, [...(clusters.get(clusterName) ?? []), ...nodes]);
  }
  return new Map([...clusters.values()].flatMap((nodes) => [...numberShards(nodes)]));
}

interface Marks {
  readonly failed: ReadonlySet<NodeAddress>;
  readonly reported: ReadonlySet<NodeAddress>;
  readonly drained: ReadonlySet<NodeAddress>;
}

/** Returns the fallback if the request fails because an older broker does not have the route. */
export async function orElse<T>(fallback: T, request: Promise<T>): Promise<T> {
  try {
    return await request;
  } catch (error) {
    const isUnknown =
      error instanceof BrokerClientError &&
      (error.code === 'ROUTE_NOT_FOUND' || error.code === 'METHOD_NOT_ALLOWED');
    if (isUnknown) return fallback;
    throw error;
  }
}

function byText(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true });
}
