import type { SlotRanges } from '@undermoon/slots';
import type { ClusterConfig } from './cluster-config.ts';
import type { ClusterName } from './cluster-name.ts';
import type { Epoch } from './epoch.ts';
import type { TaggedSlots } from './migration.ts';
import type { NodeAddress } from './node-address.ts';
import type { NodeMeta } from './node.ts';
import type { DocumentUsers } from './users.ts';

/** The metadata of a cluster. It lists all servers of its proxies, proxy by proxy, including those in no shard. */
export interface ClusterMeta {
  readonly name: ClusterName;
  /** Distinguishes it from other clusters of that name. Absent if it was created by node count, as in undermoon 0.6.2. */
  readonly id?: string | undefined;
  readonly epoch: Epoch;
  /** Absent for a cluster of chunks, whose proxies are replaced as a whole. */
  readonly layout?: 'shards' | undefined;
  readonly nodes: readonly NodeMeta[];
  /** The addresses advertised to clients as replicas. */
  readonly replicas: readonly ListedReplica[];
  /** The proxies registered with a replica address. Only these receive `replicas`. */
  readonly replicaAddresses: readonly ReplicaAddress[];
  /** The proxies that have a zone or a state. Absent if there are none. */
  readonly members?: readonly ListedMember[] | undefined;
  readonly config: ClusterConfig;
  readonly users?: DocumentUsers;
}

/** What clients are told about a proxy, apart from its slots and replicas. */
export interface ListedMember {
  readonly address: NodeAddress;
  readonly zone?: string | undefined;
  /** `standby` if it has only replicas, `drained` if clients should also leave it, and `failed` if it is down. */
  readonly state?: (typeof MEMBER_STATES)[number] | undefined;
}

/** The second address of a proxy, under which it is advertised as a replica. */
export interface ReplicaAddress {
  readonly proxyAddress: NodeAddress;
  readonly replicaAddress: NodeAddress;
}

/** Another proxy of the cluster and the slots of all its masters. */
export interface PeerMeta {
  readonly proxyAddress: NodeAddress;
  readonly slots: readonly TaggedSlots[];
}

/** An address advertised to clients as a replica of a proxy. It can be listed for several shards and proxies. */
export interface ListedReplica {
  /** The proxy with the masters. */
  readonly master: NodeAddress;
  /** The replica address of the proxy with the replicas. */
  readonly address: NodeAddress;
  /** The server behind `address` and the slots that it replicates. If absent, `address` has all slots of `master`. */
  readonly shard?: { readonly server: NodeAddress; readonly slots: SlotRanges } | undefined;
}

/**
 * The metadata of one proxy. For a cluster member, `epoch` is the cluster's epoch. A free proxy has no cluster,
 * peers or config, only masters without slots, and the broker's global epoch.
 */
export interface ProxyMeta {
  readonly address: NodeAddress;
  /** `null` if the proxy was registered without a replica address. */
  readonly replicaAddress: NodeAddress | null;
  /** The cluster that a spare serves. Absent for a member or an unassigned spare. */
  readonly assignedTo?: ClusterName | undefined;
  readonly clusterName: ClusterName | null;
  /** See `ClusterMeta.id`. */
  readonly clusterId?: string | undefined;
  readonly epoch: Epoch;
  readonly nodes: readonly NodeMeta[];
  readonly peers: readonly PeerMeta[];
  /** All replicas of the cluster, or `null` if the proxy was registered without a replica address. */
  readonly replicas: readonly ListedReplica[] | null;
  /** See `ClusterMeta`. */
  readonly members?: readonly ListedMember[] | undefined;
  readonly clusterConfig: ClusterConfig | null;
  readonly users?: DocumentUsers;
}

/** The values of `ListedMember.state`. */
export const MEMBER_STATES = ['standby', 'drained', 'failed'] as const;
