/** An invariant. All of them are checked in every run. */
export type Rule =
  /**
   * At no instant can two servers serve the same slot. There is no grace period, and a frozen process counts as
   * serving.
   */
  | 'single-master'
  /**
   * A master has every acknowledged write, unless a crash destroyed its last copy. With `async` it may also lack 2.5
   * leases of writes, or `failover_max_loss` plus one broker lease of those acknowledged under it. A replica stays
   * lagging only while it has all older writes, and none can be promoted that lacks a write of a replicated mode.
   */
  | 'durability'
  /**
   * A transaction across shards writes all of its keys once, or none: all if it was acknowledged, unless a power loss
   * has taken it, and none if it was turned away. Nothing else writes a locked key, the locks agree with the states of
   * their holds, the protocol logs no error, and no lock or record outlasts the faults.
   */
  | 'atomicity'
  /**
   * While an in-sync or lagging replica, the coordinators and the broker reach each other, the shard is served within
   * the failure timeout plus 6.8 s and two leases. A lagging replica adds a broker lease, and a frozen master or a
   * replica that is catching up three failure timeouts.
   */
  | 'failover'
  /**
   * A healthy shard is served within 8 s plus five leases after it loses as many hosts as it has replicas, together or
   * in turn, or one host that degrades first. It then acknowledges writes, unless it is a `replicated_strict` master
   * without a replica.
   */
  | 'tolerance'
  /**
   * Within two minutes after the last fault, every shard is served and in sync, every migration has ended, and the
   * cluster has the last shape that the broker accepted.
   */
  | 'self-healing'
  /**
   * At the end of a run, every server of every host is registered, and is a member of a cluster or a usable spare of
   * the cluster that it left, if any. No operator helps.
   */
  | 'convergence'
  /**
   * A server that serves one cluster has no key of another. A proxy joins another cluster only after a release, or
   * through a request by node count.
   */
  | 'isolation'
  /** Replicas are announced only at replica addresses, and never on a proxy that is announced as failed. */
  | 'addresses'
  /** Epochs and the versions of shard records only increase, and a document never changes without its epoch. */
  | 'epochs'
  /**
   * Coordinators move no master to a host within five replacement delays of its failover, unless it was undrained or
   * the broker was restored or its clock has jumped.
   */
  | 'calm';

export interface Violation {
  readonly rule: Rule;
  readonly message: string;
  readonly at: number;
}
