import type {
  ClusterName,
  Epoch,
  NodeAddress,
  ReplEntry,
  SetCluster,
} from '@undermoon/cluster-meta';

/** The cluster that a server's keys belong to, as observed by its proxy. */
export interface KeyOrigin {
  /** `null` if the cluster is unknown. */
  readonly cluster: ClusterName | null;
  /** True if the keys are left over from an earlier use of the server and must be deleted before it is used again. */
  readonly mustEmpty: boolean;
  /**
   * For a master that has rejoined its former cluster, the last epoch in which it was free. Its slots then show
   * whether it was removed by mistake or has joined as a new node. `null` once that is resolved.
   */
  readonly freeUntil: Epoch | null;
}

/** The proxy's current routing metadata and replication epoch. */
export interface KnownMetadata {
  readonly metadata: { readonly epoch: Epoch; readonly meta: SetCluster | null };
  readonly replicationEpoch: Epoch;
}

/** A master's relation to slots. See `getMasterUse`. */
export type MasterUse = 'owner' | 'new' | 'unknown';

/**
 * Updates the key origin when a server's role changes. Keys are deleted only if a free server becomes a master in
 * another cluster, or a new master in its former one (see `resolveOrigin`). `lastEpoch` is the epoch of the
 * previous metadata.
 */
export function updateOrigin(
  before: KeyOrigin,
  from: ReplEntry,
  to: ReplEntry,
  lastEpoch: Epoch,
): KeyOrigin {
  const { cluster } = before;
  const isMaster = to.clusterName !== null && to.role === 'master';
  if (to.clusterName === null) return { cluster, mustEmpty: false, freeUntil: null };
  if (from.clusterName === null && isMaster) {
    // A new shard is untracked. One that a master has already reported for comes from restored metadata, and its
    // keys are the shard's own although the proxy, which has restarted since, does not remember that.
    const isRestored = cluster === null && (to.sync?.state ?? 'untracked') !== 'untracked';
    if (isRestored) return { cluster: to.clusterName, mustEmpty: false, freeUntil: null };
    const isOther = to.clusterName !== cluster;
    return { cluster, mustEmpty: isOther, freeUntil: isOther ? null : lastEpoch };
  }
  if (isMaster && to.clusterName === from.clusterName) return before;
  return { cluster: to.clusterName, mustEmpty: false, freeUntil: null };
}

/** Resolves the origin of a rejoined master once its slots are known. */
export function resolveOrigin(before: KeyOrigin, use: MasterUse): KeyOrigin {
  if (before.freeUntil === null || use === 'unknown') return before;
  return { ...before, mustEmpty: use === 'new', freeUntil: null };
}

/**
 * Classifies a master by its slots.
 * @returns `owner` if it owns slots or may have taken some that the metadata still assigns to their source, `new`
 * if it only has imports that began after `freeUntil`, or `unknown` if the routing table is older than the roles.
 */
export function getMasterUse(
  { metadata: { epoch, meta }, replicationEpoch }: KnownMetadata,
  master: NodeAddress,
  freeUntil: Epoch,
): MasterUse {
  if (epoch < replicationEpoch) return 'unknown';
  const own = (meta?.local ?? []).filter(({ address }) => address === master);
  const isNew = own.every(({ slots }) =>
    slots.every(({ tag }) => tag.kind === 'importing' && tag.meta.epoch > freeUntil),
  );
  return isNew ? 'new' : 'owner';
}
