// Finds the offsets that all masters had at one instant. Offsets from different instants can have a write and lack one
// that was acknowledged before it, and nothing in the logs orders the writes of different shards.
//
// This is a double collect (Afek et al., 1993): offsets that are the same in two passes are those of any instant between
// them. Busy masters are made to hold still for that with CLIENT PAUSE. The pause is short and ends by itself. CLIENT
// UNPAUSE would also end that of a failover or a cut-over.

/** The limits of one pause, and of the share of the time that pauses may take. */
const PAUSE = { minMs: 2, maxMs: 25, share: 0.05, savedMaxMs: 100 };
const PAUSE_ATTEMPTS = 2;

/** By address. A master that does not reply is missing. */
export type Offsets = ReadonlyMap<string, number>;

/** Reads the offsets of all masters at once. With `pauseMs`, each first pauses its writes for that long. */
type ReadPass = (pauseMs?: number) => Promise<Offsets>;

export interface Instant {
  readonly offsets: Offsets;
  /** False if they are only from one pass. */
  readonly isExact: boolean;
}

export class InstantFinder {
  #budgetMs = PAUSE.savedMaxMs;
  #budgetAt = performance.now();

  /** @param earliest The offsets of a pass that has just ended. */
  async find(earliest: Offsets, read: ReadPass): Promise<Instant> {
    const startedAt = performance.now();
    const middle = await read();
    if (middle.size < earliest.size) return { offsets: middle, isExact: false };
    let offsets = await read();
    // One master may move if the others stand still around its sample.
    if (offsets.size === earliest.size && countMoved(earliest, offsets) <= 1)
      return { offsets: middle, isExact: true };
    // A pause must last for one pass. Twice that leaves room for jitter.
    let pauseMs = Math.max(PAUSE.minMs, Math.ceil(performance.now() - startedAt));
    for (let attempt = 0; attempt < PAUSE_ATTEMPTS; attempt++, pauseMs *= 2) {
      if (offsets.size < earliest.size || pauseMs > 2 * PAUSE.maxMs) break;
      pauseMs = Math.min(pauseMs, PAUSE.maxMs);
      if (!this.#spend(pauseMs)) break;
      const paused = await read(pauseMs);
      offsets = await read();
      if (paused.size === earliest.size && countMoved(paused, offsets) === 0)
        return { offsets, isExact: true };
    }
    return { offsets, isExact: false };
  }

  #spend(ms: number): boolean {
    const now = performance.now();
    const earnedMs = (now - this.#budgetAt) * PAUSE.share;
    this.#budgetMs = Math.min(PAUSE.savedMaxMs, this.#budgetMs + earnedMs);
    this.#budgetAt = now;
    if (this.#budgetMs < ms) return false;
    this.#budgetMs -= ms;
    return true;
  }
}

function countMoved(before: Offsets, after: Offsets): number {
  return [...before].filter(([address, offset]) => after.get(address) !== offset).length;
}
