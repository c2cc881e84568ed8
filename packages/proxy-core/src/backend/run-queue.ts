const INITIAL_CAPACITY = 64;

/**
 * The pending replies of one backend connection, run-length encoded: "the next n replies belong to this sink".
 * The ring buffer doubles when full. Consecutive runs of one sink may merge, so a pipeline of any length is
 * one entry. Nothing is allocated per command.
 *
 *      head                   head + runs
 *       v                        v
 *   [ A:3 | B:1 | A:16 | C:2 |   .   |   .   ]
 */
export class RunQueue<Sink> {
  /** Total number of pending replies. */
  total = 0;
  #sinks: (Sink | null)[] = emptyRing<Sink>(INITIAL_CAPACITY);
  #counts = new Int32Array(INITIAL_CAPACITY);
  /** The capacity minus 1. The capacity is a power of two, so `& mask` wraps an index around. */
  #mask = INITIAL_CAPACITY - 1;
  /** The index of the oldest run in `#sinks` and `#counts`. */
  #head = 0;
  /** Number of entries in use. */
  #runs = 0;

  /**
   * Appends `count` replies for `sink`. With `canMerge`, they extend the last run if it has the same sink. Without
   * it, the sink sees where each batch of replies ends.
   */
  push(sink: Sink, count: number, canMerge: boolean): void {
    this.total += count;
    if (this.#runs > 0) {
      const last = (this.#head + this.#runs - 1) & this.#mask;
      if (canMerge && this.#sinks[last] === sink) {
        this.#counts[last]! += count;
        return;
      }
      if (this.#runs > this.#mask) this.#grow();
    }
    const index = (this.#head + this.#runs) & this.#mask;
    this.#sinks[index] = sink;
    this.#counts[index] = count;
    this.#runs++;
  }

  /** Returns the sink of the next reply, or `null` if none is pending. */
  headSink(): Sink | null {
    return this.#runs === 0 ? null : this.#sinks[this.#head]!;
  }

  headCount(): number {
    return this.#runs === 0 ? 0 : this.#counts[this.#head]!;
  }

  /** Removes `count` replies from the first run, which must have at least that many. */
  take(count: number): void {
    const index = this.#head;
    this.total -= count;
    this.#counts[index]! -= count;
    if (this.#counts[index] !== 0) return;
    this.#sinks[index] = null;
    this.#head = (index + 1) & this.#mask;
    this.#runs--;
  }

  // Cold path: only while a shard is slow.
  /** Returns the sink of the reply that has `position` others before it, or `null` if there is none. */
  findSink(position: number): Sink | null {
    for (let i = 0, left = position; i < this.#runs; i++) {
      const index = (this.#head + i) & this.#mask;
      left -= this.#counts[index]!;
      if (left < 0) return this.#sinks[index]!;
    }
    return null;
  }

  // Cold path: once per redirect fence or release of held commands.
  /** Returns all runs, oldest first. */
  listRuns(): { sink: Sink; count: number }[] {
    return Array.from({ length: this.#runs }, (_, i) => {
      const index = (this.#head + i) & this.#mask;
      return { sink: this.#sinks[index]!, count: this.#counts[index]! };
    });
  }

  // Cold path: once per lost connection.
  /** Removes and returns all runs, oldest first. */
  takeAll(): { sink: Sink; count: number }[] {
    const runs = this.listRuns();
    this.#sinks.fill(null);
    this.#runs = 0;
    this.total = 0;
    return runs;
  }

  #grow(): void {
    const size = this.#mask + 1;
    const sinks = emptyRing<Sink>(size * 2);
    const counts = new Int32Array(size * 2);
    for (let i = 0; i < size; i++) {
      const from = (this.#head + i) & this.#mask;
      sinks[i] = this.#sinks[from]!;
      counts[i] = this.#counts[from]!;
    }
    this.#sinks = sinks;
    this.#counts = counts;
    this.#mask = size * 2 - 1;
    this.#head = 0;
  }
}

function emptyRing<Sink>(size: number): (Sink | null)[] {
  const ring: (Sink | null)[] = [];
  for (let i = 0; i < size; i++) ring.push(null);
  return ring;
}
