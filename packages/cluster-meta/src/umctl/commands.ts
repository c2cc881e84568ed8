import type { ClusterConfig } from '../cluster-config.ts';
import type { ListedMember, ListedReplica } from '../cluster.ts';
import type { ClusterName } from '../cluster-name.ts';
import type { Epoch } from '../epoch.ts';
import type { TaggedSlots } from '../migration.ts';
import type { NodeAddress } from '../node-address.ts';
import type { ReplPeer, Role } from '../node.ts';
import type { ShardSync, WitnessedMaster } from '../shard-sync.ts';
import type { UserSet } from '../users.ts';

/** The slots of one address: a local Redis, or another proxy. */
export interface AddressSlots {
  readonly address: NodeAddress;
  readonly slots: readonly TaggedSlots[];
}

/** `UMCTL SETCLUSTER v2`: the complete routing metadata of one proxy. */
export interface SetCluster {
  readonly epoch: Epoch;
  /** Accept even if the epoch is not higher than the proxy's. */
  readonly force: boolean;
  /**
   * The intended proxy. Omitted if its Redis servers have the same host, which already identifies it. Coordinators
   * of undermoon 0.6.2 never send it.
   */
  readonly recipient?: NodeAddress | undefined;
  /** See `SetRepl`. */
  readonly bootId?: string | undefined;
  /** `null` if the proxy is not in a cluster. */
  readonly clusterName: ClusterName | null;
  /** The local masters of this proxy. */
  readonly local: readonly AddressSlots[];
  /** Other proxies. */
  readonly peers: readonly AddressSlots[];
  /** The addresses to advertise as replicas, or `null` if the command has no REPLICA section. */
  readonly replicas: readonly ListedReplica[] | null;
  /** The zones and states of the proxies. They must not be sent to a proxy of undermoon 0.6.2. */
  readonly members?: readonly ListedMember[] | undefined;
  /** The ACL users. Without them, a proxy keeps those it has. They must not be sent to a proxy of undermoon 0.6.2. */
  readonly users?: UserSet | undefined;
  readonly config: ClusterConfig;
  /** Describes CONFIG fields that have no effect, if any. Set only by the parser. */
  readonly configWarning: string | null;
}

/** The desired role of one local Redis server. */
export interface ReplEntry {
  readonly role: Role;
  /** `null` for a server that is in no shard, which is a standalone master. Its proxy may still be in a cluster. */
  readonly clusterName: ClusterName | null;
  /** See `ClusterMeta.id`. It is the same for all servers in shards, and is sent only with `leaseMs`. */
  readonly clusterId?: string | undefined;
  readonly nodeAddress: NodeAddress;
  readonly peers: readonly ReplPeer[];
  /** The permanent ID of the server's shard. Absent if it is in none, or if the sender did not say. */
  readonly shard?: number | undefined;
  /** The record of the server's shard. Present if and only if the command has `leaseMs`. */
  readonly sync?: ShardSync | undefined;
  /** For a server that is in no shard, the masters whose witness it is. */
  readonly witnessed?: readonly WitnessedMaster[] | undefined;
}

/** `UMCTL SETREPL`: the desired roles of all local Redis servers of a proxy. */
export interface SetRepl {
  readonly epoch: Epoch;
  readonly force: boolean;
  /** See `SetCluster`. */
  readonly recipient?: NodeAddress | undefined;
  /**
   * The proxy process that may accept the command. A coordinator names a process only after it has read the metadata
   * from the broker since that process started, so a restarted proxy never goes back to older metadata.
   */
  readonly bootId?: string | undefined;
  /** The lease duration. If absent, masters serve without a lease, as in undermoon 0.6.2. */
  readonly leaseMs?: number | undefined;
  readonly entries: readonly ReplEntry[];
}
