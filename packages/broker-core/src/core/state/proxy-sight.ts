import type { BackendInfo, NodeAddress } from '@undermoon/cluster-meta';

/** What a proxy says about one Redis server beside it. */
export interface ServerSight {
  readonly node: NodeAddress;
  /** The master that it should replicate; null: it should be a master itself. */
  readonly master: NodeAddress | null;
  /** Whether the proxy tells the other facts. One of undermoon 0.6.2 does not, and is believed. */
  readonly isTold: boolean;
  /** How long it has been out of reach; 0: it answers. */
  readonly missedMs: number;
  /**
   * For a replica: how long ago it surely had everything. Null: never since it follows this master, or since it was
   * last reached.
   */
  readonly copiedMs: number | null;
  /**
   * For a replica: how long ago the proxy of its master last answered. Null: that is not known, or somebody else knows
   * better.
   */
  readonly heardMs: number | null;
  /** How many keys it had when it was last seen; null: that is not known. */
  readonly keyCount: number | null;
  /** Whether it has the right role and is connected to its master. */
  readonly isFollowing: boolean;
  /** Whether it is a master that was restarted without its earlier data. */
  readonly hasLostMemory: boolean;
  /** Whether it is a restarted master whose replica has all of its data and more. */
  readonly isOutdone: boolean;
}

/** The answer of a proxy that was asked for one decision. */
export interface ProxySight {
  readonly proxy: NodeAddress;
  /** Null: it did not answer. */
  readonly servers: readonly ServerSight[] | null;
}

/** Extracts the fields that placement decisions use and that the command log stores. */
export function toServerSight({ nodeAddress, role, peers, status }: BackendInfo): ServerSight {
  return {
    node: nodeAddress,
    master: role === 'replica' ? (peers[0]?.nodeAddress ?? null) : null,
    isTold: status !== null,
    missedMs: status?.downForMs ?? 0,
    copiedMs: status?.lastInSyncAgoMs ?? null,
    heardMs: status?.lastContactAgoMs ?? null,
    keyCount: status?.keyCount ?? null,
    isFollowing: status === null || (status.state === 'ok' && status.link === 'connected'),
    hasLostMemory: status?.hasDataLoss ?? false,
    isOutdone: status?.isBehindReplica ?? false,
  };
}
