// Grants the locks of one server, without I/O.
//
// A request waits in line only if it may: its coordinator then holds locks on no later shard, which rules out a
// deadlock. Any other waits only for holders that are already running their parts.

export interface LockHolder {
  readonly keys: readonly string[];
  /** True once it needs no further lock, and is about to release its own. */
  readonly isFinishing: boolean;
}

export class LockTable<Holder extends LockHolder> {
  readonly #holders = new Map<string, Holder>();
  /** In their order of arrival. */
  readonly #waiting = new Set<Holder>();
  /** The number of waiting requests for each key. */
  readonly #wanted = new Map<string, number>();

  /** Returns `null` if the holder has its locks, or else a key that is taken, and whether the holder waits in line. */
  request(holder: Holder, mayWait: boolean): { key: string; isWaiting: boolean } | null {
    const taken = holder.keys.filter((key) => this.#holders.has(key) || this.#wanted.has(key));
    const [key] = taken;
    if (key === undefined) {
      this.#take(holder);
      return null;
    }
    const isWaiting =
      mayWait ||
      taken.every((each) => !this.#wanted.has(each) && this.#holders.get(each)?.isFinishing);
    if (isWaiting) {
      this.#waiting.add(holder);
      for (const each of holder.keys) this.#wanted.set(each, (this.#wanted.get(each) ?? 0) + 1);
    }
    return { key, isWaiting };
  }

  /** Ends a holder's locks, or its wait. */
  release(holder: Holder): void {
    this.#leaveLine(holder);
    for (const key of holder.keys) if (this.#holders.get(key) === holder) this.#holders.delete(key);
  }

  /** Gives locks to those that can have them now, and returns them. None passes an earlier one that wants its keys. */
  grant(): Holder[] {
    const granted: Holder[] = [];
    const passed = new Set<string>();
    for (const holder of this.#waiting) {
      if (holder.keys.some((key) => this.#holders.has(key) || passed.has(key))) {
        for (const key of holder.keys) passed.add(key);
        continue;
      }
      this.#leaveLine(holder);
      this.#take(holder);
      granted.push(holder);
    }
    return granted;
  }

  #take(holder: Holder): void {
    for (const key of holder.keys) this.#holders.set(key, holder);
  }

  #leaveLine(holder: Holder): void {
    if (!this.#waiting.delete(holder)) return;
    for (const key of holder.keys) {
      const count = (this.#wanted.get(key) ?? 1) - 1;
      if (count === 0) this.#wanted.delete(key);
      else this.#wanted.set(key, count);
    }
  }
}
