/** An invariant. All of them are checked in every run. */
export type Rule =
  /** At no instant can two servers serve the same slot. */
  | 'single-master'
  /**
   * A master has every acknowledged write, unless a crash destroyed its last copy. With `async`, it may also lack
   * those of the last 2.5 leases, or under a broker lease those of `failover_max_loss` plus that lease. In every
   * mode, a replica stays lagging only while it has the writes that are older than `failover_max_loss`, and no
   * replica can be promoted that lacks a write of a replicated mode.
   */
  | 'durability'
  /** A transaction writes all of its keys once or none, nothing else writes a locked key, and every lock ends. */
  | 'atomicity'
  /** A shard is served again soon, as long as an in-sync or lagging replica, a coordinator and the broker reach each other. */
  | 'failover'
  /** A healthy shard survives the loss of as many hosts as it has replicas, or of one that degrades first. See tolerance.ts. */
  | 'tolerance'
  /** Once all faults have ended, the cluster becomes healthy and reaches its desired shape without an operator. */
  | 'self-healing'
  /** At the end, every server of every host is registered, and is a member of a cluster or a usable spare of the one that it left. */
  | 'convergence'
  /** A server that serves one cluster has no key of another, and a proxy changes its cluster only if an operator asks. */
  | 'isolation'
  /** Replicas are announced only at replica addresses, and never on a proxy that is announced as failed. */
  | 'addresses'
  /** Epochs and record versions only increase, and epochs increase whenever a document changes. */
  | 'epochs'
  /** Coordinators move no master back to a host that has just been failed over. */
  | 'calm';

export interface Violation {
  readonly rule: Rule;
  readonly message: string;
  readonly at: number;
}
