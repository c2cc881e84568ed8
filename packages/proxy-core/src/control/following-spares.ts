import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { type Clock, sleep } from '@undermoon/runtime';

/** How often a spare asks its member for new metadata. */
export const SPARE_POLL_INTERVAL_MS = 250;
/** A spare that has not asked for this long counts as unreachable. It is below the timeouts of UMCTL INFOUSERS. */
const SILENT_MS = 3 * SPARE_POLL_INTERVAL_MS;
const CHECK_INTERVAL_MS = 10;

/** The spares that copy this proxy's users. Nobody else knows them, so this proxy confirms changes on their behalf. */
export class FollowingSpares {
  readonly #clock: Clock;
  /** The last poll of each spare, oldest first. */
  readonly #polls = new Map<NodeAddress, { readonly epoch: Epoch; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records that a spare enforces the users of this epoch. */
  record(spare: NodeAddress, epoch: Epoch): void {
    this.#dropSilent();
    this.#polls.delete(spare);
    this.#polls.set(spare, { epoch, atMs: this.#clock.monotonicMs() });
  }

  isAnyBehind(epoch: Epoch): boolean {
    this.#dropSilent();
    return [...this.#polls.values()].some((poll) => poll.epoch < epoch);
  }

  /** Resolves once every spare has this epoch, or after at most 750 ms. */
  async awaitEpoch(epoch: Epoch): Promise<void> {
    const clock = this.#clock;
    const endAtMs = clock.monotonicMs() + SILENT_MS;
    while (this.isAnyBehind(epoch) && clock.monotonicMs() < endAtMs)
      await sleep(clock, CHECK_INTERVAL_MS);
  }

  #dropSilent(): void {
    for (const [spare, { atMs }] of this.#polls) {
      if (this.#clock.monotonicMs() - atMs < SILENT_MS) return;
      this.#polls.delete(spare);
    }
  }
}
