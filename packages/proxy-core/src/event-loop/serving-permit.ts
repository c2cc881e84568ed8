import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';

/**
 * Enforces the lease on the data path. The control plane writes the expiry time, and each event loop compares it
 * with the clock before writing to a local master and when reading a reply. A process that was suspended therefore
 * notices immediately that its lease has expired.
 */
export class ServingPermit {
  /** Local replicas. Their data may be stale anyway, so they can be read without a lease. */
  replicas: ReadonlySet<NodeAddress> = new Set();
  /** Masters that this proxy has released, each with the epoch from which it may be used again. */
  readonly #left = new Map<NodeAddress, Epoch>();
  readonly #until: Float64Array;
  readonly #clock: Clock;

  /**
   * @param until Two wall-clock times shared by all loops: the lease expiry (`Infinity` if no lease is needed), and
   * the time until which the replicas are expected to shut down. The wall clock is the same in every thread and
   * keeps running while the machine is suspended.
   */
  constructor(clock: Clock, until: Float64Array = new Float64Array([Infinity, 0])) {
    this.#clock = clock;
    this.#until = until;
  }

  /** Blocks clients from using this master until metadata with the given epoch arrives. */
  leave(address: NodeAddress, epoch: Epoch): void {
    this.#left.set(address, epoch);
  }

  /** Unblocks the masters that were waiting for metadata with this epoch. */
  onEpoch(epoch: Epoch): void {
    for (const [address, left] of this.#left) if (left <= epoch) this.#left.delete(address);
  }

  /** True if the partner proxy has announced its shutdown, so that the replicas may stop too. */
  get isReplicaLeaving(): boolean {
    return this.#clock.now() < (this.#until[1] ?? 0);
  }

  /** Checks whether clients are currently forbidden to use this server. */
  isExpiredFor(address: NodeAddress): boolean {
    if (this.#left.size > 0 && this.#left.has(address)) return true;
    const until = this.#until[0] ?? Infinity;
    return until !== Infinity && this.#clock.now() >= until && !this.replicas.has(address);
  }
}
