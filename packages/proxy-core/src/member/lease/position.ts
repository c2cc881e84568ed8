import type { ReplicationPosition } from '@undermoon/cluster-meta';

export type Position = ReplicationPosition;

/** A master's replication position: `null` if it is down or not a master, `busy` if it did not reply in time. */
export type MasterPosition = Position | null | 'busy';
