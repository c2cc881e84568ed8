/** Buffers output during a turn and writes it at the end. */
export interface TurnFlush {
  flushTurn(): void;
}

export interface TurnEnd {
  /** Calls `flush.flushTurn()` once, after all ready sockets of this iteration have been read. */
  flushAtTurnEnd(flush: TurnFlush): void;
}

/** A list of pending flushes that reuses its arrays to avoid allocations. */
export class FlushList {
  /** Number of pending flushes, which are the first entries of `#items`. */
  count = 0;
  #items: (TurnFlush | null)[] = [];
  #spare: (TurnFlush | null)[] = [];

  add(item: TurnFlush): void {
    this.#items[this.count++] = item;
  }

  flush(): void {
    const items = this.#items;
    const { count } = this;
    // Swap the arrays first, since a flush may add items for the next iteration.
    this.#items = this.#spare;
    this.#spare = items;
    this.count = 0;
    for (let i = 0; i < count; i++) {
      const item = items[i];
      items[i] = null;
      item?.flushTurn();
    }
  }
}
