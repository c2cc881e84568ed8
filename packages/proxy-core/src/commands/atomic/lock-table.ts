// Grants the locks of one server, without I/O.
//
// A request waits in line only if it may: its coordinator then holds locks on no later shard, which rules out a
// deadlock. Any other waits only for holders that are already running their parts.
//
// A waiting request reserves its keys, so that later ones cannot keep passing it. One that waits for a stale lock does
// not, because those who need only its other keys would wait for that lock too.

export interface LockHolder {
  readonly keys: readonly string[];
  readonly isWholeShard: boolean;
  /** True once it needs no further lock, and is about to release its own. */
  readonly isFinishing: boolean;
  /** True if it has had its locks for so long that a shard may be down. */
  readonly isStale: boolean;
}

export interface Conflict {
  /** A key that is taken, unless the conflict is about the whole shard. */
  readonly key: string | undefined;
  readonly isWaiting: boolean;
}

/** The keys that some requests want. */
class Claims {
  readonly #keys = new Map<string, number>();
  #count = 0;
  #wholeCount = 0;

  change({ keys, isWholeShard }: LockHolder, change: 1 | -1): void {
    this.#count += change;
    if (isWholeShard) this.#wholeCount += change;
    for (const key of keys) {
      const count = (this.#keys.get(key) ?? 0) + change;
      if (count === 0) this.#keys.delete(key);
      else this.#keys.set(key, count);
    }
  }

  findKey({ keys }: LockHolder): string | undefined {
    return keys.find((key) => this.#keys.has(key));
  }

  overlaps(holder: LockHolder): boolean {
    if (this.#count === 0) return false;
    return holder.isWholeShard || this.#wholeCount > 0 || this.findKey(holder) !== undefined;
  }
}

export class LockTable<Holder extends LockHolder> {
  readonly #byKey = new Map<string, Holder>();
  readonly #holders = new Set<Holder>();
  #whole: Holder | null = null;
  /** In their order of arrival. Each has `true` while it reserves its keys. */
  readonly #waiting = new Map<Holder, boolean>();
  readonly #reserved = new Claims();

  /** Returns `null` if the holder has its locks. */
  request(holder: Holder, mayWait: boolean): Conflict | null {
    const blockers = this.#listBlockers(holder);
    const isReserved = this.#reserved.overlaps(holder);
    if (blockers.length === 0 && !isReserved) {
      this.#take(holder);
      return null;
    }
    const key = holder.keys.find((each) => this.#byKey.has(each)) ?? this.#reserved.findKey(holder);
    const isWaiting = mayWait || (!isReserved && blockers.every(({ isFinishing }) => isFinishing));
    if (isWaiting) {
      const reserves = !blockers.some(({ isStale }) => isStale);
      this.#waiting.set(holder, reserves);
      if (reserves) this.#reserved.change(holder, 1);
    }
    return { key, isWaiting };
  }

  /** Checks whether a request needs a stale lock. */
  isStuck(holder: Holder): boolean {
    return this.#listBlockers(holder).some(({ isStale }) => isStale);
  }

  /** Must be called after a holder has become stale, and then `grant`. Returns the requests that are stuck from now on. */
  onStale(): Holder[] {
    const stuck = [...this.#waiting.keys()].filter(
      (holder) => this.#waiting.get(holder) === true && this.isStuck(holder),
    );
    for (const holder of stuck) {
      this.#waiting.set(holder, false);
      this.#reserved.change(holder, -1);
    }
    return stuck;
  }

  /** Ends a holder's locks, or its wait. */
  release(holder: Holder): void {
    this.#leaveLine(holder);
    if (!this.#holders.delete(holder)) return;
    if (this.#whole === holder) this.#whole = null;
    for (const key of holder.keys) this.#byKey.delete(key);
  }

  /** Gives locks to those that can have them now, and returns them. None passes an earlier one that reserves its keys. */
  grant(): Holder[] {
    const granted: Holder[] = [];
    if (this.#waiting.size === 0) return granted;
    const passed = new Claims();
    for (const [holder, reserves] of this.#waiting) {
      if (this.#listBlockers(holder).length > 0 || passed.overlaps(holder)) {
        if (reserves) passed.change(holder, 1);
        continue;
      }
      this.#leaveLine(holder);
      this.#take(holder);
      granted.push(holder);
    }
    return granted;
  }

  #listBlockers({ keys, isWholeShard }: Holder): Holder[] {
    if (this.#whole !== null) return [this.#whole];
    if (isWholeShard) return [...this.#holders];
    const blockers: Holder[] = [];
    for (const key of keys) {
      const holder = this.#byKey.get(key);
      if (holder !== undefined) blockers.push(holder);
    }
    return blockers;
  }

  #take(holder: Holder): void {
    this.#holders.add(holder);
    if (holder.isWholeShard) this.#whole = holder;
    for (const key of holder.keys) this.#byKey.set(key, holder);
  }

  #leaveLine(holder: Holder): void {
    if (this.#waiting.get(holder) === true) this.#reserved.change(holder, -1);
    this.#waiting.delete(holder);
  }
}
