import type { Archive } from '../archive/archive.ts';
import { formatIndexBound, parseNameSequence, type IndexEntry } from '../archive/layout.ts';

/**
 * Numbers an archive's rounds and objects. It is a Lamport clock that counts the milliseconds of the monotonic clock, so
 * it starts above everything that is stored, never goes back, and keeps pace with that of another archiver.
 */
export class Sequence {
  #origin = 0;
  #last = 0;
  /** The stored sequence minus the servers' time, until that is known. */
  #lead: number | null = 0;

  now(): number {
    return Math.floor(this.#origin + performance.now());
  }

  /** Returns a number that is higher than any before. */
  next(): number {
    this.#pass(this.#last);
    return (this.#last = this.now());
  }

  /** Continues after what other processes have stored. */
  async load(archive: Archive, indexes: readonly IndexEntry[]): Promise<void> {
    const after = formatIndexBound(indexes.at(-1)?.last ?? 0, 'config/');
    const names = await Promise.all([archive.listTimelines(), archive.list('config/', after)]);
    for (const name of names.flat()) this.#pass(parseNameSequence(name));
    const newest = indexes.at(-1);
    if (newest === undefined) return;
    this.#pass(newest.last);
    if (this.#lead !== null) this.#lead = newest.last - newest.lastTime;
  }

  /** The first call adds the time that has passed since the newest index. A wrong time cannot change the order. */
  addDowntime(serverTime: number): void {
    if (this.#lead !== null) this.#pass(serverTime + this.#lead);
    this.#lead = null;
  }

  #pass(sequence: number): void {
    if (sequence >= this.now()) this.#origin = sequence + 1.5 - performance.now();
  }
}
