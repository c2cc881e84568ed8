import type { TaggedSlots } from './migration.ts';
import type { NodeAddress } from './node-address.ts';
import type { ShardSync, WitnessedMaster } from './shard-sync.ts';

/** The replication role of a Redis server. */
export type Role = 'master' | 'replica';

/** The highest shard ID. The lowest is 1. */
export const SHARD_ID_MAX = 999_999_999;

/** A replica of a master, or the master of a replica. */
export interface ReplPeer {
  readonly nodeAddress: NodeAddress;
  readonly proxyAddress: NodeAddress;
}

/** One Redis server behind a proxy. Replicas own no slots. */
export interface NodeMeta {
  readonly address: NodeAddress;
  readonly proxyAddress: NodeAddress;
  readonly slots: readonly TaggedSlots[];
  readonly role: Role;
  /** The replicas of a master in order of preference, or the master of a replica. */
  readonly peers: readonly ReplPeer[];
  /** The permanent ID of its shard. Absent for a server that is in none, and from a broker of undermoon 0.6.2. */
  readonly shard?: number | undefined;
  /** True for a master that is not the preferred one of its shard, as after a failover. That is then its first peer. */
  readonly isDisplaced?: boolean | undefined;
  /** The record of this node's shard, the same for master and replica. Absent means `UNTRACKED`. */
  readonly sync?: ShardSync | undefined;
  /** For a server that is in no shard, the masters whose witness it is. */
  readonly witnessed?: readonly WitnessedMaster[] | undefined;
}

/** Checks whether a node is the master of a shard. A server that is in no shard has the role `master` too. */
export function isShardMaster({ role, shard, peers, slots }: NodeMeta): boolean {
  return role === 'master' && (shard !== undefined || peers.length > 0 || slots.length > 0);
}

/** Parses a shard ID from a number or from decimal text. Returns `null` if it is invalid. */
export function parseShardId(value: unknown): number | null {
  const id = typeof value === 'string' && /^\d{1,9}$/.test(value) ? Number(value) : value;
  return typeof id === 'number' && Number.isInteger(id) && id >= 1 && id <= SHARD_ID_MAX
    ? id
    : null;
}
