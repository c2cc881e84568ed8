/** A scheduled callback. `run` is `null` once it is cancelled. */
export interface ScheduledEvent {
  readonly at: number;
  readonly order: number;
  run: (() => void) | null;
}

/** Pending events in time order, with ties in scheduling order. The queue is the simulation's only clock. */
export class EventQueue {
  /** A binary heap: the children of `i` are at `2i + 1` and `2i + 2`. */
  readonly #heap: ScheduledEvent[] = [];
  #now = 0;
  #skippedMs = 0;
  #order = 0;
  #count = 0;

  /** Milliseconds since the start, including skipped time. */
  get now(): number {
    return this.#now + this.#skippedMs;
  }

  /** Number of events run so far. */
  get count(): number {
    return this.#count;
  }

  /** Schedules a callback. To cancel it, set the event's `run` to `null`. */
  after(delayMs: number, run: () => void): ScheduledEvent {
    const event = { at: this.#now + delayMs, order: this.#order++, run };
    this.#heap.push(event);
    this.#siftUp(this.#heap.length - 1);
    return event;
  }

  /** Runs the events of the next `durationMs`, stopping early if `isOver` returns `true`. Returns the time left. */
  runFor(durationMs: number, isOver: () => boolean = () => false): number {
    const end = this.#now + durationMs;
    for (let next = this.#heap[0]; next !== undefined && next.at <= end; next = this.#heap[0]) {
      this.#removeFirst();
      if (next.run === null) continue;
      this.#now = next.at;
      this.#count++;
      next.run();
      if (isOver()) return end - this.#now;
    }
    this.#now = end;
    return 0;
  }

  /**
   * Advances all clocks and postpones all pending events by the same amount, as if every machine had been
   * suspended.
   */
  skip(durationMs: number): void {
    this.#skippedMs += durationMs;
  }

  #removeFirst(): void {
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#siftDown();
  }

  #siftUp(from: number): void {
    const heap = this.#heap;
    const event = heap[from];
    if (event === undefined) return;
    let index = from;
    while (index > 0) {
      const above = (index - 1) >> 1;
      const parent = heap[above];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[index] = parent;
      index = above;
    }
    heap[index] = event;
  }

  #siftDown(): void {
    const heap = this.#heap;
    const event = heap[0];
    if (event === undefined) return;
    let index = 0;
    for (;;) {
      let below = 2 * index + 1;
      let child = heap[below];
      if (child === undefined) break;
      const right = heap[below + 1];
      if (right !== undefined && isBefore(right, child)) {
        child = right;
        below++;
      }
      if (isBefore(event, child)) break;
      heap[index] = child;
      index = below;
    }
    heap[index] = event;
  }
}

function isBefore(left: ScheduledEvent, right: ScheduledEvent): boolean {
  return left.at < right.at || (left.at === right.at && left.order < right.order);
}
