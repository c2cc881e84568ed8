// Ranks the servers of an upstream shard by the freshness of their data.
import { listReplicationIds, type NodeAddress, parseHistory } from '@undermoon/cluster-meta';

/** A connected replica that lacks what its master had this long ago ranks behind the master. */
export const LAG_MAX_MS = 5000;

/** The replication state of a server. Only `isServing` is updated while it cannot serve reads. */
export interface ReplicationState {
  /** False if the server is unreachable, is loading its data or refuses stale reads. */
  readonly isServing: boolean;
  /** True for a replica that is connected to its master. */
  readonly isConnected: boolean;
  /** The current replication ID, and the previous one if there is one. A replica has those of its master. */
  readonly replicationIds: readonly string[];
  readonly offset: number;
}

/** What is known about a master. */
export interface MasterState extends ReplicationState {
  /** Its offset `LAG_MAX_MS` ago, or 0 if that is unknown. */
  readonly earlierOffset: number;
}

/** Parses the fields of INFO replication. */
export function parseReplicationState(info: ReadonlyMap<string, string>): ReplicationState {
  const history = parseHistory(info);
  return {
    isServing: true,
    isConnected: info.get('master_link_status') === 'up',
    replicationIds: listReplicationIds(history),
    offset: history?.offset ?? 0,
  };
}

/**
 * Returns the replicas with the freshest data. In order, those are: the replicas that keep up with the master; none,
 * if the master can serve reads; and the replicas that got furthest in its replication stream.
 */
export function findFreshestReplicas(
  master: MasterState | undefined,
  replicas: ReadonlyMap<NodeAddress, ReplicationState>,
): readonly NodeAddress[] {
  if (master === undefined) return [];
  const serving = [...replicas].filter(([, { isServing }]) => isServing);
  const [id] = master.replicationIds;
  if (master.isServing) {
    const keepsUp = ({ isConnected, replicationIds, offset }: ReplicationState): boolean =>
      isConnected && replicationIds[0] === id && offset >= master.earlierOffset;
    return serving.filter(([, state]) => keepsUp(state)).map(([address]) => address);
  }
  // The master cannot serve. Prefer replicas of its current history, then those of its previous one. If its ID is
  // unknown, take any that has data: a replica that has restarted without data has an ID of its own, and no offset.
  const tiers: readonly ((state: ReplicationState) => boolean)[] = [
    ({ replicationIds }) => id !== undefined && replicationIds.includes(id),
    ({ replicationIds }) => replicationIds.some((each) => master.replicationIds.includes(each)),
    ({ offset }) => id === undefined && offset > 1,
  ];
  const related =
    tiers
      .map((isInTier) => serving.filter(([, state]) => isInTier(state)))
      .find((tier) => tier.length > 0) ?? [];
  const highest = Math.max(...related.map(([, { offset }]) => offset));
  return related.filter(([, { offset }]) => offset === highest).map(([address]) => address);
}
