import {
  type ClusterMeta,
  type ClusterName,
  type Epoch,
  type Heartbeat,
  type MigrationMeta,
  type MigrationTask,
  type NodeAddress,
  type NodeMeta,
  type ProxyMeta,
  type Role,
  type SyncRequest,
  type SyncState,
  type TaggedSlots,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import {
  DEFAULT_CLUSTER_CONFIG,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
} from '@undermoon/cluster-meta';

export function address(text: string): NodeAddress {
  const parsed = parseNodeAddress(text);
  if (parsed === null) throw new Error(`not an address: ${text}`);
  return parsed;
}

export function epoch(value: number): Epoch {
  const parsed = parseEpoch(value);
  if (parsed === null) throw new Error(`not an epoch: ${value}`);
  return parsed;
}

export function clusterName(text: string): ClusterName {
  const parsed = parseClusterName(text);
  if (parsed === null) throw new Error(`not a cluster name: ${text}`);
  return parsed;
}

/** The location of a chunk's masters: one per proxy, both on the first or the second proxy, or each on the other one. */
export type RolePosition = 'normal' | 'first' | 'second' | 'swapped';

export interface ChunkPlan {
  readonly proxies: readonly [NodeAddress, NodeAddress];
  readonly position: RolePosition;
  /** Slots of the two parts. */
  readonly parts: readonly [readonly TaggedSlots[], readonly TaggedSlots[]];
}

export function stable(start: number, end: number): TaggedSlots {
  return { ranges: [[start, end]], tag: { kind: 'none' } };
}

export function tagged(
  kind: 'migrating' | 'importing',
  range: readonly [number, number],
  meta: MigrationMeta,
): TaggedSlots {
  const slots = stable(range[0], range[1]);
  return { ...slots, tag: { kind, meta } };
}

/** Returns the two Redis servers of a proxy: same host, the proxy's port plus 1000 and 2000. */
export function getNodeAddresses(proxy: NodeAddress): readonly [NodeAddress, NodeAddress] {
  const colon = proxy.lastIndexOf(':');
  const port = Number(proxy.slice(colon + 1));
  const host = proxy.slice(0, colon);
  return [address(`${host}:${port + 1000}`), address(`${host}:${port + 2000}`)];
}

const PARTNER = [3, 2, 1, 0] as const;
const MASTERS = { normal: [0, 2], first: [0, 1], second: [3, 2], swapped: [3, 1] } as const;

export function createCluster(
  name: string,
  atEpoch: number,
  chunks: readonly ChunkPlan[],
): ClusterMeta {
  return {
    name: clusterName(name),
    epoch: epoch(atEpoch),
    nodes: chunks.flatMap(chunkNodes),
    replicas: [],
    replicaAddresses: [],
    config: DEFAULT_CLUSTER_CONFIG,
  };
}

export function freeProxy(proxy: NodeAddress, atEpoch: number): ProxyMeta {
  return {
    address: proxy,
    replicaAddress: null,
    clusterName: null,
    epoch: epoch(atEpoch),
    nodes: getNodeAddresses(proxy).map((node) => nodeMeta(node, proxy, 'master', [])),
    peers: [],
    replicas: null,
    clusterConfig: null,
  };
}

export function createHeartbeat(fields: Partial<Heartbeat> = {}): Heartbeat {
  return {
    bootId: 'boot-1',
    leaseEpoch: epoch(0),
    isTakingOver: false,
    requests: [],
    servers: [],
    ...fields,
  };
}

/** Creates the request of a proxy's first server to continue without its replica. */
export function createOutOfSyncRequest(proxy: NodeAddress): SyncRequest {
  return {
    id: `mark-out-of-sync-${proxy}`.replaceAll(/\W/g, '-'),
    proxy,
    master: getNodeAddresses(proxy)[0],
    version: epoch(0),
    masterRunId: null,
    inSync: [],
    brokerLeaseMs: 0,
  };
}

/** Gives each shard, which has one replica, a record in this state. */
export function withRecords(cluster: ClusterMeta, state: SyncState): ClusterMeta {
  const nodes = cluster.nodes.map((node) => {
    const replica = node.role === 'replica' ? node.address : node.peers[0]!.nodeAddress;
    const hasReplica = state !== 'out-of-sync' && state !== 'untracked';
    const sync = {
      ...UNTRACKED,
      isTracked: state !== 'untracked',
      requestId: state === 'promoting' ? null : 'request',
      inSync: hasReplica ? [{ node: replica, runId: 'run' }] : [],
      brokerLeaseMs: state === 'lagging' ? 3000 : 0,
    };
    return { ...node, sync };
  });
  return { ...cluster, nodes };
}

export function migrationTask(
  name: string,
  meta: MigrationMeta,
  range: readonly [number, number],
  kind: 'migrating' | 'importing' = 'migrating',
): MigrationTask {
  return { clusterName: clusterName(name), slots: tagged(kind, range, meta) };
}

function chunkNodes(chunk: ChunkPlan): readonly NodeMeta[] {
  const addresses = chunk.proxies.flatMap((proxy) => getNodeAddresses(proxy));
  const masters: readonly number[] = MASTERS[chunk.position];
  return addresses.map((node, index) => {
    const proxy = chunk.proxies[index < 2 ? 0 : 1];
    const partner = PARTNER[index]!;
    const role: Role = masters.includes(index) ? 'master' : 'replica';
    const slots = role === 'master' ? chunk.parts[masters.indexOf(index) as 0 | 1] : [];
    return {
      ...nodeMeta(node, proxy, role, slots),
      ...(role === 'master' && index % 2 === 1 && { isDisplaced: true }),
      peers: [
        { nodeAddress: addresses[partner]!, proxyAddress: chunk.proxies[partner < 2 ? 0 : 1] },
      ],
    };
  });
}

function nodeMeta(
  node: NodeAddress,
  proxy: NodeAddress,
  role: Role,
  slots: readonly TaggedSlots[],
): NodeMeta {
  return { address: node, proxyAddress: proxy, slots, role, peers: [] };
}
