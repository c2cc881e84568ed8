/** An ACL user of a cluster. */
export interface ClusterUser {
  readonly name: string;
  /** The canonical text that `ACL LIST` prints after the name. It contains password hashes, never passwords. */
  readonly rules: string;
  /** Maximum number of connections per proxy, or 0 for no limit. */
  readonly maxConnections: number;
  /** Maximum number of commands per second and proxy, or 0 for no limit. */
  readonly maxCommandsPerSecond: number;
}

/** The ACL users of a cluster. Without a user named `default`, the proxies derive that user from their `password`. */
export interface UserSet {
  /** Increases with every change. A proxy's request takes effect only if it names the current version. */
  readonly version: number;
  /** The IDs of the last few requests that were applied. They are how a proxy recognizes the broker's confirmation. */
  readonly requestIds: readonly string[];
  /** Sorted by name. */
  readonly users: readonly ClusterUser[];
}
