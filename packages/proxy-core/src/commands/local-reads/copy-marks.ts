// The keys that a replica may have newer than the other replicas, or older than a committed transaction. A notice marks
// them. Only the grant of a later request clears them, unless it says that they are still marked at the master.
import { ALL_KEYS } from '../../protocol/notice.ts';

/** With more marks, all keys count as marked. */
const MARKS_MAX = 16_384;

export class CopyMarks {
  /** The number of requests so far. */
  #round = 0;
  /** The round in which each hash was last marked. A new subscription has missed notices (marked-when-new). */
  readonly #rounds = new Map<number, number>([[ALL_KEYS, 0]]);
  #hasAll = true;

  has(hash: number): boolean {
    return this.#hasAll || this.#rounds.has(hash);
  }

  add(hash: number): void {
    const isAll = hash === ALL_KEYS || this.#rounds.size >= MARKS_MAX;
    if (isAll) this.#rounds.clear();
    this.#hasAll ||= isAll;
    this.#rounds.set(isAll ? ALL_KEYS : hash, this.#round);
  }

  /** Begins a request, and returns the hashes to ask about. Only one may be in flight. */
  ask(): number[] {
    this.#round++;
    return this.#hasAll ? [ALL_KEYS] : [...this.#rounds.keys()];
  }

  /** Applies the grant of the last request (clear-when-confirmed). */
  clear(stillMarked: readonly number[]): void {
    for (const [hash, round] of this.#rounds) if (round < this.#round) this.#rounds.delete(hash);
    this.#hasAll = this.#rounds.has(ALL_KEYS);
    for (const hash of stillMarked) this.add(hash);
  }
}
