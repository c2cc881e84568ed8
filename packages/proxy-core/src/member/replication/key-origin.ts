// Decides whether a server must be emptied before it takes up an assignment. Keys from an earlier use must not reappear
// in another cluster or shard, but a server that returns to its own shard may have the only copy of the data. These
// functions tell the two apart from the sequence of assignments. `DataGuard` performs the reset.
//
// `sync` is the broker's record of the shard. By that record, a server is `untracked` until a master has reported, and
// `out-of-sync` if it is a replica that may not be promoted, or a master with only such replicas.

import {
  type ClusterName,
  type Epoch,
  type NodeAddress,
  type SetCluster,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { getServerState, hasChangedShard, type NodeAssignment } from './replication.ts';

/** The cluster that a server's keys belong to, as observed by its proxy. */
export interface KeyOrigin {
  /** `null` if the cluster is unknown. */
  readonly cluster: ClusterName | null;
  /** For a free server, the shard that it was last in, if known. */
  readonly shard?: number | undefined;
  /** For a free server, the ID of `cluster`, if known. */
  readonly clusterId?: string | undefined;
  /** True if the keys are left over from an earlier use of the server and must be deleted before it is used again. */
  readonly mustEmpty: boolean;
  /**
   * With `mustEmpty`, true for a replica that may come from restored metadata as well as be a new one. Its keys may
   * be the shard's only copy until its master has issued credentials.
   */
  readonly mayBeOwn?: boolean;
  /**
   * Set while it is undecided whether a master keeps its keys: it has rejoined its former cluster, may be new, or was
   * promoted with `mayBeOwn`. The value is the last epoch in which it cannot have taken slots. `resolveOrigin` decides
   * by the master's slots, and sets this to `null`.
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
 * Returns the origin of a server's keys when its proxy has just started. They are presumed to be its own, unless its
 * shard has been recreated, or has no record and turns out to have no slots. `epoch` is that of the first metadata.
 */
export function getInitialOrigin(first: NodeAssignment, epoch: Epoch): KeyOrigin {
  const isManagedMaster =
    first.role === 'master' && first.leaseMs !== null && first.shard !== undefined;
  const mayBeNew = isManagedMaster && getServerState(first) === 'untracked';
  return {
    cluster: first.clusterName,
    mustEmpty: isRecreatedMaster(first),
    freeUntil: mayBeNew ? epoch : null,
  };
}

/**
 * Updates the key origin when a server's role changes. A server is reset if it joins another cluster, another
 * shard as a replica, or its cluster as a new master (see `resolveOrigin`), and if a shard is recreated on it.
 * `cluster` changes only once that is done. `lastEpoch` is the epoch of
 * the previous metadata.
 */
export function updateOrigin(
  before: KeyOrigin,
  from: NodeAssignment,
  to: NodeAssignment,
  lastEpoch: Epoch,
): KeyOrigin {
  const { cluster } = before;
  const shard = from.shard ?? before.shard;
  const clusterId = from.clusterId ?? before.clusterId;
  if (to.clusterName === null)
    return { cluster, clusterId, shard, mustEmpty: false, freeUntil: null };
  // Each recreation starts a new term, so repeated metadata does not empty the server twice.
  if (isRecreatedMaster(to) && from.sync?.term !== to.sync?.term)
    return { cluster, mustEmpty: true, freeUntil: null };
  const isMaster = to.role === 'master';
  const kept = { cluster: to.clusterName, mustEmpty: false, freeUntil: null };
  const [state, { version }] = [getServerState(to), to.sync ?? UNTRACKED];
  // If the broker's record vouches for the server, the keys are the shard's own, even if this proxy has not seen the
  // server in that shard. That happens when the broker's metadata is restored from a backup.
  const isRecorded = state !== 'untracked' && state !== 'out-of-sync';
  // A cluster can be deleted and created again under the same name. Only its ID shows that the keys are from the
  // deleted cluster, so that the server must be treated like one that comes from another cluster.
  const isNameReused =
    to.sync?.isNew === true &&
    before.clusterId &&
    to.clusterId &&
    before.clusterId !== to.clusterId;
  if (to.clusterName === cluster && !isNameReused) {
    // The server stays in the cluster of its keys, or returns to it.
    const [wasFree, isMoved] = [from.clusterName === null, hasChangedShard(from, to)];
    if (isMaster) {
      // Let the slots decide. `version`, the epoch of the record's last change, stands for that of the promotion.
      if (wasFree || (isMoved && state === 'untracked')) return { ...kept, freeUntil: lastEpoch };
      return before.mayBeOwn === true ? { ...kept, freeUntil: version } : before;
    }
    // A shard ID that is unknown on either side counts as the same shard.
    const isOtherShard = wasFree ? (shard ?? to.shard) !== (to.shard ?? shard) : isMoved;
    if (isOtherShard && !isRecorded) return { ...kept, mustEmpty: true, mayBeOwn: true };
    return before.mustEmpty ? before : kept;
  }
  // From here on, the server is joining another cluster. It may never have been seen free, because a coordinator can
  // skip that push. Only for roles without a lease, such as those set by hand, does a direct change mean a rename.
  if (to.leaseMs === null && from.clusterName !== null && !before.mustEmpty) return kept;
  const foreign = { cluster, mustEmpty: true, freeUntil: null };
  if (cluster !== null) return foreign;
  // The proxy has restarted, and does not remember whose keys they are.
  if (isRecorded) return kept;
  // A reset that was already certain for this cluster remains due.
  if (before.mustEmpty && before.mayBeOwn !== true && from.clusterName === to.clusterName)
    return foreign;
  // An unmanaged replica needs no reset, because its full sync replaces the keys.
  if (!isMaster && to.leaseMs === null) return kept;
  if (state === 'untracked') return foreign;
  if (!isMaster) return { ...foreign, mayBeOwn: true };
  // If the shard has slots, an administrator has forced this promotion and thereby chosen these keys.
  return before.mayBeOwn === true ? { ...kept, freeUntil: version } : kept;
}

/** Checks whether a shard has been recreated on this server, so that any keys it has are outdated. */
function isRecreatedMaster({ role, sync }: NodeAssignment): boolean {
  return role === 'master' && sync?.isRecreated === true;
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
