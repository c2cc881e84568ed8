/** The array is compacted once more than this many leading entries have been consumed. */
const COMPACT_THRESHOLD = 1024;

interface Waiter {
  /** The total number of replies after which `done` is called. */
  replyCount: number;
  readonly done: () => void;
}

/** A FIFO of the requests in flight on one connection, with callbacks that wait for their replies. */
export class RequestQueue<Request> {
  #requests: Request[] = [];
  /** The index of the oldest pending request. */
  #first = 0;
  /** The total number of replies so far. It never decreases. */
  #repliedCount = 0;
  #waiters: Waiter[] = [];

  /** The number of requests still awaiting a reply. */
  get pendingCount(): number {
    return this.#requests.length - this.#first;
  }

  /** The request that the next reply belongs to. */
  get head(): Request | undefined {
    return this.#requests[this.#first];
  }

  add(request: Request): void {
    this.#requests.push(request);
  }

  /** Removes the oldest request once its reply has arrived. */
  shift(): void {
    this.#first++;
    this.#repliedCount++;
    if (this.pendingCount === 0 || this.#first > COMPACT_THRESHOLD) {
      this.#requests = this.#requests.slice(this.#first);
      this.#first = 0;
    }
    this.#release();
  }

  /** Calls `done` once all requests that are pending now have been answered. */
  awaitPending(done: () => void): void {
    this.#waiters.push({ replyCount: this.#repliedCount + this.pendingCount, done });
  }

  /** Calls `done` once all requests added before the next `begin()` have been answered. */
  awaitBegin(done: () => void): void {
    this.#waiters.push({ replyCount: Infinity, done });
  }

  /** Makes all waiters wait for the requests that are pending now, such as the initial ones of a new connection. */
  begin(): void {
    for (const waiter of this.#waiters) waiter.replyCount = this.#repliedCount + this.pendingCount;
    this.#release();
  }

  /** Drops all requests and calls all waiters. Used when the connection closes. */
  clear(): void {
    const waiters = this.#waiters;
    this.#requests = [];
    this.#first = 0;
    this.#waiters = [];
    for (const { done } of waiters) done();
  }

  /** Calls the waiters that are due. They are sorted by `replyCount`. */
  #release(): void {
    for (let [first] = this.#waiters; isDue(first, this.#repliedCount); [first] = this.#waiters) {
      this.#waiters.shift();
      first.done();
    }
  }
}

function isDue(waiter: Waiter | undefined, repliedCount: number): waiter is Waiter {
  return waiter !== undefined && waiter.replyCount <= repliedCount;
}
