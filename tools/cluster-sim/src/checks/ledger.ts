// Records acknowledged writes. The values written to a key only increase, so the highest value on a server shows
// which writes it has.

/** Acknowledged writes that a server does not have. */
export interface MissingWrites {
  readonly key: number;
  readonly count: number;
  /** The first missing value. */
  readonly value: number;
  /** Time between the first missing write and the key's latest acknowledged write. */
  readonly lagMs: number;
}

/** All acknowledged writes. */
export class Ledger {
  readonly #keys: { next: number; acked: { value: number; at: number }[] }[];
  count = 0;

  constructor(keyCount: number) {
    this.#keys = Array.from({ length: keyCount }, () => ({ next: 1, acked: [] }));
  }

  /** Returns the next unused value for a key. */
  next(key: number): number {
    const entry = this.#keys[key];
    return entry === undefined ? 0 : entry.next++;
  }

  acknowledge(key: number, value: number, at: number): void {
    const acked = this.#keys[key]?.acked;
    if (acked === undefined) return;
    this.count++;
    acked.push({ value, at });
    // Bound memory use. Keeping the oldest entry is enough to detect the loss of old writes.
    if (acked.length > 2000) acked.splice(1, 1000);
  }

  /** Returns the acknowledged writes above `present`, or `null` if there are none. */
  missing(key: number, present: number): MissingWrites | null {
    const acked = this.#keys[key]?.acked ?? [];
    const last = acked.at(-1);
    if (last === undefined) return null;
    // Replies can be slightly out of order, so the list is not sorted.
    const lost = acked.filter(({ value }) => value > present);
    const [first] = lost;
    if (first === undefined) return null;
    return { key, count: lost.length, value: first.value, lagMs: last.at - first.at };
  }

  /** Drops the writes above `present`, so that a loss is counted only once. */
  forget(key: number, present: number): void {
    const entry = this.#keys[key];
    if (entry !== undefined) entry.acked = entry.acked.filter(({ value }) => value <= present);
  }
}
