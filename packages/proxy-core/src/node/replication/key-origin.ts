import type {
  ClusterName,
  Epoch,
  NodeAddress,
  ReplEntry,
  SetCluster,
} from '@undermoon/cluster-meta';

/** To whom the keys of a server belong, as far as the proxy beside it has seen. */
export interface KeyOrigin {
  /** Null: the cluster is not known. */
  readonly cluster: ClusterName | null;
  /**
   * Whether the keys belong to an earlier use of the server, so that they have to be deleted before it is used again.
   */
  readonly mustEmpty: boolean;
  /**
   * If it is a master again of the cluster that it had left, the last epoch in which it was free. Its slots tell
   * whether it had left by mistake or has a new part there. Null: that is known.
   */
  readonly freeUntil: Epoch | null;
}

/** What the proxy was told about slots, and in which epoch about roles. */
export interface KnownMetadata {
  readonly metadata: { readonly epoch: Epoch; readonly meta: SetCluster | null };
  readonly replicationEpoch: Epoch;
}

/** What a master has to do with slots: see `masterUse`. */
export type MasterUse = 'owner' | 'new' | 'unknown';

/**
 * What happens to the keys of a server that gets another role. They are only deleted if the server was free and
 * becomes a master of another cluster, or one that is new to its old cluster: see `originIn`. `lastEpoch`: of the
 * metadata before.
 */
export function originAfter(
  before: KeyOrigin,
  from: ReplEntry,
  to: ReplEntry,
  lastEpoch: Epoch,
): KeyOrigin {
  const { cluster } = before;
  const isMaster = to.clusterName !== null && to.role === 'master';
  if (to.clusterName === null) return { cluster, mustEmpty: false, freeUntil: null };
  if (from.clusterName === null && isMaster) {
    const isOther = to.clusterName !== cluster;
    return { cluster, mustEmpty: isOther, freeUntil: isOther ? null : lastEpoch };
  }
  if (isMaster && to.clusterName === from.clusterName) return before;
  return { cluster: to.clusterName, mustEmpty: false, freeUntil: null };
}

/** The same once the slots are known. */
export function originIn(before: KeyOrigin, use: MasterUse): KeyOrigin {
  if (before.freeUntil === null || use === 'unknown') return before;
  return { ...before, mustEmpty: use === 'new', freeUntil: null };
}

/**
 * Whether a master owns slots, or may have taken some that the metadata still gives to their source. `new`: there are
 * none, because all that move to it began to do so after `freeUntil`. `unknown`: the table is older than the roles.
 */
export function masterUse(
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
