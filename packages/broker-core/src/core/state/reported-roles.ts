import type {
  ClusterName,
  DocumentUsers,
  Epoch,
  MigrationTask,
  NodeAddress,
  ReplPeer,
  Role,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';

/** A Redis server as described by the metadata of its proxy. */
export interface ReportedServer {
  readonly node: NodeAddress;
  readonly role: Role;
  /** See `BackendStatus.isManaged`. */
  readonly isManaged: boolean;
  /** The replicas of a master, or the master of a replica. */
  readonly peers: readonly ReplPeer[];
  /** The ID of its shard. Absent if it is in none, or if its proxy has not received the ID. */
  readonly shard?: number | undefined;
  /** The slots it serves, or `null` if the proxy runs undermoon 0.6.2 and does not report them. */
  readonly slots: SlotRanges | null;
}

/** The metadata that a proxy currently has. */
export interface ReportedRoles {
  /** 0 if the proxy has no metadata, for example after a restart. */
  readonly epoch: Epoch;
  readonly cluster: ClusterName | null;
  /** See `ClusterMeta.id`. Only a proxy with a server in a shard reports it. */
  readonly clusterId?: string | undefined;
  /** The cluster that it serves as a spare. */
  readonly assignedTo?: ClusterName | undefined;
  /** Migrations from or to the proxy's servers. */
  readonly moves: readonly MigrationTask[];
  readonly servers: readonly ReportedServer[];
  /** The cluster configuration as name and value pairs, or `null` if the proxy is too old to report it. */
  readonly config: readonly (readonly [name: string, value: string])[] | null;
  /** Absent if the proxy has received no users, and `redacted` if it has some but did not let the broker read them. */
  readonly users?: DocumentUsers;
}

/** The result of querying a proxy for its metadata. */
export interface RoleReport {
  readonly proxy: NodeAddress;
  /** The proxy's metadata, or `null` if it did not respond. */
  readonly metadata: ReportedRoles | null;
  /**
   * True if the proxy was newly registered, as happens after the broker lost its metadata. A cluster that only the
   * proxy knows is then considered lost rather than deleted.
   */
  readonly isNew: boolean;
}
