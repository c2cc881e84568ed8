// A spare copies the routes and users from a member by long polling (member/spare-routes.ts). This is the member's
// side. To hold a poll is to delay its reply.
import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { type Clock, sleep } from '@undermoon/runtime';

/** How long a member holds a spare's request for new metadata while there is none. */
export const SPARE_HOLD_MS = 3000;
/** The pause between a reply without new metadata and the spare's next request. */
export const SPARE_POLL_INTERVAL_MS = 250;
/**
 * A spare that has not asked again this long after a reply counts as unreachable. This must be shorter than the
 * timeouts of UMCTL INFOUSERS, whose reply waits for the spares.
 */
const SILENT_MS = 3 * SPARE_POLL_INTERVAL_MS;
const CHECK_INTERVAL_MS = 10;

/** The spares that copy this proxy's users. Nobody else knows them, so this proxy confirms changes on their behalf. */
export class FollowingSpares {
  readonly #clock: Clock;
  /** Each spare's epoch, and the monotonic time at which its last poll arrived or stopped being held. Oldest first. */
  readonly #polls = new Map<NodeAddress, { readonly epoch: Epoch; readonly atMs: number }>();
  /** The polls that are waiting for new metadata. */
  readonly #held = new Set<{ readonly epoch: Epoch; readonly end: () => void }>();
  #isStopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records that a spare enforces the users of this epoch. */
  record(spare: NodeAddress, epoch: Epoch): void {
    this.#dropSilent();
    this.#polls.delete(spare);
    this.#polls.set(spare, { epoch, atMs: this.#clock.monotonicMs() });
  }

  /** Holds a poll until `release` is called, for at most `SPARE_HOLD_MS`. The spare counts as reachable meanwhile. */
  hold(spare: NodeAddress, epoch: Epoch): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        cancelTimer();
        this.#held.delete(poll);
        this.record(spare, epoch);
        resolve();
      };
      const poll = { epoch, end };
      const cancelTimer = this.#clock.after(SPARE_HOLD_MS, end);
      this.#held.add(poll);
    });
  }

  /** Ends the polls that are held, because there is new metadata. */
  release(): void {
    for (const { end } of this.#held) end();
  }

  /** Holds no more polls, which would delay a shutdown. */
  stop(): void {
    this.#isStopped = true;
    this.release();
  }

  /** Checks whether a reachable spare still enforces users from before this epoch. */
  isAnyBehind(epoch: Epoch): boolean {
    this.#dropSilent();
    return [...this.#polls.values(), ...this.#held].some((poll) => poll.epoch < epoch);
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
