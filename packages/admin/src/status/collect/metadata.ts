import {
  BrokerClientError,
  type BrokerClient,
  type ControlPlane,
  type StoredCluster,
} from '@undermoon/broker-api/client';
import { isIdle, isRouteMissing, TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import {
  formatPrefixes,
  listMovingPrefixes,
  getReplicaState,
  type ClusterMeta,
  type ClusterName,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { findPlannedWork, HISTORY_MS, listDataLosses } from './history.ts';

import type { Deployment, ProxyStatus, ShapeInfo, Snapshot } from '../snapshot.ts';

/** What the broker has assigned to a proxy. */
export interface Assignment extends Pick<
  ProxyStatus,
  | 'address'
  | 'host'
  | 'zone'
  | 'replicaAddress'
  | 'cluster'
  | 'isStandby'
  | 'assignedTo'
  | 'desiredEpoch'
  | 'isDrained'
  | 'drainedUntil'
  | 'clientOutage'
  | 'damping'
> {
  readonly nodes: readonly NodeMeta[];
}

/** The clusters and the registered proxies. */
export interface Layout extends Pick<Snapshot, 'dataLosses' | 'plannedWork' | 'shapes'> {
  readonly epoch: number;
  readonly clusters: ReadonlyMap<ClusterName, ClusterMeta>;
  /** Sorted by address. */
  readonly proxies: readonly Assignment[];
}

/** What the broker knows about failures. It changes without a new epoch. */
export interface Failures extends Pick<
  Snapshot,
  | 'unreadiness'
  | 'blocked'
  | 'awaited'
  | 'massFailures'
  | 'differences'
  | 'backups'
  | 'roles'
  | 'controlPlane'
  | 'installation'
> {
  readonly failed: ReadonlySet<NodeAddress>;
  readonly reported: ReadonlySet<NodeAddress>;
}

/** Fetches the layout with two requests, plus one for each cluster that has changed since `previous`. */
export async function fetchLayout(
  broker: BrokerClient,
  previous: Layout | null = null,
): Promise<Layout> {
  const store = await broker.topology();
  // The timeline is read after the topology, so it has the events that led to this epoch.
  const query = { since: Date.now() - HISTORY_MS, limit: TIMELINE_EVENTS_MAX };
  const [timeline, ...documents] = await Promise.all([
    broker.events(query),
    ...[...store.clusters.values()].map(async ({ name, epoch }) => {
      const cached = previous?.clusters.get(name);
      return cached?.epoch === epoch ? cached : broker.cluster(name);
    }),
  ]);
  const collator = new Intl.Collator('en', { numeric: true });
  const clusters = documents
    .filter((cluster) => cluster !== null)
    .toSorted((a, b) => collator.compare(a.name, b.name));
  // Membership comes from the cluster documents, which may be newer than the topology.
  const members = new Map(
    clusters.flatMap((cluster) =>
      [...groupBy(cluster.nodes, (node) => node.proxyAddress)].map(
        ([address, nodes]) => [address, { cluster, nodes }] as const,
      ),
    ),
  );
  const proxies = [...store.proxies.values()].map((proxy): Assignment => {
    const { proxyAddress: address, host, zone, replicaAddress, isDrained, clientOutage } = proxy;
    const member = members.get(address);
    return {
      address,
      host,
      zone,
      replicaAddress,
      isDrained,
      ...(proxy.drainedUntil !== undefined && { drainedUntil: proxy.drainedUntil }),
      ...(clientOutage && clientOutage.phase !== 'over' && { clientOutage }),
      ...(proxy.damping && { damping: proxy.damping }),
      cluster: member?.cluster.name ?? null,
      ...(member?.cluster.config.role === 'standby' && { isStandby: true }),
      ...(proxy.assignedTo && !member && { assignedTo: proxy.assignedTo }),
      desiredEpoch: member?.cluster.epoch ?? store.globalEpoch,
      nodes: member?.nodes ?? proxy.nodeAddresses.map((node) => toFreeNode(node, address)),
    };
  });
  return {
    epoch: store.globalEpoch,
    clusters: new Map(clusters.map((cluster) => [cluster.name, cluster])),
    proxies: proxies.toSorted((a, b) => collator.compare(a.address, b.address)),
    shapes: [...store.clusters.values()].map(toShapeInfo),
    plannedWork: clusters.map(({ name }) => findPlannedWork(timeline.events, name)),
    dataLosses: clusters.flatMap((cluster) => listDataLosses(timeline.events, cluster)),
  };
}

function toFreeNode(address: NodeAddress, proxyAddress: NodeAddress): NodeMeta {
  return { address, proxyAddress, slots: [], role: 'master', peers: [] };
}

/** Fetches the failed and reported proxies, the blocked failovers, the backups and the broker's own state. */
export async function fetchFailures(broker: BrokerClient): Promise<Failures> {
  const [failed, reported, failovers, unreadiness, backups, roles, members] = await Promise.all([
    broker.failedProxies(),
    broker.failures(),
    broker.failovers(),
    broker.unreadiness(),
    broker.backups(),
    fetchRoles(broker),
    fetchMembers(broker),
  ]);
  return {
    failed: new Set(failed),
    reported: new Set(reported),
    unreadiness,
    backups,
    roles,
    ...members,
    ...failovers,
  };
}

/** An upgrade reads the status before the brokers have this route. They then have only primaries. */
async function fetchRoles(broker: BrokerClient): Promise<Failures['roles']> {
  try {
    return (await broker.call('clusterRoles')).roles;
  } catch (error) {
    if (error instanceof BrokerClientError && isRouteMissing(error.code)) return [];
    throw error;
  }
}

/** Fetches the control plane and the kind of installation. */
export async function fetchMembers(
  broker: BrokerClient,
): Promise<Pick<Failures, 'controlPlane' | 'installation'>> {
  const { controlPlane, installation } = await broker.call('members');
  return {
    controlPlane: controlPlane ? nameHosts(controlPlane, installation) : undefined,
    installation,
  };
}

/**
 * Moves the members of a Compose installation to the hosts that compose.yaml registers the proxies with. The broker goes
 * by addresses, of which each container has its own. The members of `host-a` are named `a`, `control-a` and `control-a:7799`.
 */
export function nameHosts(plane: ControlPlane, installation: string | undefined): ControlPlane {
  if (installation !== 'compose') return plane;
  const members = plane.members.map((member) => {
    const suffix = /(?:^|\bcontrol-)([a-z])(?::\d+)?$/.exec(member.name)?.[1];
    return suffix === undefined ? member : { ...member, host: `host-${suffix}` };
  });
  return { ...plane, members };
}

/** Fetches the `Deployment`. For this, the broker connects to every proxy of every cluster. */
export async function fetchDeployment(broker: BrokerClient): Promise<Deployment> {
  const [brokers, expiries, clusters] = await Promise.all([
    broker.runningBrokers(),
    broker.certificateExpiries(),
    broker.clusterNames(),
  ]);
  const users = await Promise.all(
    clusters.map(async (cluster) => {
      const status = await broker.userStatus(cluster).catch(ignoreDeletedCluster);
      return status === null ? [] : [{ cluster, status }];
    }),
  );
  return {
    brokers,
    certificates: [...expiries].map(([address, expiresAt]) => ({
      kind: 'broker',
      address,
      expiresAt,
    })),
    users: users.flat(),
  };
}

/** Returns `null` if a request failed because its cluster has just been deleted, and rethrows other errors. */
export function ignoreDeletedCluster(error: unknown): null {
  if (error instanceof BrokerClientError && error.code === 'CLUSTER_NOT_FOUND') return null;
  throw error;
}

/** Extracts the shape of a cluster from the broker's metadata. */
export function toShapeInfo(cluster: StoredCluster): ShapeInfo {
  const { name, layout, replicas, shards, plannedShards, config } = cluster;
  return {
    cluster: name,
    layout,
    replicas,
    isStrict: config.durability === 'replicated_strict',
    ...(config.durability === 'async' && { isAsync: true }),
    ...(config.prefixChange && { movingPrefixes: formatPrefixes(listMovingPrefixes(config)) }),
    plannedShardCount: plannedShards?.length ?? null,
    ...(layout === 'shards' && plannedShards === undefined && findLeftovers(cluster)),
    incomingServers: shards.flatMap(({ servers, master, sync }) => {
      const others = servers.flatMap(({ address }) => (address === master ? [] : address));
      const behind = others.filter((address) => getReplicaState(sync, address) !== 'in-sync');
      return others.length - behind.length >= replicas ? behind : [];
    }),
    displacedMasters: shards.flatMap(({ servers, master }) =>
      servers[0]?.address === master ? [] : master,
    ),
    ...(config.recreateLostShards && { witnesses: Object.fromEntries(listWitnesses(cluster)) }),
  };
}

function findLeftovers(cluster: StoredCluster): Pick<ShapeInfo, 'leftovers'> {
  const { shards, replicas } = cluster;
  const idleShards = shards.filter((shard) => isIdle(cluster, shard)).map(({ id }) => id);
  const oversizedShards = shards
    .filter(({ servers }) => servers.length > replicas + 1)
    .map(({ id }) => id);
  return idleShards.length + oversizedShards.length === 0
    ? {}
    : { leftovers: { idleShards, oversizedShards } };
}

function listWitnesses({ shards }: StoredCluster): (readonly [NodeAddress, NodeAddress])[] {
  return shards.flatMap(({ master, sync }) =>
    sync.witness && sync.isWitnessed ? [[master, sync.witness.node] as const] : [],
  );
}
