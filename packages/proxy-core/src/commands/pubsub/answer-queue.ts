/** The list is shortened when so many of its first places are used up. */
const SPENT_MAX = 1024;

interface Waiter {
  /** How many answers have to come before. */
  answers: number;
  readonly done: () => void;
}

/** Requests on one connection, which are answered in their order, and callbacks that wait for the answers. */
export class AnswerQueue<Request> {
  #requests: Request[] = [];
  /** The index of the first request without an answer. */
  #first = 0;
  #answeredCount = 0;
  #waiters: Waiter[] = [];

  /** How many requests have no answer yet. */
  get openCount(): number {
    return this.#requests.length - this.#first;
  }

  /** The request that will be answered next. */
  get head(): Request | undefined {
    return this.#requests[this.#first];
  }

  add(request: Request): void {
    this.#requests.push(request);
  }

  /** The first request was answered. */
  answered(): void {
    this.#first++;
    this.#answeredCount++;
    if (this.openCount === 0 || this.#first > SPENT_MAX) {
      this.#requests = this.#requests.slice(this.#first);
      this.#first = 0;
    }
    this.#release();
  }

  /** Calls `done` when everything that was asked until now is answered. */
  awaitOpen(done: () => void): void {
    this.#waiters.push({ answers: this.#answeredCount + this.openCount, done });
  }

  /** Calls `done` when everything that is asked until the next `begin` is answered. */
  awaitBegin(done: () => void): void {
    this.#waiters.push({ answers: Infinity, done });
  }

  /** The first requests on a new connection have been sent. */
  begin(): void {
    for (const waiter of this.#waiters) waiter.answers = this.#answeredCount + this.openCount;
    this.#release();
  }

  /** No answers will come any more. Forgets the requests, and calls everybody who waits. */
  clear(): void {
    const waiters = this.#waiters;
    this.#requests = [];
    this.#first = 0;
    this.#waiters = [];
    for (const { done } of waiters) done();
  }

  /** Calls those whose answers have come. They are in the order of what they wait for. */
  #release(): void {
    for (let [first] = this.#waiters; isDue(first, this.#answeredCount); [first] = this.#waiters) {
      this.#waiters.shift();
      first.done();
    }
  }
}

function isDue(waiter: Waiter | undefined, answeredCount: number): waiter is Waiter {
  return waiter !== undefined && waiter.answers <= answeredCount;
}
